# Rules for the Prometheus JMX exporter on the brokers. Put them before any catch-all rule, because the first match wins.
# JMX quotes a group ID that has special characters.
rules:
- pattern: kafka.server<type=ShareGroupMetrics, name=DeadLetterQueueRecordCount, group="?(.+?)"?><>Count
  name: kafka_share_dlq_records_total
  type: COUNTER
  labels: {group: "$1"}
- pattern: kafka.server<type=ShareGroupMetrics, name=DeadLetterQueueFailedProduceRequestsPerSec, group="?(.+?)"?><>Count
  name: kafka_share_dlq_failed_produce_requests_total
  type: COUNTER
  labels: {group: "$1"}
