// Replays dead letters in Spring's and Connect's formats. A share group's queue has the same name as the Spring one.

const assert = require("node:assert/strict");
const { BrowserUser, flow } = require("./browser");
const { base64, get, grant, kubectl, produce, request, runCommand, startDashboard, until } = require("./harness");

const NAME = "dashboard-apps";
const [SOURCE, GROUP, SPRING_TOPIC, CONNECT_TOPIC] = ["orders", "billing", "dlt", "sink"].map((name) => `${NAME}-${name}`);
const WRAPPER = "org.springframework.kafka.listener.ListenerExecutionFailedException";
const MARKUP = "<img src=x onerror=alert(1)>";
let user;

const order = (n) => [`order-${n}`, JSON.stringify({ order: n, iban: n < 4 ? null : "CH93" })];

function springRecord(offset) {
  const [thrown, text] = offset < 4 ? ["java.lang.IllegalStateException", `no IBAN in ${MARKUP}`] : ["java.net.SocketTimeoutException", "read timed out"];
  const frames = "\tat org.springframework.kafka.listener.KafkaMessageListenerContainer$ListenerConsumer.invokeListener(KafkaMessageListenerContainer.java:3462)\n".repeat(100);
  const bigEndian = (number, bytes) => Buffer.from(number.toString(16).padStart(2 * bytes, "0"), "hex");
  const headers = {
    "kafka_dlt-exception-fqcn": WRAPPER,
    "kafka_dlt-exception-cause-fqcn": thrown,
    "kafka_dlt-exception-message": `Listener failed; ${text}`,
    "kafka_dlt-exception-stacktrace": `${WRAPPER}: Listener failed\n${frames}Caused by: ${thrown}: ${text}\n\tat shop.Billing.charge(Billing.java:42)\n`,
    "kafka_dlt-original-topic": SOURCE,
    "kafka_dlt-original-partition": bigEndian(0, 4),
    "kafka_dlt-original-offset": bigEndian(offset, 8),
    "kafka_dlt-original-consumer-group": GROUP,
  };
  return [...order(offset), headers];
}

async function declare(name, topic, settings) {
  const { kafka } = (await get(`sgdlq ${NAME} -n ${NAME}`)).spec;
  const spec = { kafka, groupId: GROUP, topic: { name: topic }, ...settings };
  await kubectl(`create -n ${NAME} -f -`, JSON.stringify({ apiVersion: "redrive.dev/v1alpha1", kind: "ConsumerGroupDLQ", metadata: { name }, spec }));
}

async function listHasBothKinds() {
  for (const topic of [SOURCE, SPRING_TOPIC, CONNECT_TOPIC]) await request("kafka", "createTopic", { topic, partitions: 1, configs: {} });
  await produce(SOURCE, Array.from({ length: 30 }, (_, n) => order(n)));
  await request("kafka", "startConsumer", { name: GROUP, group: GROUP, topics: [SOURCE] });
  await until("the group's commit", async () => (await request("kafka", "consumerOffsets", { group: GROUP }))[0]?.offset === 30);
  await produce(SPRING_TOPIC, [0, 1, 2, 3, 20].map(springRecord));
  await request("kafka", "produce", { topic: CONNECT_TOPIC, records: [{ key: base64("row-1"), value: base64("{}"), timestamp: Date.now() - 3 * 3_600_000 }] });
  await grant(NAME, "admin", `--user ${NAME}`);
  user = await BrowserUser.visit(await (await startDashboard(["dashboard", "-n", NAME, "--as", NAME])).loginUrl(0));
  await user.sees("Nothing is open");
  await declare(NAME, SPRING_TOPIC, { format: "Spring" });
  await declare("sink", CONNECT_TOPIC, { format: "Connect", gracePeriodSeconds: 1 });
  await user.sees(`${NAME} · consumer group 5`, `${NAME} · share group`, `IllegalStateException: no IBAN in ${MARKUP} 80% of the open ones`);
  await user.audit("both-kinds");
}

async function ambiguousUrlAsks() {
  await user.open(`/queues/${NAME}/${NAME}?since=1h`);
  await user.sees("Which queue?");
  await user.press("Open the ConsumerGroupDLQ");
  await user.sees(`Consumer group ${GROUP}`, "Replay 5…", "since 1h", `no IBAN in ${MARKUP}`, "SocketTimeoutException: ");
  assert.doesNotMatch(await user.text(), /broker|Other failure|delivery/i);
  await user.audit("exceptions");
}

async function exceptionSelectsItsMessages() {
  await user.press(/^IllegalStateException.*Filter/);
  await user.sees("Replay 4…");
  assert.equal(JSON.parse(await runCommand(`${await user.command("messages")} -o json`)).items.length, 4);
  await user.press("order-1");
  await user.sees("Failure java.lang.IllegalStateException", /Stack trace java.lang.IllegalStateException: .* at shop.Billing.charge.* Wrapped in: org.spring/);
  assert.doesNotMatch(await user.text(), /invokeListener/);
  await user.press("100 framework frames");
  await user.sees("invokeListener");
  await user.audit("trace");
  await user.page.keyboard.press("Escape");
}

async function inexactCopyNeedsConsent() {
  await request("kafka", "deleteRecords", { topic: SOURCE, partition: 0, before: 1 });
  await user.press("Replay 4…");
  await user.sees("Inexact copy", "All in one step");
  assert.doesNotMatch(await user.text(), /spec\./);
  await user.audit("inexact-copy");
  await user.press("Send the copy anyway");
  await user.press("Replay 4 messages");
  await user.sees(/Done\. \d+ processed/);
  await user.press(`Show all 1 open in cgdlq/${NAME}`);
  await user.sees(`Consumer group ${GROUP}`, "All 4 processed");
  await user.open(`/queues/${NAME}/sgdlq:${NAME}`);
  await user.sees(`Share group ${NAME}`);
  assert.doesNotMatch(await user.text(), /All 4 processed/);
}

async function messageWithoutSourceNeedsATarget() {
  await user.open(`/queues/${NAME}/sink`);
  await user.sees("by time produced", "Produced, UTC", "Newest message produced 3 h ago");
  await user.press("Replay 1…");
  await user.sees("No coordinates", `the group reads ${SOURCE}`);
  await user.audit("no-coordinates");
  await user.type("Target topic", SOURCE, "Enter");
  await user.sees("offsets cannot prove success here");
  await user.press(`Replay 1 message to ${SOURCE}`);
  await user.sees("Done. No failure seen in");
  await user.close();
}

flow(listHasBothKinds, ambiguousUrlAsks, exceptionSelectsItsMessages, inexactCopyNeedsConsent, messageWithoutSourceNeedsATarget);
