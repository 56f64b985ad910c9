// Follows an incident in the local dashboard, from the first failure to a successful replay.

const assert = require("node:assert/strict");
const { BrowserUser, flow } = require("./browser");
const { base64, get, grant, produce, request, runCommand, startDashboard, until } = require("./harness");

const NAME = "checkout";
const sentBeforeFix = [];
let server, user;

function orders(from, count, method) {
  const value = (n) => JSON.stringify({ order: n, total: { amount: 990 + ((n * 731) % 9000), currency: "EUR" }, payment: { method, iban: null } });
  return Array.from({ length: count }, (_, i) => [`order-${from + i}`, value(from + i), { "content-type": "application/json", method }]);
}

const getReplay = () => get(`dlqreplay ${user.name} -n ${NAME}`);

async function failuresAppearWithoutReload() {
  await grant(NAME, "admin", "--user on-call");
  await request("consume", { default: "REJECT", rules: [{ then: "RELEASE", header: ["method", base64("voucher")] }] });
  server = await startDashboard(["dashboard", "-n", NAME, "--as", "on-call", "--cluster-name", "staging"]);
  user = await BrowserUser.visit(await server.loginUrl(0));
  await user.sees("Nothing needs attention", "Live");
  await produce(NAME, orders(1000, 6, "voucher"));
  await user.sees("1 queue needs attention", "6 wait for you");
  await produce(NAME, orders(2000, 630, "sepa"));
  await user.sees("checkout 636");
  await user.press(NAME);
  await user.sees("checkout 636 open", "Rejected by the consumer 630 Delivery limit reached 6 ");
}

async function messagesCanBeSearchedAndRead() {
  await user.press("Older");
  await user.sees("Newest", "order-2604");
  await user.press("More filters");
  await user.type("Failed since", "lately", "Enter");
  await user.sees("expected a duration");
  await user.press("More filters");
  await user.type("Failed since", "2020-01-01 08:00");
  await user.type("Filter", "VOUCHER", "Enter");
  await user.sees("6 of 636", "Replay 6…");
  assert.match(await user.command("messages"), /--since=2020-01-01T08:00:00Z/);
  assert.match(await runCommand(await user.command("messages")), /order-1005/);
  await user.press(/^Clear$/);
  await user.sees("Replay 636…");
  await user.press("order-2628");
  await user.sees('"iban": null', "method sepa", "636 open", "Live");
  await user.audit("queue");
  assert.match(await runCommand(await user.command("message")), /"order": 2628/);
  await user.press("Hex");
  await user.sees("7b 22 6f 72");
  await user.page.reload();
  await user.sees("7b 22 6f 72", "order-2629");
  await user.page.keyboard.press("Escape");
  await until("focus to return to the message's row", async () => (await user.text(":focus")) === "order-2628");
}

async function replayBeforeFixStopsAtFirstStep() {
  await user.press("Rejected by the consumer 630");
  await user.press("Replay 630…");
  await user.sees(`Replay 630 messages to ${NAME}?`, "order-2000");
  await user.type("Reason", "Restarted the consumers", "Enter");
  await produce(NAME, orders(3000, 5, "sepa"));
  await user.sees("5 new since the preview");
  assert.equal((await getReplay()).spec.action, "Preview", "Enter in a text field must not start the replay");
  await user.press("Replay 630 messages");
  await user.sees("Stopped. 10 failed again, 620 not sent", "Replay 630…", "11 other messages are still open", "Restarted the consumers", "order-2000 failed again");
  await user.audit("stopped");
  sentBeforeFix.push(...(await request("replayed", NAME, user.name)));
  assert.ok(sentBeforeFix.length > 0 && sentBeforeFix.length <= 10);
}

async function otherReaderMustBeAllowed() {
  await request("rules", { default: "ACCEPT" });
  await request("start reader", "checkout-analytics");
  await user.press("Replay 630…");
  await until("the preview to report the other reader", async () => {
    await user.sees(`Replay 630 messages to ${NAME}?`);
    if ((await user.text()).includes("Other readers")) return true;
    await Promise.all([user.page.waitForEvent("load"), user.press("Refresh preview")]);
  });
  await user.press("Replay settings");
  await user.type("Messages per second", "0", "Enter");
  await user.sees(/'Messages per second': expected 1 to 1000000/);
  await user.type("Messages per second", "1", "Enter");
  await user.sees("Up to 1 per second");
  await user.audit("preview");
  await user.press("Replay 630 messages");
  assert.equal(await user.page.locator(":focus").getAttribute("value"), "checkout-analytics");
  await user.check("I accept that checkout-analytics also receives");
  await user.type("Reason", "SEPA orders are accepted again since 1.4.2");
  await user.press("Replay 630 messages");
  await user.sees(`Replaying 630 messages to ${NAME}`, /Step \d of \d+/);
}

async function rateCanBeChangedAndReplayPaused() {
  await user.press("Faster: 2 per second");
  await user.press("Faster: 4 per second");
  // At this rate, only a small step fits the lock.
  await user.sees(/Step [4-9] of \d\d/, /Pace Up to 4 per second\. About .+ left/);
  await user.press("Slower: 2 per second");
  await user.sees("Rate 2 per second", /Step \d+ of \d\d/, / [1-9]\d+ processed/);
  await user.audit("running");
  await user.press("Pause");
  await user.sees("Paused.", "In progress 0");
  assert.equal(await user.text(":focus"), "Resume");
}

async function secondBrowserShowsSameStateAfterFailover() {
  const counts = await user.text("#counts");
  const { owner } = (await getReplay()).status;
  await request("stop operator");
  await request("start operator");
  await until("a new owner", async () => (await getReplay()).status.owner.identity !== owner.identity);
  const other = await BrowserUser.visit(await server.loginUrl(1));
  await other.sees("A replay is paused or waiting");
  await other.press(NAME);
  await user.page.reload();
  for (const viewer of [user, other]) await viewer.sees("Paused.", counts);
  await other.press("Resume");
  await user.sees(/Step \d+ of/);
  await other.close();
}

async function restIsSentOnceAfterCancel() {
  await user.press("Cancel, leave");
  await user.sees("Canceled.");
  await until("all in-doubt messages to be resolved", async () => (await getReplay()).status.progress.inDoubt === 0);
  const canceled = user.name;
  await user.press(/Replay \d+…/);
  await user.press(/Replay \d+ messages/);
  await user.sees("Replaying");
  await user.press("Custom rate");
  await user.type("Messages per second", "500", "Enter");
  await user.sees(/Done\. \d+ processed/);
  const sentAfterFix = [...(await request("replayed", NAME, canceled)), ...(await request("replayed", NAME, user.name))];
  assert.equal(sentAfterFix.length, 630);
  assert.equal(new Set([...sentBeforeFix, ...sentAfterFix]).size, sentBeforeFix.length + 630);
  const later = user.name;
  await user.sees("11 other messages are still open");
  await user.open(`/replays/${NAME}/${canceled}`);
  await user.sees("Nothing is left to do here", `${later} took over what was left`);
  await user.open(`/queues/${NAME}/${NAME}`);
  await user.press("Dismiss 11…");
  await user.press("Dismiss 11 messages");
  await user.sees("Dismissed 11 messages");
  await user.close();
  for (const group of [NAME, "checkout-analytics"]) await request("stop reader", group);
}

flow(
  failuresAppearWithoutReload,
  messagesCanBeSearchedAndRead,
  replayBeforeFixStopsAtFirstStep,
  otherReaderMustBeAllowed,
  rateCanBeChangedAndReplayPaused,
  secondBrowserShowsSameStateAfterFailover,
  restIsSentOnceAfterCancel,
);
