# The alerts for templates/monitoring.yaml, which fills in the uppercase placeholders.
# Each drops the pod's labels, so that it keeps firing when the leader changes.
# Only the series of a ConsumerGroupDLQ have the label `kind`, which separates it from a ShareGroupDLQ of the same name.
- alert: RedriveDeadLettersLost
  # Only brokers are known to drop a failed message when its topic is unusable. An application may block or create the topic.
  expr: |-
    count by (QUEUE_LABELS, reason) (redrive_queue_ready{kind="", reason=~"LOSING_REASONS"})
    or on (QUEUE_LABELS) count by (QUEUE_LABELS, reason) (redrive_queue_degraded{reason="DeadLettersLost"})
  for: 5m
  labels: {severity: critical}
  annotations:
    summary: Brokers are dropping the messages that fail in a share group.
    description: "{{ $labels.reason }}. For the remedy: kubectl -n QUEUE_NAMESPACE describe QUEUE_KIND {{ $labels.name }}"

- alert: RedriveBrokerWritesFailing
  # A broker creates a group's counter when it first needs it, so a new series counts as an increase.
  expr: |-
    max by (QUEUE_LABELS, group) (redrive_queue_info{kind=""})
    and on (group) (
      increase(kafka_share_dlq_failed_produce_requests_total{BROKER_SELECTOR}[10m]) > 0
      or (
        kafka_share_dlq_failed_produce_requests_total{BROKER_SELECTOR} > 0
        unless kafka_share_dlq_failed_produce_requests_total{BROKER_SELECTOR} offset 10m
      )
    )
  labels: {severity: critical}
  annotations:
    summary: Brokers failed to write a share group's dead letters, so those messages may be lost.
    description: "The brokers' logs have the error for group {{ $labels.group }}. For the queue's conditions: kubectl -n QUEUE_NAMESPACE describe QUEUE_KIND {{ $labels.name }}"

- alert: RedriveFailureRateHigh
  # The range bridges a change of leader and pauses in the traffic. It adds two minutes, so a rise must last four.
  expr: |-
    max by (QUEUE_LABELS) (max_over_time(redrive_failure_ratio[2m]))
    and on (QUEUE_LABELS) max_over_time(redrive_failure_rate_high[2m]) == 1
  for: 6m
  labels: {severity: critical}
  annotations:
    summary: A service is failing more of its messages than usual.
    description: "Up to {{ $value | humanizePercentage }} of its live traffic fails: kubectl redrive why QUEUE_NAME -n QUEUE_NAMESPACE"

- alert: RedriveFailureBurst
  # Messages that are waiting for an automatic attempt count only if their queue is suspended, or if it has too little
  # traffic for RedriveFailureRateHigh.
  expr: |-
    (
      max by (QUEUE_LABELS) (
        redrive_open_messages - (redrive_auto_replay_waiting_messages unless on (QUEUE_LABELS) redrive_queue_suspended == 1)
        or redrive_open_messages
      )
      - min_over_time(max by (QUEUE_LABELS) (
        redrive_open_messages - (redrive_auto_replay_waiting_messages unless on (QUEUE_LABELS) redrive_queue_suspended == 1)
        or redrive_open_messages
      )[10m:30s])
    ) >= FAILURE_BURST
    or (
      max by (QUEUE_LABELS) (redrive_open_messages)
      - min_over_time(max by (QUEUE_LABELS) (redrive_open_messages)[10m:30s])
    ) >= FAILURE_BURST
    and on (QUEUE_LABELS) (redrive_failure_rate_high unless redrive_failure_ratio)
  for: 2m
  labels: {severity: warning}
  annotations:
    summary: Many messages are failing.
    description: "{{ $value | humanize }} more are open than ten minutes ago: kubectl redrive why QUEUE_NAME -n QUEUE_NAMESPACE"

- alert: RedriveDeadLettersExpireSoon
  # This waits for half of the retention to pass, because a short retention would otherwise page on every new dead letter.
  # `topk` keeps the match unique while an old and a new leader name different topics.
  expr: |-
    min by (QUEUE_LABELS) (
      redrive_open_expiry_timestamp_seconds - time()
      < clamp_max(time() - redrive_oldest_open_timestamp_seconds, EXPIRES_WITHIN_SECONDS)
    )
    * on (QUEUE_LABELS) group_left (topic) topk by (QUEUE_LABELS) (1, redrive_open_expiry_info)
  for: 5m
  labels: {severity: critical}
  annotations:
    summary: Retention is about to make open messages impossible to replay.
    description: "Replay them, or raise retention.ms of {{ $labels.topic }}: kubectl redrive show QUEUE_NAME -n QUEUE_NAMESPACE"

- alert: RedriveMessagesLost
  expr: max by (QUEUE_LABELS) (redrive_lost_messages) > 0
  for: 5m
  labels: {severity: warning}
  annotations:
    summary: Open messages can't be replayed, because their original records are gone.
    description: "Recover them elsewhere or dismiss them{{ if not $labels.kind }}, and set spec.copyRecords{{ end }}: kubectl redrive show QUEUE_NAME -n QUEUE_NAMESPACE"

- alert: RedriveMessagesUnconfirmed
  # Those that automatic replay will retry don't count, unless their queue is suspended or paused.
  expr: |-
    max by (QUEUE_LABELS) (
      redrive_unconfirmed_messages
      - (redrive_auto_replay_unconfirmed_messages unless on (QUEUE_LABELS) (redrive_queue_suspended == 1 or redrive_queue_paused == 1))
      or redrive_unconfirmed_messages
    ) > 0
  for: 15m
  labels: {severity: warning}
  annotations:
    summary: Replayed messages may never have been processed.
    description: "Check whether they were, then replay or dismiss them: kubectl redrive show QUEUE_NAME -n QUEUE_NAMESPACE"

- alert: RedriveMessagesParked
  expr: max by (QUEUE_LABELS) (redrive_parked_messages) > 0
  for: 5m
  labels: {severity: warning}
  annotations:
    summary: Automatic replay has left messages for a user.
    description: "Fix the cause and replay them, or dismiss them: kubectl redrive show QUEUE_NAME -n QUEUE_NAMESPACE"

- alert: RedriveAutoReplayBlocked
  expr: max by (QUEUE_LABELS) (redrive_auto_replay_blocked) == 1
  for: 15m
  labels: {severity: warning}
  annotations:
    summary: Automatic replay can't send the messages that are waiting for it.
    description: "For the cause and the remedy: kubectl redrive show QUEUE_NAME -n QUEUE_NAMESPACE"

- alert: RedriveMessagesExpired
  expr: |-
    max by (QUEUE_LABELS) (redrive_expired_messages)
    and on (QUEUE_LABELS) time() - redrive_last_expired_timestamp_seconds < 86400
  labels: {severity: warning}
  annotations:
    summary: Kafka deleted messages that nobody had replayed or dismissed.
    description: "{{ $value | humanize }} expired unhandled: kubectl redrive show QUEUE_NAME -n QUEUE_NAMESPACE"

- alert: RedriveDeadLettersMissing
  expr: |-
    max by (QUEUE_LABELS) (redrive_missing_messages)
    and on (QUEUE_LABELS) time() - redrive_last_gap_timestamp_seconds < 86400
  labels: {severity: warning}
  annotations:
    summary: Dead letters were lost, or may have been.
    description: "For the period and the cause: kubectl redrive show QUEUE_NAME -n QUEUE_NAMESPACE"

- alert: RedriveMessagesUnsettled
  expr: |-
    max by (QUEUE_LABELS) (redrive_unsettled_messages) > 0
    unless on (QUEUE_LABELS) redrive_replays{state="Working"}
  for: 1h
  labels: {severity: warning}
  annotations:
    summary: Replayed messages are still waiting for their consumers.
    description: "Check the consumers, and do not send the messages again: kubectl redrive show QUEUE_NAME -n QUEUE_NAMESPACE"

- alert: RedriveOpenCountHeldBack
  expr: max by (QUEUE_LABELS) (redrive_held_back_records) > 0
  for: 20m
  labels: {severity: warning}
  annotations:
    summary: An open transaction hides dead letters from the open count.
    description: "Find the producer that left it open: kubectl redrive show QUEUE_NAME -n QUEUE_NAMESPACE"

- alert: RedriveDeadLettersUnowned
  expr: max by (QUEUE_LABELS) (redrive_unowned_dead_letters) > 0
  for: 30m
  labels: {severity: warning}
  annotations:
    summary: A topic has dead letters that no queue counts or replays.
    description: "For their group and the remedy: kubectl redrive show QUEUE_NAME -n QUEUE_NAMESPACE"

- alert: RedriveQueueNotReplayable
  expr: max by (QUEUE_LABELS, reason) (redrive_queue_replayable) == 0
  for: 30m
  labels: {severity: warning}
  annotations:
    summary: Kafka would not let a replay of this queue run.
    description: "{{ $labels.reason }}. For the remedy: kubectl redrive show QUEUE_NAME -n QUEUE_NAMESPACE"

- alert: RedriveAutoReplayOverdue
  expr: time() > max by (QUEUE_LABELS) (redrive_auto_replay_overdue_timestamp_seconds)
  for: 15m
  labels: {severity: warning}
  annotations:
    summary: Messages have been due for an automatic attempt for longer than maxDelay.
    description: "For what it is waiting for: kubectl redrive show QUEUE_NAME -n QUEUE_NAMESPACE"

- alert: RedriveOpenCountStale
  expr: max by (QUEUE_LABELS) (redrive_open_count_provisional) == 1
  for: 30m
  labels: {severity: warning}
  annotations:
    summary: The operator can't finish counting a queue's open messages, so its other alerts may be wrong.
    description: "It is catching up with QUEUE_NAME, or its log in the namespace RELEASE_NAMESPACE has the error."

- alert: RedriveDeadLettersWaiting
  # Messages that are waiting for an automatic attempt don't count, unless their queue is suspended or paused.
  # Parked messages have their own alert.
  expr: |-
    time() - min by (QUEUE_LABELS) (
      redrive_oldest_open_timestamp_seconds
      unless on (QUEUE_LABELS) (redrive_auto_replay_waiting_messages > 0 unless on (QUEUE_LABELS) (redrive_queue_suspended == 1 or redrive_queue_paused == 1))
      or redrive_oldest_manual_timestamp_seconds
    ) > OPEN_FOR_SECONDS
    unless on (QUEUE_LABELS) (
      redrive_parked_messages >= redrive_open_messages - redrive_auto_replay_waiting_messages
      unless on (QUEUE_LABELS) (redrive_queue_suspended == 1 or redrive_queue_paused == 1)
    )
  for: 5m
  labels: {severity: warning}
  annotations:
    summary: Dead letters are waiting to be replayed or dismissed.
    description: "The oldest {{ if $labels.kind }}was produced or {{ end }}first failed {{ $value | humanizeDuration }} ago: kubectl redrive show QUEUE_NAME -n QUEUE_NAMESPACE"

- alert: RedriveQueueNotReady
  expr: |-
    count by (QUEUE_LABELS, reason) (
      redrive_queue_ready{reason!~"Ready|ReplayTopic.*"} unless redrive_queue_ready{kind="", reason=~"LOSING_REASONS"}
    )
    unless on (QUEUE_LABELS) redrive_queue_suspended == 1
  for: 15m
  labels: {severity: warning}
  annotations:
    summary: A dead-letter queue does not work as declared.
    description: "{{ $labels.reason }}. For the remedy: kubectl -n QUEUE_NAMESPACE describe QUEUE_KIND {{ $labels.name }}"

- alert: RedriveQueueSuspended
  # The range bridges a change of leader.
  expr: max by (QUEUE_LABELS) (max_over_time(redrive_queue_suspended[5m])) == 1
  for: 12h
  labels: {severity: warning}
  annotations:
    summary: A queue has been suspended for 12 hours.
    description: "Redrive neither retries its messages nor repairs it until spec.suspend is false: kubectl redrive show QUEUE_NAME -n QUEUE_NAMESPACE"

- alert: RedriveQueueDegraded
  expr: |-
    max by (QUEUE_LABELS, reason) (
      redrive_queue_degraded{reason=~"LedgerLost|NotAuthorized|UnderReplicated|TooFewReplicas|PrefixDiffersBetweenBrokers|DeadLetterCycle|MessageSizeBelowSource|FieldStuck"}
    ) == 1
    and on (QUEUE_LABELS) redrive_queue_ready == 1
  for: 30m
  labels: {severity: warning}
  annotations:
    summary: A dead-letter queue works, but is at risk.
    description: "{{ $labels.reason }}. For the remedy: kubectl -n QUEUE_NAMESPACE describe QUEUE_KIND {{ $labels.name }}"

- alert: RedriveReplayFailed
  # Fires for an hour, or until a later replay of the queue has settled. A replay that was rejected before sending doesn't count.
  expr: |-
    max by (QUEUE_LABELS, reason) (
      redrive_replay_end_timestamp_seconds{state="Failed", reason!~"Blocked|TokenUnknown|SelectionChanged"}
    ) > time() - 3600
    unless on (QUEUE_LABELS) (
      max by (QUEUE_LABELS) (redrive_replay_end_timestamp_seconds{reason=~"AllSettled|WithinTolerance"})
      > max by (QUEUE_LABELS) (redrive_replay_end_timestamp_seconds{state="Failed", reason!~"Blocked|TokenUnknown|SelectionChanged"})
    )
  for: 10m
  labels: {severity: warning}
  annotations:
    summary: A replay failed.
    description: "{{ $labels.reason }}. Read its status before you send anything again: kubectl redrive show QUEUE_NAME -n QUEUE_NAMESPACE"

- alert: RedriveReplayAwaitsApproval
  expr: max by (QUEUE_LABELS) (redrive_replays{reason="AwaitingApproval"})
  for: 2m
  labels: {severity: warning}
  annotations:
    summary: A replay is waiting for a second person's approval.
    description: "For the command that reviews it: kubectl redrive show QUEUE_NAME -n QUEUE_NAMESPACE"

- alert: RedriveReplayStuck
  expr: max by (QUEUE_LABELS) (redrive_replays{reason=~"WaitingForDLQ|DLQNotReady|KafkaUnreachable|Recovering"})
  for: 15m
  labels: {severity: warning}
  annotations:
    summary: A replay is waiting for Kafka or for its queue.
    description: "It belongs to the queue QUEUE_NAME: kubectl -n QUEUE_NAMESPACE get dlqreplay"

- alert: RedrivePackingStalled
  expr: max by (QUEUE_LABELS) (redrive_ledger_packing_stalled) == 1
  for: 3h
  labels: {severity: warning}
  annotations:
    summary: The ledger keeps growing, because a queue's old runs are not removed.
    description: "Replays still work. The queue's Events have the cause and the remedy: kubectl -n QUEUE_NAMESPACE describe QUEUE_KIND {{ $labels.name }}"

- alert: RedriveNoLeader
  expr: absent(redrive_leader == 1)
  for: 5m
  labels: {severity: critical, namespace: "RELEASE_NAMESPACE"}
  annotations:
    summary: No operator replica is the leader, or Prometheus can't scrape it.
    description: "Replays make no progress, and Redrive's other alerts are silent: kubectl -n RELEASE_NAMESPACE get pods,lease"

- alert: RedriveStatusStale
  expr: sum by (kind) (increase(redrive_errors_total{kind=~"Watch|WriteStatus|AwaitAnswer|ReadLedger|ReadDeadLetter|SearchByTime|WatchUnsettled"}[10m])) > 1.5
  for: 20m
  labels: {severity: warning, namespace: "RELEASE_NAMESPACE"}
  annotations:
    summary: The operator can't keep statuses and metrics up to date.
    description: "It keeps failing with {{ $labels.kind }}. Its log in the namespace RELEASE_NAMESPACE has the cause."
