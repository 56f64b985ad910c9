#!/usr/bin/env bash
# app.sh FOLDER spring|connect [COMMAND]: runs an application with its own dead-letter topic in the demo that runs in FOLDER.
#   start       starts it with a bug, and causes an incident: 20 of 200 orders fail (the default command)
#   produce N   writes N more orders
#   fix, break  deploys the fix, or the bug again
#   report      counts the orders that succeeded
# demo/stop.sh stops it with the rest of the demo.
set -euo pipefail

usage() {
  echo "usage: demo/app.sh FOLDER spring|connect [start | produce N | fix | break | report]" >&2
  echo "FOLDER belongs to a running demo (make demo KEEP=1 prints it)." >&2
  exit 2
}

if [ $# -lt 2 ] || [ ! -e "$1/broker.properties" ]; then usage; fi
framework=$2
case $framework in
  spring) title="The Spring Boot service" topic=payments group=billing dead_letter_topic=payments-dlt ;;
  connect) title="The Kafka Connect sink" topic=invoices group=connect-archive dead_letter_topic=invoices-dlq ;;
  *) usage ;;
esac
work=$(realpath "$1")
# shellcheck source=demo/environment.sh
. "$(dirname "$0")/environment.sh"
bootstrap=$(sed -n 's|^listeners=PLAINTEXT://\([^,]*\),.*|\1|p' "$work/broker.properties")
# These files control the application, as tests/env/frameworks/common/Host.java describes.
files=$work/$framework/$topic

kafka_tool() { "${jvm[@]}" -cp "$kafka/libs/*" "org.apache.kafka.tools.$1" --bootstrap-server "$bootstrap" "${@:2}"; }
count_lines() { wc -l <"$files.$1"; }

# Every tenth order is in Swiss francs and has no IBAN.
produce() { # COUNT
  local first id currency iban
  first=$(($(count_lines produced) + 1))
  seq "$first" $((first + $1 - 1)) | tee -a "$files.produced" | while read -r id; do
    currency=EUR iban='"DE89370400440532013000"'
    if ((id % 10 == 0)); then currency=CHF iban=null; fi
    printf 'order-%d\t{"id": %d, "customer": "customer-%d", "amount": %d.50, "currency": "%s", "iban": %s}\n' \
      "$id" "$id" $((id % 37)) $((id * 7 % 90 + 10)) "$currency" "$iban"
  done | kafka_tool ConsoleProducer --topic "$topic" --reader-property parse.key=true
}

# The lag may never reach 0, because a queue with automatic replay adds records.
until_committed() { # COUNT
  for _ in $(seq 60); do
    kafka_tool consumer.group.ConsumerGroupCommand --describe --group "$group" 2>/dev/null |
      awk -v topic="$topic" -v count="$1" '$2 == topic { committed += $4 } END { exit committed < count }' && return
    sleep 2
  done
  echo "The group $group did not commit. See $work/$framework.log and $work/$framework.out" >&2
  return 1
}

start_incident() {
  if [ -e "$files.properties" ]; then
    echo "$title is already running. For more dead letters: demo/app.sh $work $framework produce 200" >&2
    exit 1
  fi
  "$repo/tests/env/frameworks/build.sh" "$cache/frameworks" "$framework"
  kafka_tool TopicCommand --create --if-not-exists --topic "$topic" --partitions 3 >/dev/null
  kafka_tool TopicCommand --create --if-not-exists --topic "$dead_letter_topic" --partitions 3 >/dev/null
  mkdir -p "$work/$framework"
  touch "$files.produced" "$files.processed"
  produce 200
  printf '%s\n' "bootstrap=$bootstrap" "topic=$topic" "group=$group" "deadLetterTopic=$dead_letter_topic" \
    "commitMillis=${COMMIT_SECONDS:-60}000" >"$files.properties"
  start "$framework" "${jvm[@]}" -cp "$cache/frameworks/$framework/app.jar:$cache/frameworks/$framework/libs/*" \
    dev.redrive.test.Main "$work/$framework"
  await "$framework" "^started $topic"
  if [ "$framework" = connect ]; then echo "Waiting for Connect to commit, which it does every ${COMMIT_SECONDS:-60} s."; fi
  until_committed 200
  cat <<HELP
$title is running with a bug, and 20 of 200 orders failed.
    Kafka:              $bootstrap
    Consumer group:     $group
    Source topic:       $topic
    Dead-letter topic:  $dead_letter_topic
To deploy the fix, and to see what it has processed:
    demo/app.sh $work $framework fix
    demo/app.sh $work $framework report
HELP
}

command=${*:3}
if [ "${command:=start}" != start ] && [ ! -e "$files.properties" ]; then
  echo "$title is not running. Start it: demo/app.sh $work $framework" >&2
  exit 1
fi
case $command in
  start) start_incident ;;
  produce\ *)
    [[ $command =~ ^produce\ [1-9][0-9]{0,5}$ ]] || usage
    produce "${command#* }"
    echo "produced ${command#* } orders"
    ;;
  fix) touch "$files.fixed" && echo "The fix is deployed." ;;
  break) rm -f "$files.fixed" && echo "The bug is back." ;;
  report)
    processed=$(sort -u "$files.processed" | wc -l)
    echo "processed: $processed of $(count_lines produced) orders, $(sort "$files.processed" | uniq -d | wc -l) of them twice"
    ;;
  *) usage ;;
esac
