// Giving messages up, and finding out later who did.

const assert = require("node:assert/strict");
const { Person, flow } = require("./browser");
const { ask, base64, dashboard, get, grant, kubectl, paste, produce, until } = require("./harness");

const NAME = "dashboard-dismissal";
const QUEUE = `/queues/${NAME}/${NAME}`;
let me;

async function onlyTheTickedAreDismissed() {
  await ask("consume", { default: "REJECT" });
  await produce(NAME, Array.from({ length: 11 }, (_, i) => [`order-${3000 + i}`, `{"order":${3000 + i}}`]));
  // An administrator's first page would put questions to the operators of other tests.
  await grant(NAME, "admin", `--user ${NAME}`);
  me = await Person.at(await (await dashboard(["dashboard", "-n", NAME, "--as", NAME])).invitation(0));
  await me.open(QUEUE);
  await me.sees("all 11 open", "order-3010");
  await ask("stop reader", NAME);
  await me.tick("Tick order-3004");
  await me.press("order-3003");
  await me.sees('"order": 3003');
  await me.tick("Tick order-3003");
  assert.equal(await me.button("all 11 open").count(), 0);
  await me.audit("ticked");
  await me.press("Dismiss 2 ticked");
  await me.type("Reason", "Test tenant");
  await Promise.all([me.page.waitForEvent("load"), me.press("Look again")]);
  await me.press("Dismiss 2 messages");
  await me.sees("Dismissed 2 messages");
  await kubectl(`delete dlqreplay ${me.name} -n ${NAME}`);
  await me.open(QUEUE);
  await me.sees("order-3005");
  assert.doesNotMatch(await me.text(), /order-300[34]/);
}

async function aMistypedFilterAndADeletedPreviewAreNamed() {
  await me.open(`${QUEUE}?kee=order-3005`);
  await me.sees("Not filtered by kee");
  await me.press("Dismiss all 9 open");
  await me.sees("Nothing is dismissed yet");
  await kubectl(`delete dlqreplay ${me.name} -n ${NAME}`);
  await until("Deleted", async () => (await me.text("#live")) === "Deleted");
  assert.ok(await me.button("Dismiss 9 messages").isDisabled());
  await me.open(QUEUE);
}

async function aPreviewWarnsOfAQueueThatIsNotReady() {
  const setSegmentTime = async (value, ready) => {
    const spec = { topic: { config: { "segment.ms": value } } };
    await kubectl(`patch sharegroupdlq ${NAME} -n ${NAME} --type merge -p ${JSON.stringify({ spec })}`);
    await kubectl(`wait sharegroupdlq ${NAME} -n ${NAME} --for=condition=Ready=${ready} --timeout=60s`);
  };
  await setSegmentTime("soon", false);
  await me.press("Preview replay of all 9 open");
  await me.sees("A replay waits for that, then sends by itself", "segment.ms");
  await kubectl(`delete dlqreplay ${me.name} -n ${NAME}`);
  await setSegmentTime(null, true);
  await me.open(QUEUE);
}

async function aFewGoToAnotherTopicAndStayOpen() {
  const topic = `${NAME}-scratch`;
  await ask("kafka", "createTopic", { topic, partitions: 1, configs: {} });
  await me.press("Preview replay of all 9 open");
  await me.press("Send differently");
  await me.type("To another topic", topic);
  await me.type("Only this many", "3");
  await me.tabTo(me.page.getByRole("combobox"));
  await me.page.keyboard.press("ArrowDown");
  await me.page.keyboard.press("Tab");
  // What was typed has to outlast an update of the page.
  await me.page.evaluate(() => new Promise((resolve) => document.addEventListener("htmx:afterSettle", () => resolve())));
  await me.press("Preview with these settings");
  await me.press(`Replay 3 messages to ${topic}`);
  await me.sees("Replayed 3 messages", "Unchecked");
  assert.equal((await ask("replayed", topic, me.name)).length, 3);
  await me.open(QUEUE);
}

async function theCommandOfAButtonDoesTheSame() {
  await me.press("Dismiss all 9 open");
  await me.sees("Nothing is dismissed yet");
  await paste(await me.command("start"));
  await me.sees("Dismissed 9 messages");
  await me.open(QUEUE);
  await me.sees("No message is open", "shows up here");
  await me.audit("queue-empty");
}

async function theActivityOutlivesTheObjects() {
  await me.press("All activity of this queue");
  await me.sees("Dismissal of 9 messages", "Dismissal of 2 messages from the ledger Test tenant");
  await me.audit("activity");
  await me.type("Find in activity", "TENANT", "Enter");
  await me.sees(/End [^/]* Dismissal of 2 messages/);
}

async function aSourceThatLooksNewIsTrustedByAButton() {
  const timestamp = Date.now() - 3_600_000;
  await ask("kafka", "produce", { topic: NAME, records: [{ value: base64("of a clock that was ahead"), timestamp }] });
  // No broker can be made to write a dead letter of that time now.
  const of = { topic: NAME, partition: "0", offset: "11", group: NAME, message: "Offset rejected by client." };
  const headers = Object.entries(of).map(([name, text]) => [`__dlq.errors.${name}`, base64(text)]);
  await ask("kafka", "produce", { topic: `dlq.${NAME}`, records: [{ headers, timestamp: timestamp - 300_000 }] });
  await me.open(QUEUE);
  await me.press("Preview replay of all 1 open");
  await me.sees("Source recreated", "1 record is newer than its dead letter");
  await Promise.all([me.page.waitForEvent("load"), me.press(`${NAME} is the same topic`)]);
  await me.sees(`Replay 1 message to ${NAME}?`);
  assert.doesNotMatch(await me.text(), /Source recreated/);
  assert.deepEqual((await get(`dlqreplay ${me.name} -n ${NAME}`)).spec.trustSources, [NAME]);
}

async function withoutAnOperatorTheListIsNotLive() {
  const says = (word) => until(word, async () => (await me.text("#live")) === word);
  await ask("stop operator");
  await me.open("/");
  await me.sees("These figures may be old. The operator does not answer", `does not watch namespace ${NAME}`);
  await says("Not live");
  await me.audit("no-operator");
  await ask("start operator");
  await says("Live");
  assert.doesNotMatch(await me.text(), /may be old/);
}

async function theInstallationIsChecked() {
  await me.press(/^Check/);
  await me.sees(/replay messages OK/i);
  await me.audit("check");
  assert.equal((await me.download("Download a report")).subarray(0, 2).toString(), "PK");
  await me.leave();
}

async function whatACrashHasCutOffIsNamed() {
  await ask("cut off", "cut", { trustSources: [NAME] });
  await ask("start operator");
  await kubectl(`wait dlqreplay cut -n ${NAME} --for=condition=Succeeded=False --timeout=60s`);
  await me.open(QUEUE);
  await me.sees("A replay was cut off while sending 1 message");
  await me.audit("cut-off");
  await me.press("Show what was cut off");
  await me.sees("0@11", "perhaps sent");
}

flow(
  onlyTheTickedAreDismissed,
  aMistypedFilterAndADeletedPreviewAreNamed,
  aPreviewWarnsOfAQueueThatIsNotReady,
  aFewGoToAnotherTopicAndStayOpen,
  theCommandOfAButtonDoesTheSame,
  theActivityOutlivesTheObjects,
  aSourceThatLooksNewIsTrustedByAButton,
  withoutAnOperatorTheListIsNotLive,
  whatACrashHasCutOffIsNamed,
  theInstallationIsChecked,
);
