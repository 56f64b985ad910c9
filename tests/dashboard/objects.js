// Builds objects with a made-up status, for flows that run without an operator.

const inHours = (hours) => new Date(Date.now() + hours * 3_600_000).toISOString().replace(/\.\d+/, "");
const condition = (type, status, reason, message = "") => ({ type, status, reason, message, lastTransitionTime: inHours(0) });
const object = (kind, name, spec, status) => ({ apiVersion: "redrive.dev/v1alpha1", kind, metadata: { name, namespace: "shop" }, spec, status });

function queue(name, open, lastHour, ageHours = 0, ready = condition("Ready", "True", "Ready")) {
  const times = open ? { oldestOpenTime: inHours(-ageHours), newestTime: inHours(lastHour ? -0.2 : -ageHours), expiryTime: inHours(168 - ageHours), expiryTopic: name } : {};
  const status = { conditions: [ready], backlog: { messages: open, notReplayed: open, lastHour, ...times }, broker: { groupsWithoutDLQ: ["loyalty"] } };
  return object("ShareGroupDLQ", name, { groupId: name, kafka: { bootstrapServers: "kafka.invalid:9092" } }, status);
}

/** A queue with automatic replay, whose failure rate has changed from 1% to `percent` two minutes ago. */
function busyQueue(name, waiting, parked, percent) {
  const busy = queue(name, waiting + parked, waiting + parked, 0.2);
  const history = Array.from({ length: 30 }, (_, i) => ({ minute: inHours((i - 29) / 60), percent: String(i < 27 ? 1 : percent) }));
  busy.spec.autoReplay = {};
  busy.status.broker = {};
  busy.status.backlog.failureRate = { percent: String(percent), usualPercent: "1", history, raisedSince: percent > 5 ? inHours(-2 / 60) : undefined };
  busy.status.autoReplay = { state: "Scheduled", message: "", waiting, parked, outsideSelection: 0, stoppedRuns: 0 };
  return busy;
}

const list = (items) => ({ apiVersion: "v1", kind: "List", items });

module.exports = { busyQueue, condition, inHours, list, object, queue };
