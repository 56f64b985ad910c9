// From the first failure to a replay that ends well, on one's own machine.

const assert = require("node:assert/strict");
const { Person, flow } = require("./browser");
const { ask, base64, dashboard, get, grant, paste, produce, until } = require("./harness");

const NAME = "checkout";
const sent = [];
let served, me;

function orders(from, count, method) {
  const value = (n) => JSON.stringify({ order: n, total: { amount: 990 + ((n * 731) % 9000), currency: "EUR" }, payment: { method, iban: null } });
  return Array.from({ length: count }, (_, i) => [`order-${from + i}`, value(from + i), { "content-type": "application/json", method }]);
}

const replay = () => get(`dlqreplay ${me.name} -n ${NAME}`);

async function failuresShowUpWithoutAReload() {
  await grant(NAME, "admin", "--user on-call");
  await ask("consume", { default: "REJECT", rules: [{ then: "RELEASE", header: ["method", base64("voucher")] }] });
  served = await dashboard(["dashboard", "-n", NAME, "--as", "on-call", "--cluster-name", "staging"]);
  me = await Person.at(await served.invitation(0));
  await me.sees("Nothing needs you", "Live");
  await produce(NAME, orders(1000, 6, "voucher"));
  await me.sees("1 queue needs you", "6 +6");
  await produce(NAME, orders(2000, 630, "sepa"));
  await me.sees("636 +636");
  await me.press(NAME);
  await me.sees("636 messages are open", /Rejected by the consumer.* 630 Given up at the delivery limit.* 6 /);
}

async function messagesAreFoundAndRead() {
  await me.press("Older");
  await me.sees("Newest", "order-2604");
  await me.type("Failed since", "lately", "Enter");
  await me.sees("write how long ago");
  await me.type("Failed since", "2020-01-01 08:00");
  await me.type("Find in key, headers or value", "VOUCHER", "Enter");
  await me.sees("all 6 that match", "--since=2020-01-01T08:00:00Z");
  assert.match(await paste(await me.command("messages")), /order-1005/);
  await me.press("Clear");
  await me.press("order-2628");
  await me.sees('"iban": null', "method sepa", "all 636 open", "Live");
  await me.audit("queue");
  assert.match(await paste(await me.command("message")), /"order": 2628/);
  await me.press("Hex");
  await me.sees("7b 22 6f 72");
  await me.page.reload();
  await me.sees("7b 22 6f 72", "order-2629");
  await me.page.keyboard.press("Escape");
  await until("focus on its row", async () => (await me.text(":focus")) === "order-2628");
}

async function aReplayBeforeTheFixStopsAtItsFirstStep() {
  await me.press("Rejected by the consumer");
  await me.press("Preview replay of this group of 630");
  await me.sees(`Replay 630 messages to ${NAME}?`, "order-2000");
  await me.type("Reason", "Restarted the consumers", "Enter");
  await produce(NAME, orders(3000, 5, "sepa"));
  await me.sees("5 new since the preview");
  assert.equal((await replay()).spec.action, "Preview", "Enter in a field starts nothing");
  await me.press("Replay 630 messages");
  await me.sees("Mend the consumer first", "Preview the 630 left", "Restarted the consumers", "order-2000 came back");
  await me.audit("stopped");
  sent.push(...(await ask("replayed", NAME, me.name)));
  assert.ok(sent.length > 0 && sent.length <= 10);
}

async function anotherReaderTakesADecision() {
  await ask("rules", { default: "ACCEPT" });
  await ask("other reader", "checkout-analytics");
  await me.press("Preview the 630 left");
  await until("the other reader", async () => {
    await me.sees(`Replay 630 messages to ${NAME}?`);
    if ((await me.text()).includes("Other readers")) return true;
    await Promise.all([me.page.waitForEvent("load"), me.press("Look again")]);
  });
  await me.press("Send differently");
  await me.type("Messages a second", "0", "Enter");
  await me.sees(/--pace.*not in 1/);
  await me.type("Messages a second", "1", "Enter");
  await me.sees("1 a second at most");
  await me.audit("preview");
  await me.press("Replay 630 messages");
  assert.equal(await me.page.locator(":focus").getAttribute("value"), "checkout-analytics");
  await me.tick("checkout-analytics may get these messages too");
  await me.type("Reason", "SEPA orders are accepted again since 1.4.2");
  await me.press("Replay 630 messages");
  await me.sees(`Replaying 630 messages to ${NAME}`, /Step \d of 6/);
}

async function itIsSteered() {
  await me.press("Faster: 2 a second");
  await me.press("Faster: 4 a second");
  await me.sees(/Step [4-6] of 6/);
  await me.press("Slower: 2 a second");
  await me.sees("Pace 2 a second", /Step \d of 6/, / [1-9]\d+ done/);
  await me.audit("running");
  await me.press("Pause");
  await me.sees("Paused.", "With the consumers 0");
  assert.equal(await me.text(":focus"), "Resume");
}

async function aSecondBrowserAndANewLeaderShowTheSame() {
  const [figures, { owner }] = [await me.text("#figures"), (await replay()).status];
  await ask("stop operator");
  await ask("start operator");
  await until("a new owner", async () => (await replay()).status.owner.identity !== owner.identity);
  const other = await Person.at(await served.invitation(1));
  await other.sees("A replay is held up");
  await other.press(NAME);
  await me.page.reload();
  for (const person of [me, other]) await person.sees("Paused.", figures);
  await other.press("Resume");
  await me.sees(/Step \d of/);
  await other.leave();
}

async function afterACancelTheRestIsSentOnce() {
  await me.press("Cancel, leave");
  await me.sees("Cancelled.");
  await until("no doubt", async () => (await replay()).status.progress.inDoubt === 0);
  const cancelled = me.name;
  await me.press(/Preview the \d+ left/);
  await me.press(/Replay \d+ messages/);
  await me.sees("Replaying");
  await me.press("Another pace");
  await me.type("Messages a second", "500", "Enter");
  await me.sees("Done. None came back.");
  const good = [...(await ask("replayed", NAME, cancelled)), ...(await ask("replayed", NAME, me.name))];
  assert.equal(good.length, 630);
  assert.equal(new Set([...sent, ...good]).size, sent.length + 630);
  await me.open(`/queues/${NAME}/${NAME}`);
  await me.press("Dismiss all 11 open");
  await me.press("Dismiss 11 messages");
  await me.sees("Dismissed 11 messages");
  await me.open(`/replays/${NAME}/${cancelled}`);
  await me.sees("Nothing is open now");
  await me.leave();
  for (const group of [NAME, "checkout-analytics"]) await ask("stop reader", group);
}

flow(
  failuresShowUpWithoutAReload,
  messagesAreFoundAndRead,
  aReplayBeforeTheFixStopsAtItsFirstStep,
  anotherReaderTakesADecision,
  itIsSteered,
  aSecondBrowserAndANewLeaderShowTheSame,
  afterACancelTheRestIsSentOnce,
);
