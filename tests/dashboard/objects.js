// Builds objects with a made-up status, for flows that run without an operator.

const inHours = (hours) => new Date(Date.now() + hours * 3_600_000).toISOString().replace(/\.\d+/, "");
const condition = (type, status, reason, message = "") => ({ type, status, reason, message, lastTransitionTime: inHours(0) });
const object = (kind, name, spec, status) => ({ apiVersion: "redrive.dev/v1alpha1", kind, metadata: { name, namespace: "shop" }, spec, status });

function queue(name, open, lastHour, ageHours = 0, ready = condition("Ready", "True", "Ready")) {
  const times = open ? { oldestOpenTime: inHours(-ageHours), newestTime: inHours(lastHour ? -0.2 : -ageHours), expiryTime: inHours(168 - ageHours), expiryTopic: name } : {};
  const trend = [{ hour: inHours(-ageHours - 24), open: 0, peak: 0 }, { hour: inHours(-ageHours), open, peak: open }];
  const status = { conditions: [ready], backlog: { messages: open, notReplayed: open, lastHour, trend, ...times }, broker: { groupsWithoutDLQ: ["loyalty"] } };
  return object("ShareGroupDLQ", name, { groupId: name, kafka: { bootstrapServers: "kafka.invalid:9092" } }, status);
}

const list = (items) => ({ apiVersion: "v1", kind: "List", items });

module.exports = { condition, inHours, list, object, queue };
