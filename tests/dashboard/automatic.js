// Follows automatic replay from an outage to a parked message. The operator has only the chart's permissions.

const assert = require("node:assert/strict");
const { BrowserUser, flow } = require("./browser");
const { base64, get, grant, kubectl, produce, request, runCommand, startDashboard, until } = require("./harness");

const NAME = "dashboard-auto";
let user;

const setPolicy = (autoReplay) => kubectl(`patch sgdlq ${NAME} -n ${NAME} --type merge -p ${JSON.stringify({ spec: { autoReplay } })}`);

async function waitingMessagesNeedNoAttention() {
  await request("consume", { default: "RELEASE" });
  await produce(NAME, [["good", "1"], ["poison", "2"], ["fine", "3"]]);
  await setPolicy({ delay: "1h", maxAttempts: 1 });
  await grant(NAME, "admin", `--user ${NAME}`);
  user = await BrowserUser.visit(await (await startDashboard(["dashboard", "-n", NAME, "--as", NAME])).loginUrl(0));
  await user.sees("Nothing is urgent", "Retrying by itself", `${NAME} ${NAME} 3`);
  await user.audit("recovering");
  await user.open(`/queues/${NAME}/${NAME}?open=0@0`);
  await user.sees("Next run in", "attempt 1 of 1", "Now: open; retry 1 of 1 is due in");
  await user.audit("waiting");
}

async function queueIsPausedAndResumed() {
  await user.open(`/queues/${NAME}/${NAME}`);
  await user.press("Pause replays");
  await user.type("Reason, for your colleagues", "INC-42 <b>", "Enter");
  await user.sees(`aused by ${NAME}`, "INC-42 <b>");
  await user.audit("paused");
  await user.open("/");
  await user.sees(`Paused by ${NAME}`, "INC-42 <b>");
  await user.audit("paused-list");
  await user.open(`/queues/${NAME}/${NAME}`);
  await user.press("Resume replays");
  await user.sees("Next run in", "Pause replays");
}

async function openPagesReserveTheirMessages() {
  const reserved = async () => (await get(`dlqreplay -n ${NAME}`)).items.filter(({ metadata }) => !["false", undefined].includes(metadata.annotations?.["redrive.dev/reserve"]));
  for (const [button, text] of [["Edit this message…", "Preview the edit"], ["Replay this message…", "This is a preview"]]) {
    await user.open(`/queues/${NAME}/${NAME}?open=0@0`);
    await Promise.all([user.page.waitForResponse(/\/reserve\?/).then((response) => response.finished()), user.press(button)]);
    await user.sees(text);
    assert.equal((await reserved()).length, 1);
    await user.open("/");
    await until("the release", async () => (await reserved()).length === 0);
  }
}

async function overtakenPreviewGoesOnWithTheRest() {
  await produce(NAME, [["first", "extra"], ["second", "extra"]]);
  await user.sees(`${NAME} ${NAME} 5`);
  await user.open(`/queues/${NAME}/${NAME}?contains=extra`);
  await user.press("Dismiss 2…");
  await user.sees("This is a preview");
  await runCommand(`kubectl redrive dismiss ${NAME} -n ${NAME} --key first --yes`);
  await user.press("Dismiss 2 messages");
  await user.sees("1 of the 2 previewed messages was handled");
  await user.open("/");
  await user.sees(`${NAME} ${NAME} 3`);
}

async function parkedTagListsTheMessage() {
  await request("rules", { default: "ACCEPT", rules: [{ then: "RELEASE", key: base64("poison") }] });
  await setPolicy({ delay: "1s" });
  await user.sees("1 queue needs attention", "1 waits for you", "1 parked");
  await user.open(`/queues/${NAME}/${NAME}`);
  await user.press("1 parked");
  await user.sees("1 message is parked after 1 attempt.", "poison", "Replay 1…");
  await user.audit("parked");
  await user.open("/activity");
  await user.sees("automatic replay");
}

async function heldMessageIsExplainedAndListed() {
  await request("kafka", "alterConfigs", { resource: "TOPIC", name: NAME, set: { "cleanup.policy": "compact" } });
  await request("rules", { default: "ACCEPT", rules: [{ then: "RELEASE", value: base64("stale") }] });
  await produce(NAME, [["account", "stale"], ["account", "newer"]]);
  await user.open(`/queues/${NAME}/${NAME}`);
  await user.sees("2 parked", "1 message is parked: a replay could undo");
  await user.press("List them");
  await user.sees("stale", "Replay 1…");
  await user.audit("held");
}

async function activityFoldsAutomaticRuns() {
  await user.open("/activity");
  await user.sees(/\d automatic runs Since .* 3 sent, 2 processed, 1 failed again.*Dismissal of 1 message/);
  await user.audit("folded");
  await user.press("automatic runs");
  await user.sees("Automatic retry");
  await user.close();
}

flow(
  waitingMessagesNeedNoAttention,
  queueIsPausedAndResumed,
  openPagesReserveTheirMessages,
  overtakenPreviewGoesOnWithTheRest,
  parkedTagListsTheMessage,
  heldMessageIsExplainedAndListed,
  activityFoldsAutomaticRuns,
);
