// Follows automatic replay from an outage to a parked message. The operator has only the chart's permissions.

const { BrowserUser, flow } = require("./browser");
const { base64, grant, kubectl, produce, request, startDashboard } = require("./harness");

const NAME = "dashboard-auto";
let user;

const setPolicy = (autoReplay) => kubectl(`patch sgdlq ${NAME} -n ${NAME} --type merge -p ${JSON.stringify({ spec: { autoReplay } })}`);

async function waitingMessagesNeedNoAttention() {
  await request("consume", { default: "RELEASE" });
  await produce(NAME, [["good", "1"], ["poison", "2"], ["fine", "3"]]);
  await setPolicy({ delay: "1h", maxAttempts: 1 });
  await grant(NAME, "admin", `--user ${NAME}`);
  user = await BrowserUser.visit(await (await startDashboard(["dashboard", "-n", NAME, "--as", NAME])).loginUrl(0));
  await user.sees("Nothing is urgent", "Recovering automatically", `${NAME} ${NAME} 3`, "Next run in", "attempt 1 of 1");
  await user.audit("recovering");
}

async function parkedTagListsTheMessage() {
  await request("rules", { default: "ACCEPT", rules: [{ then: "RELEASE", key: base64("poison") }] });
  await setPolicy({ delay: "1s" });
  await user.sees("1 queue needs attention", "1 parked", "after 1 attempt");
  await user.open(`/queues/${NAME}/${NAME}`);
  await user.press("1 parked");
  await user.sees("1 message is parked after 1 attempt.", "poison", "Replay 1…");
  await user.audit("parked");
  await user.open("/activity");
  await user.sees("Automatic retry", "automatic replay");
}

async function heldMessageIsExplainedAndListed() {
  await request("kafka", "alterConfigs", { resource: "TOPIC", name: NAME, set: { "cleanup.policy": "compact" } });
  await request("rules", { default: "ACCEPT", rules: [{ then: "RELEASE", value: base64("stale") }] });
  await produce(NAME, [["account", "stale"], ["account", "newer"]]);
  await user.open(`/queues/${NAME}/${NAME}`);
  await user.sees("2 parked", "1 message is parked (NewerRecordSameKey)");
  await user.press("List them");
  await user.sees("stale", "Replay 1…");
  await user.audit("held");
  await user.close();
}

flow(waitingMessagesNeedNoAttention, parkedTagListsTheMessage, heldMessageIsExplainedAndListed);
