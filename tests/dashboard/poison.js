// Gets past malformed messages with a healthy consumer, using only what the pages offer.

const assert = require("node:assert/strict");
const { BrowserUser, flow } = require("./browser");
const { base64, get, grant, produce, request, runCommand, startDashboard, until } = require("./harness");

const NAME = "dashboard-poison";
const QUEUE = `/queues/${NAME}/${NAME}`;
// The first of these is in the second step, and the other is beyond it.
const MALFORMED = [29, 45];
let user, stopped;

function orders(from, count) {
  const order = (n) => [`order-${n}`, `{"order":${n}}`, { shape: MALFORMED.includes(n) ? "malformed" : "valid" }];
  return Array.from({ length: count }, (_, i) => order(from + i));
}

async function previewNamesOtherAndCurrentFailures() {
  await request("consume", { default: "REJECT" });
  await grant(NAME, "admin", `--user ${NAME}`);
  user = await BrowserUser.visit(await (await startDashboard(["dashboard", "-n", NAME, "--as", NAME])).loginUrl(0));
  await produce(NAME, orders(0, 59));
  await until("the first dead letters", async () => {
    await user.open(QUEUE);
    await user.page.locator("#open-count[data-filled-by]").waitFor();
    return (await user.text()).includes("Replay 59…");
  });
  await user.press("More filters");
  await user.type("Message", `${NAME}-0@0-59`, "Enter");
  await user.page.waitForURL(/0-59/);
  // One selected message fails last, because a failure counts as current for only 30 seconds.
  await produce(NAME, orders(59, 4));
  // Reloading does not wait for the queue's status, so the headline has to come from the live count.
  await until("all dead letters", async () => {
    await user.page.reload();
    await user.page.locator("#open-count[data-filled-by]").waitFor();
    return / 63 open$/.test(await user.text("h1"));
  });
  await request("rules", { default: "ACCEPT", rules: [{ then: "REJECT", header: ["shape", base64("malformed")] }] });
  await user.press("Replay 60…");
  await user.sees("The newest of these failed", "3 other messages are still open", "Tolerance None may fail again");
}

async function stoppedReplayOffersTheOthers() {
  await user.press("Replay 60 messages");
  await user.sees("Replay stopped: 1 message failed again");
  await user.sees("order-29 failed again", `${NAME}-0@29`, "3 other messages are still open", `Show all 34 open in ${NAME}`);
  // The choices follow results that arrive after the replay has stopped.
  await user.sees("29 processed, 1 failed again, 30 not sent", "Send only what was not sent");
  await until("the suggested tolerance", async () => (await user.page.getByLabel("Tolerate").inputValue()) === "5%");
  await user.audit("stopped-by-message");
  stopped = user.name;
  assert.equal((await user.command("rest")).split(" -n ")[0], `kubectl redrive rest ${stopped} --skip-returned --tolerate 5%`);
}

async function restIsSentWithinTolerance() {
  await user.type("Tolerate", "some", "Enter");
  await user.sees("for 'Tolerate': write a count");
  await user.type("Tolerate", "5%");
  await user.press("Replay 30…");
  await user.sees("Tolerance Up to 5% may fail again");
  await user.press("Replay 30 messages");
  await user.sees("Done. 29 processed, 1 failed again", `Continues ${stopped}`, "order-45 failed again", "4 other messages are still open");
  await user.audit("within-tolerance");
  assert.equal((await request("replayed", NAME, user.name)).length, 30);
}

async function stoppedReplayKeepsOnlyChoicesThatApply() {
  const later = user.name;
  await user.open(`/replays/${NAME}/${stopped}`);
  await user.sees(`${later} took over some of what was left`, "Dismiss what failed again");
  assert.equal(await user.button("Replay 30…").count(), 0);
  await user.press("Dismiss 1…");
  await user.sees("Selected messages", "order-29", `${NAME}-0@29`);
  await user.press("Dismiss 1 message");
  await user.sees("Dismissed 1 message");
  await user.open(`/replays/${NAME}/${stopped}`);
  await user.sees("Nothing is left to do here", "took over what was left");
}

async function returnedMessageIsFoundByItsSource() {
  await user.open(`${QUEUE}?open=${NAME}-0@45`);
  await user.sees(`Source ${NAME}-0@45 Dead letter`, /First failed, .* It failed again\. .* Failed again/);
  await user.press("More filters");
  await user.check("Only those that failed again");
  await user.press("Apply filters");
  await user.sees("1 of 4", "order-45 failed again");
  assert.match(await runCommand(await user.command("messages")), /order-45/);
}

async function lostMessagesCanBeDismissed() {
  await request("stop reader", NAME);
  await request("kafka", "deleteRecords", { topic: NAME, partition: 0, before: 62 });
  await user.open(QUEUE);
  await user.sees(" 4 open including 2 lost", ` ${NAME} retention`);
  await user.audit("lost");
  await user.press("Dismiss lost messages");
  await user.sees("Dismiss 2 messages", `${NAME}-0@60`, `${NAME}-0@61`);
  assert.equal((await get(`dlqreplay ${user.name} -n ${NAME}`)).status.preview.otherOpen, 2);
  await user.close();
}

flow(
  previewNamesOtherAndCurrentFailures,
  stoppedReplayOffersTheOthers,
  restIsSentWithinTolerance,
  stoppedReplayKeepsOnlyChoicesThatApply,
  returnedMessageIsFoundByItsSource,
  lostMessagesCanBeDismissed,
);
