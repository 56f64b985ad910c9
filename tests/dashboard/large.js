// A cluster without an operator. The statuses are written here: no test can wait for a week of retention or a million messages.

const assert = require("node:assert/strict");
const { Person, flow } = require("./browser");
const { condition, inHours, list, object, queue } = require("./objects");
const { dashboard, kubectl, status, until } = require("./harness");

const LONGEST = "t".repeat(249);
let served, me;

function replayOfAMillion() {
  const step = (number, settled) => ({ number, size: 1000, sent: 1000, settled, returned: 0 });
  const targets = [{ topic: LONGEST, exists: true, authorized: true, messages: 1e6, liveConsumers: 3 }];
  return object("DLQReplay", "million", { dlqRef: { name: "payments" }, action: "Replay" }, {
    observedGeneration: 1,
    conditions: [condition("Succeeded", "Unknown", "Settling")],
    preview: { token: `pv1-${"0".repeat(32)}`, takenAt: inHours(0), evaluationTime: inHours(0), summary: "all", messages: 1e6, entries: 1e6, targets },
    progress: { selected: 1e6, sent: 594_270, settled: 593_870, remaining: 405_730, uncertain: 0, expired: 0, returned: 0, skipped: 0, inDoubt: 0 },
    steps: Array.from({ length: 20 }, (_, i) => ({ ...step(580 + i, 1000), verdict: "Settled" })),
    step: step(600, 600),
  });
}

async function onlyItsOwnPagesGetIn() {
  served = await dashboard(["dashboard", "--cluster-name", "staging"]);
  const { href, port, origin, search } = new URL(await served.invitation(0));
  me = await Person.at(href);
  const [{ name, value }] = await me.page.context().cookies();
  const cookie = `${name}=${value}`;
  const act = "/replays/shop/none/rest";
  const rows = [
    [200, "/", { cookie }],
    [401, "/", {}],
    [401, "/events", {}],
    [401, "/", { cookie: `${name}=${"0".repeat(32)}` }],
    [401, `/enter${search}`, {}],
    [403, "/", { cookie, host: `other.example:${port}` }],
    [403, "/", { cookie, origin: "http://other.example" }],
    [403, "/", { cookie, "sec-fetch-site": "same-site", "sec-fetch-dest": "image" }],
    [200, "/", { cookie, "sec-fetch-site": "cross-site", "sec-fetch-dest": "document" }],
    [404, act, { cookie, origin }, "POST"],
    [403, act, { cookie }, "POST"],
    [403, act, { cookie, origin: "null" }, "POST"],
    [403, act, { cookie, origin: "http://127.0.0.1:1" }, "POST"],
    [400, "/queues/shop/orders/preview?ticked=on", { cookie, origin }, "POST"],
  ];
  for (const [expected, ...request] of rows) assert.equal(await status(port, ...request), expected, JSON.stringify(request));
}

async function anInlineScriptDoesNotRun() {
  await me.page.evaluate(() => document.body.append(Object.assign(document.createElement("script"), { text: "window.ran = true" })));
  await until("the breach", () => me.complaints.length);
  assert.match(me.complaints.pop(), /script-src 'self'/);
  assert.equal(await me.page.evaluate(() => window.ran), undefined);
}

async function theWorstComeFirst() {
  await me.sees("No queues yet");
  await me.audit("empty");
  await kubectl("create namespace shop");
  const missing = condition("Ready", "False", "TopicMissing", "topic dlq.payouts does not exist");
  const all = list([
    queue("emails", 0, 0),
    queue("refunds", 4, 0, 50),
    queue("payments", 405_730, 0, 19),
    queue("orders", 1204, 1204, 0.7),
    queue("invoices", 36, 0, 158.5),
    queue("payouts", 0, 0, 0, missing),
    replayOfAMillion(),
  ]);
  await kubectl("create -f -", all);
  await kubectl("apply --server-side --force-conflicts --subresource=status -f -", all);
  await me.sees("3 queues need you", /payouts.*invoices.*in 9 h.*orders.*Being replayed payments.*refunds.*Quiet emails.*loyalty/);
  const trend = me.page.getByRole("img", { name: "up to 1,204" }).locator("polyline");
  assert.match(await trend.getAttribute("points"), /^0,23.0 .* 88,23.0 92,2.0 96,2.0 $/);
  await me.audit("queues");
}

async function aPauseIsNotClaimedBeforeTheOperatorHasSeenIt() {
  await me.press("payments");
  await me.sees("Replaying 1,000,000 messages", "Step 600 of 1,006", "With the consumers 400");
  await me.audit("million");
  await me.press("Pause");
  await me.sees("Waiting for the operator");
  await me.press("Cancel, leave");
  await me.sees("It is asked to cancel");
  assert.equal(await me.button("Resume").count(), 0);
  await me.open("/queues/shop/order");
  await me.sees("Not found", "Did you mean orders?");
}

async function aThousandQueuesComeInPages() {
  const names = [`a${LONGEST}`.slice(0, 240), ...Array.from({ length: 993 }, (_, i) => `queue-${i}`)];
  await kubectl("create --validate=false -f -", list(names.map((name) => queue(name, 0, 0))));
  await me.open("/");
  await me.sees("Page 1 of 20");
  await me.audit("thousand");
  await me.press("Next");
  await me.sees("Page 2 of 20");
  await me.type("Find a queue", "SHOP/queue-992", "Enter");
  await me.sees("1 queue needs you", "queue-992");
  await me.open("/replays/shop/million");
  await until("the replay's own word", async () => (await me.text("main")).includes("The operator does not answer"));
  await me.leave();
}

flow(onlyItsOwnPagesGetIn, anInlineScriptDoesNotRun, theWorstComeFirst, aPauseIsNotClaimedBeforeTheOperatorHasSeenIt, aThousandQueuesComeInPages);
