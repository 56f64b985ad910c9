# Cases for `promtool test rules`, with the chart's rules in rules.json. Time starts at 0, with one sample per minute.
rule_files: [rules.json]
tests:
- name: no alert fires during an hour of normal operation
  interval: 1m
  input_series:
  # The operator is upgraded, and there is no leader for a minute.
  - {series: 'redrive_leader{pod="a"}', values: 1x30 stale}
  - {series: 'redrive_leader{pod="b"}', values: 0x31 1x30}
  - {series: 'redrive_errors_total{kind="Watch"}', values: 0x10 3x20 5x30}
  # A queue is declared. Later the brokers are restarted one by one.
  - {series: 'redrive_queue_ready{queue_namespace="shop",namespace="shop",name="orders",reason="Creating"}', values: 0 stale}
  - {series: 'redrive_queue_ready{queue_namespace="shop",namespace="shop",name="orders",reason="Ready"}', values: _ 1x38 stale _x3 1x17}
  - {series: 'redrive_queue_ready{queue_namespace="shop",namespace="shop",name="orders",reason="KafkaUnreachable"}', values: _x40 0 0 stale}
  - {series: 'redrive_queue_ready{queue_namespace="shop",namespace="shop",name="orders",reason="UnderReplicated"}', values: _x42 0 0 stale}
  - {series: 'redrive_queue_degraded{queue_namespace="shop",namespace="shop",name="orders",reason="RetentionBelowSource"}', values: 1x39 stale}
  - {series: 'redrive_queue_degraded{queue_namespace="shop",namespace="shop",name="orders",reason="UnderReplicated"}', values: _x40 1x15 stale}
  # Another is suspended, and a change waits for that to end.
  - {series: 'redrive_queue_ready{queue_namespace="shop",namespace="shop",name="carts",reason="Suspended"}', values: 0x60}
  - {series: 'redrive_queue_suspended{queue_namespace="shop",namespace="shop",name="carts",reason="Suspended"}', values: 1x60}
  # Dead letters arrive in a topic with one day of retention.
  - {series: 'redrive_oldest_open_timestamp_seconds{queue_namespace="shop",namespace="shop",name="orders"}', values: _x5 300x55}
  - {series: 'redrive_open_expiry_timestamp_seconds{queue_namespace="shop",namespace="shop",name="orders"}', values: _x5 86700x55}
  - {series: 'redrive_open_expiry_info{queue_namespace="shop",namespace="shop",name="orders",topic="dlq.orders"}', values: _x5 1x55}
  # The new leader counts them again, and an unconfirmed message is soon sent again.
  - {series: 'redrive_open_count_provisional{queue_namespace="shop",namespace="shop",name="orders"}', values: 0x31 1x5 0x23}
  - {series: 'redrive_unconfirmed_messages{queue_namespace="shop",namespace="shop",name="orders"}', values: 0x10 1x7 0x42}
  - {series: 'redrive_lost_messages{queue_namespace="shop",namespace="shop",name="orders"}', values: 0x60}
  # A later replay with a tolerance makes up for a failed one.
  - {series: 'redrive_replay_end_timestamp_seconds{queue_namespace="shop",namespace="shop",name="mail",state="Failed",reason="MessagesReturned"}', values: _x10 600x50}
  - {series: 'redrive_replay_end_timestamp_seconds{queue_namespace="shop",namespace="shop",name="mail",state="Succeeded",reason="WithinTolerance"}', values: _x18 1080x42}
  # A canary returns, the next replay settles, a stale preview is rejected, and another preview is never started.
  - {series: 'redrive_replay_end_timestamp_seconds{queue_namespace="shop",namespace="shop",name="orders",state="Failed",reason="MessagesReturned"}', values: _x10 600x50}
  - {series: 'redrive_replay_end_timestamp_seconds{queue_namespace="shop",namespace="shop",name="orders",state="Succeeded",reason="AllSettled"}', values: _x18 1080x42}
  - {series: 'redrive_replay_end_timestamp_seconds{queue_namespace="shop",namespace="shop",name="orders",state="Failed",reason="SelectionChanged"}', values: _x20 1200x40}
  - {series: 'redrive_replays{queue_namespace="shop",namespace="shop",name="orders",state="Resting",reason="AwaitingReplay"}', values: 1x60}
  - {series: 'redrive_replays{queue_namespace="shop",namespace="shop",name="orders",state="Working",reason="KafkaUnreachable"}', values: _x40 1x3 stale}
  promql_expr_test:
  - {expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 1h, exp_samples: []}

- name: each failure fires only its own alert
  interval: 1m
  input_series:
  - {series: redrive_leader, values: 1x60}
  - {series: 'redrive_queue_ready{name="prefix",reason="PrefixMismatch"}', values: 0x60}
  - {series: 'redrive_queue_ready{name="reverted",reason="ConfigReverted"}', values: _x31 0x9 stale}
  - {series: 'redrive_queue_ready{name="denied",reason="BrokersNotAuthorized"}', values: 1x60}
  - {series: 'redrive_queue_degraded{name="denied",reason="BrokersNotAuthorized"}', values: 1x60}
  - {series: 'redrive_queue_ready{name="mistyped",reason="GroupNotSeen"}', values: 1x60}
  # The alert keeps firing when the leader changes.
  - {series: 'redrive_queue_ready{name="unreachable",reason="KafkaUnreachable",pod="a"}', values: 0x37 stale}
  - {series: 'redrive_queue_ready{name="unreachable",reason="KafkaUnreachable",pod="b"}', values: _x38 0x22}
  - {series: 'redrive_queue_ready{name="ledger",reason="Ready"}', values: 1x60}
  - {series: 'redrive_queue_degraded{name="ledger",reason="LedgerLost"}', values: 1x60}
  - {series: 'redrive_oldest_open_timestamp_seconds{name="old"}', values: -400000x60}
  - {series: 'redrive_open_expiry_timestamp_seconds{name="old"}', values: 204800x60}
  - {series: 'redrive_oldest_open_timestamp_seconds{name="short-retention"}', values: 0x60}
  - {series: 'redrive_open_expiry_timestamp_seconds{name="short-retention"}', values: 3600x60}
  - {series: 'redrive_open_expiry_info{name="old",topic="dlq.old"}', values: 1x60}
  - {series: 'redrive_open_expiry_info{name="short-retention",topic="orders"}', values: 1x60}
  - {series: 'redrive_lost_messages{name="gone"}', values: 3x60}
  - {series: 'redrive_unconfirmed_messages{name="reset"}', values: 5x60}
  - {series: 'redrive_replay_end_timestamp_seconds{name="reset",state="Failed",reason="Unconfirmed"}', values: 0x60}
  - {series: 'redrive_open_count_provisional{name="uncounted"}', values: 1x60}
  - {series: 'redrive_replay_end_timestamp_seconds{name="returned",state="Succeeded",reason="AllSettled"}', values: -60x60}
  - {series: 'redrive_replay_end_timestamp_seconds{name="returned",state="Failed",reason="MessagesReturned"}', values: 0x60}
  - {series: 'redrive_replay_end_timestamp_seconds{name="yesterday",state="Failed",reason="Unsettled"}', values: -86400x60}
  - {series: 'redrive_replays{name="stuck",state="Working",reason="DLQNotReady"}', values: 1x60}
  - {series: 'redrive_errors_total{kind="WriteStatus"}', values: 0+1x60}
  - {series: 'redrive_errors_total{kind="SearchByTime"}', values: 0+1x60}
  promql_expr_test:
  - expr: count by (alertname, name, topic) (ALERTS{alertstate="firing"})
    eval_time: 40m
    exp_samples:
    - {value: 1, labels: '{alertname="RedriveDeadLettersLost",name="prefix"}'}
    - {value: 1, labels: '{alertname="RedriveDeadLettersLost",name="reverted"}'}
    - {value: 1, labels: '{alertname="RedriveDeadLettersLost",name="denied"}'}
    - {value: 1, labels: '{alertname="RedriveQueueNotReady",name="mistyped"}'}
    - {value: 1, labels: '{alertname="RedriveQueueNotReady",name="unreachable"}'}
    - {value: 1, labels: '{alertname="RedriveQueueDegraded",name="ledger"}'}
    - {value: 1, labels: '{alertname="RedriveDeadLettersWaiting",name="old"}'}
    - {value: 1, labels: '{alertname="RedriveDeadLettersExpireSoon",name="short-retention",topic="orders"}'}
    - {value: 1, labels: '{alertname="RedriveMessagesLost",name="gone"}'}
    - {value: 1, labels: '{alertname="RedriveMessagesUnconfirmed",name="reset"}'}
    - {value: 1, labels: '{alertname="RedriveReplayFailed",name="reset"}'}
    - {value: 1, labels: '{alertname="RedriveOpenCountStale",name="uncounted"}'}
    - {value: 1, labels: '{alertname="RedriveReplayFailed",name="returned"}'}
    - {value: 1, labels: '{alertname="RedriveReplayStuck",name="stuck"}'}
    - {value: 2, labels: '{alertname="RedriveStatusStale"}'}

- name: a burst of failures alerts within minutes, unless automatic replay handles it
  interval: 1m
  input_series:
  - {series: redrive_leader, values: 1x60}
  - {series: 'redrive_open_messages{name="burst"}', values: 0x20 120x40}
  - {series: 'redrive_open_messages{name="trickle"}', values: 0+5x60}
  - {series: 'redrive_open_messages{name="adopted"}', values: _x20 5000x40}
  - {series: 'redrive_open_messages{name="automatic"}', values: 3x20 1003x40}
  - {series: 'redrive_auto_replay_waiting_messages{name="automatic"}', values: 0x20 1000x40}
  - {series: 'redrive_open_messages{name="many-parked"}', values: 500x20 1500x40}
  - {series: 'redrive_auto_replay_waiting_messages{name="many-parked"}', values: 0x20 1000x40}
  - {series: 'redrive_open_messages{name="suspended"}', values: 0x20 1000x40}
  - {series: 'redrive_auto_replay_waiting_messages{name="suspended"}', values: 0x20 1000x40}
  - {series: 'redrive_queue_suspended{name="suspended"}', values: 1x60}
  promql_expr_test:
  - expr: count by (alertname, name) (ALERTS{alertstate="firing"})
    eval_time: 24m
    exp_samples:
    - {value: 1, labels: '{alertname="RedriveFailureBurst",name="burst"}'}
    - {value: 1, labels: '{alertname="RedriveFailureBurst",name="suspended"}'}
  - {expr: 'ALERTS{alertname!="RedriveQueueSuspended"}', eval_time: 35m, exp_samples: []}

- name: a broker's failed writes alert for their group's queue
  interval: 1m
  input_series:
  - {series: redrive_leader, values: 1x60}
  - {series: 'redrive_queue_info{name="first",group="a"}', values: 1x60}
  - {series: 'redrive_queue_info{name="again",group="b"}', values: 1x60}
  - {series: 'redrive_queue_info{name="long-ago",group="c"}', values: 1x60}
  - {series: 'redrive_queue_info{name="application",kind="ConsumerGroupDLQ",group="a"}', values: 1x60}
  - {series: 'kafka_share_dlq_failed_produce_requests_total{group="a"}', values: _x30 1x30}
  - {series: 'kafka_share_dlq_failed_produce_requests_total{group="b"}', values: 4x30 5x30}
  - {series: 'kafka_share_dlq_failed_produce_requests_total{group="c"}', values: 4x60}
  promql_expr_test:
  - expr: count by (alertname, name) (ALERTS{alertstate="firing"})
    eval_time: 32m
    exp_samples:
    - {value: 1, labels: '{alertname="RedriveBrokerWritesFailing",name="first"}'}
    - {value: 1, labels: '{alertname="RedriveBrokerWritesFailing",name="again"}'}
  - {expr: 'ALERTS', eval_time: 45m, exp_samples: []}

- name: automatic replay alerts only when a user must act
  interval: 1m
  input_series:
  - {series: redrive_leader, values: 1x60}
  # A long outage, in which the consumers are also restarted.
  - {series: 'redrive_oldest_open_timestamp_seconds{name="outage"}', values: -400000x60}
  - {series: 'redrive_auto_replay_waiting_messages{name="outage"}', values: 1000x60}
  - {series: 'redrive_queue_suspended{name="outage",reason="NotSuspended"}', values: 0x60}
  - {series: 'redrive_parked_messages{name="outage"}', values: 0x60}
  - {series: 'redrive_auto_replay_blocked{name="outage"}', values: 0x30 1x10 0x20}
  - {series: 'redrive_oldest_manual_timestamp_seconds{name="outage"}', values: 0x60}
  - {series: 'redrive_oldest_open_timestamp_seconds{name="unselected"}', values: -400000x60}
  - {series: 'redrive_auto_replay_waiting_messages{name="unselected"}', values: 5x60}
  - {series: 'redrive_oldest_manual_timestamp_seconds{name="unselected"}', values: -300000x60}
  - {series: 'redrive_oldest_open_timestamp_seconds{name="suspended"}', values: -400000x60}
  - {series: 'redrive_auto_replay_waiting_messages{name="suspended"}', values: 5x60}
  - {series: 'redrive_oldest_manual_timestamp_seconds{name="suspended"}', values: 0x60}
  - {series: 'redrive_queue_suspended{name="suspended",reason="Suspended"}', values: 1x60}
  - {series: 'redrive_oldest_open_timestamp_seconds{name="paused"}', values: -400000x60}
  - {series: 'redrive_auto_replay_waiting_messages{name="paused"}', values: 5x60}
  - {series: 'redrive_unconfirmed_messages{name="paused"}', values: 4x60}
  - {series: 'redrive_auto_replay_unconfirmed_messages{name="paused"}', values: 4x60}
  - {series: 'redrive_queue_paused{name="paused"}', values: 1x60}
  - {series: 'redrive_queue_paused{name="outage"}', values: 0x60}
  - {series: 'redrive_parked_messages{name="poison"}', values: 0x30 1x30}
  - {series: 'redrive_open_messages{name="poison"}', values: 5x30 6x30}
  - {series: 'redrive_auto_replay_waiting_messages{name="poison"}', values: 5x60}
  - {series: 'redrive_oldest_manual_timestamp_seconds{name="poison"}', values: _x31 -300000x30}
  - {series: 'redrive_unconfirmed_messages{name="retried"}', values: 4x60}
  - {series: 'redrive_auto_replay_unconfirmed_messages{name="retried"}', values: 4x60}
  - {series: 'redrive_auto_replay_blocked{name="blocked"}', values: 1x60}
  promql_expr_test:
  - expr: count by (alertname, name) (ALERTS{alertstate="firing"})
    eval_time: 40m
    exp_samples:
    - {value: 1, labels: '{alertname="RedriveDeadLettersWaiting",name="unselected"}'}
    - {value: 1, labels: '{alertname="RedriveDeadLettersWaiting",name="suspended"}'}
    - {value: 1, labels: '{alertname="RedriveDeadLettersWaiting",name="paused"}'}
    - {value: 1, labels: '{alertname="RedriveMessagesUnconfirmed",name="paused"}'}
    - {value: 1, labels: '{alertname="RedriveMessagesParked",name="poison"}'}
    - {value: 1, labels: '{alertname="RedriveAutoReplayBlocked",name="blocked"}'}

- name: a suspension hides no loss, and alerts if it lasts
  interval: 1m
  input_series:
  - {series: redrive_leader, values: 1x800}
  - {series: 'redrive_queue_ready{name="losing",reason="Suspended"}', values: 0x60 stale}
  - {series: 'redrive_queue_degraded{name="losing",reason="DeadLettersLost"}', values: 1x60 stale}
  - {series: 'redrive_queue_suspended{name="losing",reason="Suspended"}', values: 1x60 stale}
  # The leader changes in the meantime.
  - {series: 'redrive_queue_suspended{name="forgotten",reason="Suspended",pod="a"}', values: 1x300 stale}
  - {series: 'redrive_queue_suspended{name="forgotten",reason="Suspended",pod="b"}', values: _x302 1x498}
  promql_expr_test:
  - expr: count by (alertname, name) (ALERTS{alertstate="firing"})
    eval_time: 40m
    exp_samples:
    - {value: 1, labels: '{alertname="RedriveDeadLettersLost",name="losing"}'}
  - expr: count by (alertname, name) (ALERTS{alertstate="firing"})
    eval_time: 13h
    exp_samples:
    - {value: 1, labels: '{alertname="RedriveQueueSuspended",name="forgotten"}'}

- name: queues of different kinds with the same name do not affect each other
  interval: 1m
  input_series:
  - {series: redrive_leader, values: 1x60}
  # Only the ShareGroupDLQ is suspended, and only a share group's messages are dropped without a topic.
  - {series: 'redrive_queue_ready{queue_namespace="shop",namespace="shop",name="missing",reason="TopicMissing"}', values: 0x60}
  - {series: 'redrive_queue_suspended{queue_namespace="shop",namespace="shop",name="missing",reason="Suspended"}', values: 1x60}
  - {series: 'redrive_queue_ready{queue_namespace="shop",namespace="shop",name="missing",kind="ConsumerGroupDLQ",reason="TopicMissing"}', values: 0x60}
  - {series: 'redrive_queue_ready{queue_namespace="shop",namespace="shop",name="dropping",reason="TopicMissing"}', values: 0x60}
  - {series: 'redrive_queue_suspended{queue_namespace="shop",namespace="shop",name="dropping",kind="ConsumerGroupDLQ",reason="Suspended"}', values: 1x60}
  # The other kind's replay does not make up for a failed one.
  - {series: 'redrive_replay_end_timestamp_seconds{name="failed",kind="ConsumerGroupDLQ",state="Failed",reason="Unsettled"}', values: 0x60}
  - {series: 'redrive_replay_end_timestamp_seconds{name="failed",state="Succeeded",reason="AllSettled"}', values: 60x60}
  # Automatic replay takes care of only the ShareGroupDLQ.
  - {series: 'redrive_oldest_open_timestamp_seconds{queue_namespace="shop",namespace="shop",name="old"}', values: -400000x60}
  - {series: 'redrive_auto_replay_waiting_messages{queue_namespace="shop",namespace="shop",name="old"}', values: 5x60}
  - {series: 'redrive_oldest_open_timestamp_seconds{queue_namespace="shop",namespace="shop",name="old",kind="ConsumerGroupDLQ"}', values: -84000x60}
  # Each has its own deadline and topic.
  - {series: 'redrive_oldest_open_timestamp_seconds{name="expiring"}', values: 0x60}
  - {series: 'redrive_open_expiry_timestamp_seconds{name="expiring"}', values: 3600x60}
  - {series: 'redrive_open_expiry_info{name="expiring",topic="dlq.orders"}', values: 1x60}
  - {series: 'redrive_oldest_open_timestamp_seconds{name="expiring",kind="ConsumerGroupDLQ"}', values: 0x60}
  - {series: 'redrive_open_expiry_timestamp_seconds{name="expiring",kind="ConsumerGroupDLQ"}', values: 3600x60}
  - {series: 'redrive_open_expiry_info{name="expiring",kind="ConsumerGroupDLQ",topic="orders-dlt"}', values: 1x60}
  promql_expr_test:
  - expr: count by (alertname, name, kind, topic) (ALERTS{alertstate="firing"})
    eval_time: 40m
    exp_samples:
    - {value: 1, labels: '{alertname="RedriveQueueNotReady",name="missing",kind="ConsumerGroupDLQ"}'}
    - {value: 1, labels: '{alertname="RedriveDeadLettersLost",name="missing"}'}
    - {value: 1, labels: '{alertname="RedriveDeadLettersLost",name="dropping"}'}
    - {value: 1, labels: '{alertname="RedriveReplayFailed",name="failed",kind="ConsumerGroupDLQ"}'}
    - {value: 1, labels: '{alertname="RedriveDeadLettersWaiting",name="old",kind="ConsumerGroupDLQ"}'}
    - {value: 1, labels: '{alertname="RedriveDeadLettersExpireSoon",name="expiring",topic="dlq.orders"}'}
    - {value: 1, labels: '{alertname="RedriveDeadLettersExpireSoon",name="expiring",kind="ConsumerGroupDLQ",topic="orders-dlt"}'}
  alert_rule_test:
  - alertname: RedriveDeadLettersLost
    eval_time: 40m
    exp_alerts:
    - exp_labels: {queue_namespace: shop, namespace: shop, name: dropping, reason: TopicMissing, severity: critical}
      exp_annotations:
        summary: Brokers are dropping the messages that fail in a share group.
        description: "TopicMissing. For the remedy: kubectl -n shop describe sharegroupdlq dropping"
        runbook_url: "runbook#redrivedeadletterslost"
    - exp_labels: {queue_namespace: shop, namespace: shop, name: missing, reason: TopicMissing, severity: critical}
      exp_annotations:
        summary: Brokers are dropping the messages that fail in a share group.
        description: "TopicMissing. For the remedy: kubectl -n shop describe sharegroupdlq missing"
        runbook_url: "runbook#redrivedeadletterslost"
  - alertname: RedriveQueueNotReady
    eval_time: 40m
    exp_alerts:
    - exp_labels: {queue_namespace: shop, namespace: shop, name: missing, kind: ConsumerGroupDLQ, reason: TopicMissing, severity: warning}
      exp_annotations:
        summary: A dead-letter queue does not work as declared.
        description: "TopicMissing. For the remedy: kubectl -n shop describe consumergroupdlq missing"
        runbook_url: "runbook#redrivequeuenotready"
  - alertname: RedriveDeadLettersWaiting
    eval_time: 40m
    exp_alerts:
    - exp_labels: {queue_namespace: shop, namespace: shop, name: old, kind: ConsumerGroupDLQ, severity: warning}
      exp_annotations:
        summary: Dead letters are waiting to be replayed or dismissed.
        description: "The oldest was produced or first failed 1d 0h 0m 0s ago: kubectl redrive show cgdlq/old -n shop"
        runbook_url: "runbook#redrivedeadletterswaiting"

- name: no replica is the leader, and then none can be scraped
  interval: 1m
  input_series:
  - {series: redrive_leader, values: 0x10 stale}
  promql_expr_test:
  - expr: count by (alertname, namespace) (ALERTS{alertstate="firing"} and ALERTS offset 10m)
    eval_time: 18m
    exp_samples:
    - {value: 1, labels: '{alertname="RedriveNoLeader",namespace="default"}'}

- name: nothing is open, but not everything is handled
  interval: 1m
  input_series:
  - {series: redrive_leader, values: 1x70}
  - {series: 'redrive_expired_messages{queue_namespace="shop",namespace="shop",name="expired"}', values: 5x70}
  - {series: 'redrive_last_expired_timestamp_seconds{queue_namespace="shop",namespace="shop",name="expired"}', values: 0x70}
  - {series: 'redrive_expired_messages{queue_namespace="shop",namespace="shop",name="long-ago"}', values: 5x70}
  - {series: 'redrive_last_expired_timestamp_seconds{queue_namespace="shop",namespace="shop",name="long-ago"}', values: -86400x70}
  - {series: 'redrive_missing_messages{queue_namespace="shop",namespace="shop",name="gap"}', values: 0x70}
  - {series: 'redrive_last_gap_timestamp_seconds{queue_namespace="shop",namespace="shop",name="gap"}', values: 0x70}
  - {series: 'redrive_missing_messages{queue_namespace="shop",namespace="shop",name="long-ago"}', values: 5x70}
  - {series: 'redrive_last_gap_timestamp_seconds{queue_namespace="shop",namespace="shop",name="long-ago"}', values: -86400x70}
  - {series: 'redrive_missing_messages{queue_namespace="shop",namespace="shop",name="expired"}', values: 0x70}
  - {series: 'redrive_unsettled_messages{queue_namespace="shop",namespace="shop",name="hung"}', values: 1x70}
  - {series: 'redrive_unsettled_messages{queue_namespace="shop",namespace="shop",name="sending"}', values: 9x70}
  - {series: 'redrive_replays{queue_namespace="shop",namespace="shop",name="sending",state="Working"}', values: 1x70}
  - {series: 'redrive_held_back_records{queue_namespace="shop",namespace="shop",name="hanging"}', values: 6x70}
  - {series: 'redrive_held_back_records{queue_namespace="shop",namespace="shop",name="brief"}', values: 0x60 6x9}
  - {series: 'redrive_unowned_dead_letters{queue_namespace="shop",namespace="shop",name="shared"}', values: 3x70}
  - {series: 'redrive_queue_replayable{queue_namespace="shop",namespace="shop",name="denied",reason="NotAuthorized"}', values: 0x70}
  - {series: 'redrive_queue_replayable{queue_namespace="shop",namespace="shop",name="fine",reason="Replayable"}', values: 1x70}
  - {series: 'redrive_auto_replay_overdue_timestamp_seconds{queue_namespace="shop",namespace="shop",name="late"}', values: 600x70}
  - {series: 'redrive_auto_replay_overdue_timestamp_seconds{queue_namespace="shop",namespace="shop",name="on-time"}', values: 9000x70}
  promql_expr_test:
  - expr: count by (alertname, name) (ALERTS{alertstate="firing"})
    eval_time: 65m
    exp_samples:
    - {value: 1, labels: '{alertname="RedriveMessagesExpired",name="expired"}'}
    - {value: 1, labels: '{alertname="RedriveDeadLettersMissing",name="gap"}'}
    - {value: 1, labels: '{alertname="RedriveMessagesUnsettled",name="hung"}'}
    - {value: 1, labels: '{alertname="RedriveOpenCountHeldBack",name="hanging"}'}
    - {value: 1, labels: '{alertname="RedriveDeadLettersUnowned",name="shared"}'}
    - {value: 1, labels: '{alertname="RedriveQueueNotReplayable",name="denied"}'}
    - {value: 1, labels: '{alertname="RedriveAutoReplayOverdue",name="late"}'}

- name: packing alerts only once it has stalled for hours
  interval: 1m
  input_series:
  - {series: redrive_leader, values: 1x200}
  - {series: 'redrive_ledger_packing_stalled{name="stalled"}', values: 1x200}
  - {series: 'redrive_ledger_packing_stalled{name="retried"}', values: 1x20 0x120 1x60}
  - {series: 'redrive_ledger_packing_stalled{name="packed"}', values: 0x200}
  promql_expr_test:
  - expr: count by (alertname, name) (ALERTS{alertstate="firing"})
    eval_time: 190m
    exp_samples:
    - {value: 1, labels: '{alertname="RedrivePackingStalled",name="stalled"}'}

- name: automatic replay hides a burst only if the failure rate can be judged
  interval: 1m
  input_series:
  - {series: redrive_leader, values: 1x15}
  - {series: 'redrive_open_messages{name="batch"}', values: 0x4 500x10}
  - {series: 'redrive_auto_replay_waiting_messages{name="batch"}', values: 0x4 500x10}
  - {series: 'redrive_failure_rate_high{name="batch"}', values: _x5 0x10}
  - {series: 'redrive_open_messages{name="busy"}', values: 0x4 500x10}
  - {series: 'redrive_auto_replay_waiting_messages{name="busy"}', values: 0x4 500x10}
  - {series: 'redrive_failure_rate_high{name="busy"}', values: 0x15}
  - {series: 'redrive_failure_ratio{name="busy"}', values: 0.01x15}
  promql_expr_test:
  - expr: group by (alertname, name) (ALERTS{alertstate="firing"})
    eval_time: 10m
    exp_samples:
    - {labels: '{alertname="RedriveFailureBurst",name="batch"}', value: 1}

- name: a queue of the same name silences nothing if Prometheus overwrites the namespace
  interval: 1m
  input_series:
  - {series: redrive_leader, values: 1x60}
  - {series: 'redrive_queue_ready{namespace="redrive-system",queue_namespace="shop",name="orders",reason="KafkaUnreachable"}', values: 0x60}
  - {series: 'redrive_queue_suspended{namespace="redrive-system",queue_namespace="staging",name="orders"}', values: 1x60}
  - {series: 'redrive_replays{namespace="redrive-system",queue_namespace="shop",name="orders",state="Resting",reason="AwaitingApproval"}', values: 1x30 stale}
  promql_expr_test:
  - expr: count by (alertname, namespace) (ALERTS{alertstate="firing"})
    eval_time: 20m
    exp_samples:
    - {value: 1, labels: '{alertname="RedriveQueueNotReady",namespace="shop"}'}
    - {value: 1, labels: '{alertname="RedriveReplayAwaitsApproval",namespace="shop"}'}
  - {expr: 'ALERTS{alertname="RedriveReplayAwaitsApproval"}', eval_time: 35m, exp_samples: []}
