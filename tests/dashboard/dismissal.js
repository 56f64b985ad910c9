// Covers dismissals, the activity log, and how the dashboard reports problems.

const assert = require("node:assert/strict");
const { BrowserUser, flow } = require("./browser");
const { base64, get, grant, kubectl, produce, request, runCommand, startDashboard, until } = require("./harness");

const NAME = "dashboard-dismissal";
const QUEUE = `/queues/${NAME}/${NAME}`;
let user;

async function dismissesOnlySelectedMessages() {
  await request("consume", { default: "REJECT" });
  await produce(NAME, Array.from({ length: 11 }, (_, i) => [`order-${3000 + i}`, `{"order":${3000 + i}}`]));
  // An administrator's start page would send queries to the operators of other tests.
  await grant(NAME, "admin", `--user ${NAME}`);
  user = await BrowserUser.visit(await (await startDashboard(["dashboard", "-n", NAME, "--as", NAME])).loginUrl(0));
  await user.open(QUEUE);
  await user.sees("Dismiss 11…", "order-3010");
  await request("stop reader", NAME);
  await user.check("Select order-3004");
  assert.ok(await user.button("Dismiss 11…").isDisabled());
  await user.press("order-3003");
  await user.sees('"order": 3003');
  await user.check("Select order-3003");
  assert.equal(await user.button("Dismiss 11…").count(), 0);
  await user.audit("selected");
  await user.press("Dismiss 2 selected");
  await user.type("Reason", "Test tenant");
  await Promise.all([user.page.waitForEvent("load"), user.press("Refresh preview")]);
  await user.press("Dismiss 2 messages");
  await user.sees("Dismissed 2 messages");
  await kubectl(`delete dlqreplay ${user.name} -n ${NAME}`);
  await user.open(QUEUE);
  await user.sees("order-3005");
  assert.doesNotMatch(await user.text(), /order-300[34]/);
}

async function reportsUnknownFilterAndDeletedPreview() {
  await user.open(`${QUEUE}?kee=order-3005`);
  await user.sees("Not filtered by kee");
  await user.press("Dismiss 9…");
  await user.sees("Nothing is dismissed yet");
  await kubectl(`delete dlqreplay ${user.name} -n ${NAME}`);
  await until("the Deleted indicator", async () => (await user.text("#live")) === "Deleted");
  assert.ok(await user.button("Dismiss 9 messages").isDisabled());
  await user.open(QUEUE);
}

async function previewWarnsThatQueueIsNotReady() {
  const setSegmentTime = async (value, ready) => {
    const spec = { topic: { config: { "segment.ms": value } } };
    await kubectl(`patch sharegroupdlq ${NAME} -n ${NAME} --type merge -p ${JSON.stringify({ spec })}`);
    await kubectl(`wait sharegroupdlq ${NAME} -n ${NAME} --for=condition=Ready=${ready} --timeout=60s`);
  };
  await setSegmentTime("soon", false);
  await user.press("Replay 9…");
  await user.sees("is not ready. A replay waits until it is", "segment.ms");
  await kubectl(`delete dlqreplay ${user.name} -n ${NAME}`);
  await setSegmentTime(null, true);
  await user.open(QUEUE);
}

async function replayToAnotherTopicLeavesMessagesOpen() {
  const topic = `${NAME}-scratch`;
  await request("kafka", "createTopic", { topic, partitions: 1, configs: {} });
  await user.press("Replay 9…");
  await user.press("Replay settings");
  await user.type("Target topic", topic);
  await user.type("Message limit", "3");
  await user.tabTo(user.page.getByRole("combobox"));
  await user.page.keyboard.press("ArrowDown");
  await user.page.keyboard.press("Tab");
  // The entered values must survive a page refresh.
  await user.page.evaluate(() => new Promise((resolve) => document.addEventListener("htmx:afterSettle", () => resolve())));
  await user.press("Preview with these settings");
  await user.press(`Replay 3 messages to ${topic}`);
  await user.sees("Replayed 3 messages", "Unchecked");
  assert.equal((await request("replayed", topic, user.name)).length, 3);
  await user.open(QUEUE);
}

async function shownCommandMatchesButton() {
  await user.press("Dismiss 9…");
  await user.sees("Nothing is dismissed yet");
  await runCommand(await user.command("start"));
  await user.sees("Dismissed 9 messages");
  await user.open(QUEUE);
  await user.sees(`${NAME} 0 open`, "appear here");
  await user.audit("queue-empty");
}

async function activityIncludesDeletedReplays() {
  await user.press("Activity of this queue");
  await user.sees("Dismissal of 9 messages", "Dismissal of 2 messages from the ledger Test tenant");
  await user.audit("activity");
  await user.type("Find in activity", "TENANT", "Enter");
  // Each row names its queue with a slash, so this matches only if the dismissal is the first row.
  await user.sees(/Result [^/]* Dismissal of 2 messages/);
}

async function suspectSourceCanBeTrusted() {
  const timestamp = Date.now() - 3_600_000;
  await request("kafka", "produce", { topic: NAME, records: [{ value: base64("from a producer whose clock is ahead"), timestamp }] });
  // A broker cannot backdate a dead letter, so the test writes it.
  const context = { topic: NAME, partition: "0", offset: "11", group: NAME, message: "Offset rejected by client." };
  const headers = Object.entries(context).map(([name, text]) => [`__dlq.errors.${name}`, base64(text)]);
  await request("kafka", "produce", { topic: `dlq.${NAME}`, records: [{ headers, timestamp: timestamp - 300_000 }] });
  await user.open(QUEUE);
  await user.press("Replay 1…");
  await user.sees("Positions suspect", "1 record is newer than its dead letter");
  await Promise.all([user.page.waitForEvent("load"), user.press(`Confirm that ${NAME} was not recreated`)]);
  await user.sees(`Replay 1 message to ${NAME}?`);
  assert.doesNotMatch(await user.text(), /Positions suspect/);
  assert.deepEqual((await get(`dlqreplay ${user.name} -n ${NAME}`)).spec.trustSources, [NAME]);
}

async function listIsNotLiveWithoutOperator() {
  const waitForIndicator = (text) => until(text, async () => (await user.text("#live")) === text);
  await request("stop operator");
  await user.open("/");
  await user.sees("These counts may be out of date. The operator is not responding", `does not watch namespace ${NAME}`);
  await waitForIndicator("Not live");
  await user.audit("no-operator");
  await request("start operator");
  await waitForIndicator("Live");
  assert.doesNotMatch(await user.text(), /may be out of date/);
}

async function checkPageOffersReport() {
  await user.press(/^Check/);
  await user.sees(/replay messages OK/i);
  await user.audit("check");
  assert.equal((await user.download("Download a report")).subarray(0, 2).toString(), "PK");
  await user.close();
}

async function unconfirmedMessageCanBeDismissedAfterCrash() {
  await request("crash during replay", "cut", { trustSources: [NAME] });
  await request("start operator");
  await kubectl(`wait dlqreplay cut -n ${NAME} --for=condition=Succeeded=False --timeout=60s`);
  await user.open(QUEUE);
  await user.sees(" 1 open including 1 unconfirmed");
  await user.audit("interrupted");
  await user.press("Show them, to send or dismiss");
  await user.sees("0@11", "1 of 1", "may or may not have been processed");
  await user.open(`/replays/${NAME}/cut`);
  await user.sees("Check the unconfirmed message", "check in your application", "Only this replay's messages are open");
  await user.audit("unconfirmed");
  await user.press("Show it");
  await user.sees("0@11", "1 of 1");
  await user.press("Dismiss 1…");
  await user.press("Dismiss 1 message");
  await user.sees("Dismissed 1 message");
  await user.open(`/replays/${NAME}/cut`);
  await user.sees("None of the messages that were left is open anymore");
}

async function dismissedMessageIsFoundAndReopened() {
  await user.open("/");
  await user.type("Find a message", "order-3003", "Enter");
  await user.sees('"Test tenant"', "Searched 1 of 1 queue");
  await user.audit("found");
  await user.page.locator(".found a").click();
  await user.sees(/Dismissed.*Test tenant/, '"order": 3003');
  await user.press("Reopen this message");
  await user.sees("Nothing is reopened yet", "automatic replay leaves reopened messages to you");
  await user.press("Reopen 1 message");
  await user.sees("Reopened 1 message");
}

flow(
  dismissesOnlySelectedMessages,
  reportsUnknownFilterAndDeletedPreview,
  previewWarnsThatQueueIsNotReady,
  replayToAnotherTopicLeavesMessagesOpen,
  shownCommandMatchesButton,
  activityIncludesDeletedReplays,
  suspectSourceCanBeTrusted,
  listIsNotLiveWithoutOperator,
  unconfirmedMessageCanBeDismissedAfterCrash,
  dismissedMessageIsFoundAndReopened,
  checkPageOffersReport,
);
