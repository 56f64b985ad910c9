// Runs without an operator and writes the statuses directly, because a test cannot wait for a week of retention or a
// million messages.

const assert = require("node:assert/strict");
const { BrowserUser, flow } = require("./browser");
const { busyQueue, condition, inHours, list, object, queue } = require("./objects");
const { get, httpStatus, kubectl, startDashboard, until } = require("./harness");

const LONGEST_TOPIC = "t".repeat(249);
let server, user;

const preview = (messages) => ({ token: `pv1-${"0".repeat(32)}`, takenAt: inHours(0), evaluationTime: inHours(0), summary: "all", messages, entries: messages });

async function createWithStatus(objects) {
  await kubectl("create -f -", objects);
  await kubectl("apply --server-side --force-conflicts --subresource=status -f -", objects);
}

function replayOfAMillion() {
  const step = (number, settled) => ({ number, size: 1000, sent: 1000, settled, returned: 0 });
  const targets = [{ topic: LONGEST_TOPIC, exists: true, authorized: true, messages: 1e6, liveConsumers: 3 }];
  return object("DLQReplay", "million", { dlqRef: { name: "payments" }, action: "Replay" }, {
    observedGeneration: 1,
    conditions: [condition("Succeeded", "Unknown", "Settling")],
    preview: { ...preview(1e6), targets },
    progress: { selected: 1e6, sent: 594_270, settled: 593_870, remaining: 405_730, uncertain: 0, expired: 0, returned: 0, skipped: 0, inDoubt: 0 },
    steps: Array.from({ length: 20 }, (_, i) => ({ ...step(580 + i, 1000), verdict: "Settled" })),
    step: step(600, 600),
  });
}

async function rejectsUnauthenticatedAndCrossSiteRequests() {
  server = await startDashboard(["dashboard", "--cluster-name", "staging"]);
  const { href, port, origin, search } = new URL(await server.loginUrl(0));
  user = await BrowserUser.visit(href);
  const [{ name, value }] = await user.page.context().cookies();
  const cookie = `${name}=${value}`;
  const action = "/replays/shop/none/rest";
  const cases = [
    [200, "/", { cookie }],
    [401, "/", {}],
    [401, "/events", {}],
    [401, "/", { cookie: `${name}=${"0".repeat(32)}` }],
    [401, `/enter${search}`, {}],
    [403, "/", { cookie, host: `other.example:${port}` }],
    [403, "/", { cookie, origin: "http://other.example" }],
    [403, "/", { cookie, "sec-fetch-site": "same-site", "sec-fetch-dest": "image" }],
    [200, "/", { cookie, "sec-fetch-site": "cross-site", "sec-fetch-dest": "document" }],
    [404, action, { cookie, origin }, "POST"],
    [403, action, { cookie }, "POST"],
    [403, action, { cookie, origin: "null" }, "POST"],
    [403, action, { cookie, origin: "http://127.0.0.1:1" }, "POST"],
    [400, "/queues/shop/orders/preview?ticked=on", { cookie, origin }, "POST"],
  ];
  for (const [expected, ...request] of cases) assert.equal(await httpStatus(port, ...request), expected, JSON.stringify(request));
}

async function blocksInlineScripts() {
  await user.page.evaluate(() => document.body.append(Object.assign(document.createElement("script"), { text: "window.ran = true" })));
  await until("the policy violation", () => user.errors.length);
  assert.match(user.errors.pop(), /script-src 'self'/);
  assert.equal(await user.page.evaluate(() => window.ran), undefined);
}

async function failingServiceIsFirstAmong4And200() {
  await user.sees("No queues yet");
  await user.audit("empty");
  await kubectl("create namespace shop");
  await createWithStatus(list([busyQueue("billing", 4, 0, 1), busyQueue("mail", 2, 0, 0.4), busyQueue("shipping", 3, 121, 1), busyQueue("orders", 515, 0, 100)]));
  const order = /orders shop 515 100% Failing for \d min.*shipping shop 124 1% 121 wait for you.*billing shop 4 1% Retrying by itself/;
  await user.sees("2 queues need attention", order);
  const trend = user.page.getByRole("img", { name: "up to 100%" }).locator("path");
  assert.match(await trend.getAttribute("d"), /^(M\d+ 20v-2)+(M\d+ 20v-20){3}$/);
  await user.audit("four");

  await createWithStatus(list(Array.from({ length: 196 }, (_, i) => busyQueue(`service-${i}`, i % 4, 0, 1))));
  await user.sees("2 queues need attention", "Page 1 of 4", order);
  await user.audit("two-hundred");
  for (const key of "jjjk") await user.page.keyboard.press(key);
  await user.page.locator(":focus").press("Enter");
  assert.equal(user.name, "shipping");
  await user.open("/");
  await kubectl("delete --raw /apis/redrive.dev/v1alpha1/namespaces/shop/sharegroupdlqs");
}

async function listsMostUrgentQueuesFirst() {
  const topicMissing = condition("Ready", "False", "TopicMissing", "topic dlq.payouts does not exist");
  const objects = list([
    queue("emails", 0, 0),
    queue("refunds", 4, 0, 50),
    queue("payments", 405_730, 0, 19),
    queue("orders", 1204, 1204, 0.7),
    queue("invoices", 36, 0, 158.5),
    queue("payouts", 0, 0, 0, topicMissing),
    replayOfAMillion(),
  ]);
  await createWithStatus(objects);
  await user.sees("3 queues need attention", /loyalty.*payouts.*invoices.*in 9 h.*orders.*payments.*Being replayed.*refunds.*emails shop 0 Nothing is open/);
  await user.sees("1 share group has no queue", /kubectl redrive create --all --like emails -n shop/);
  const manifests = await user.page.locator("#declare .manifests").textContent();
  assert.match(await kubectl("create --dry-run=server -o name -f -", manifests), /sharegroupdlq.redrive.dev\/loyalty/);
  await user.audit("queues");
}

async function pauseIsPendingUntilOperatorConfirms() {
  await user.press("payments");
  await user.sees("Replaying 1,000,000 messages", "Step 600 of 1,006", "In progress 400");
  await user.audit("million");
  await user.press("Pause");
  await user.sees("Waiting for the operator");
  await user.press("Cancel, leave");
  await user.sees("Cancellation was requested");
  assert.equal(await user.button("Resume").count(), 0);
  await user.open("/queues/shop/order");
  await user.sees("Not found", "Did you mean orders?");
}

async function queueQualifiesItsCountAndDeadline() {
  const returns = queue("returns", 9, 0, 2);
  Object.assign(returns.status.backlog, { unconfirmed: 2, lost: 3, provisional: true, sizeLimitedTopic: "dlq.returns" });
  await createWithStatus(returns);
  await user.open("/?find=returns");
  await user.sees("1 queue needs attention", "9 wait for you provisional 2 unconfirmed 3 lost", "in 6 days or sooner");
  await user.audit("queue-parts");
  await user.press("returns");
  await user.sees("9 open including 2 unconfirmed 3 lost This number is provisional", "in 6 days or sooner returns retention, dlq.returns retention.bytes");
}

async function previewOffersDismissalAndPartitioningFix() {
  const received = { messages: 3, replay: "shop/mail-1", offsets: [{ partition: 0, ranges: "4-6" }] };
  const settings = [{ field: "target.partitioning", values: ["Key"] }, { field: "target.keyHash", values: ["Crc32"] }];
  const readers = [{ field: "allowOtherReaders", values: ["cache-*"] }];
  const problems = [
    { type: "PartitionsDiffer", blocking: false, messages: 12, message: "unused", cause: "12 keys would move to another partition", remedies: [{ description: "keep keys together", settings }] },
    { type: "OtherReaders", blocking: true, messages: 30, message: "unused", cause: "cache-* (2 groups)", remedies: [{ description: "allow that", settings: readers }] },
  ];
  const status = { observedGeneration: 1, conditions: [condition("Succeeded", "Unknown", "AwaitingReplay")], preview: { ...preview(30), received, problems } };
  await createWithStatus(object("DLQReplay", "seen", { dlqRef: { name: "returns" }, target: { topic: "wider" } }, status));
  const specAfter = async (button) => {
    await user.open("/replays/shop/seen");
    await user.press(button);
    await user.sees("Preparing the preview");
    return (await get(`dlqreplay ${user.name} -n shop`)).spec;
  };
  await user.open("/replays/shop/seen");
  await user.sees("The group has received 3 messages", "shop/mail-1", "12 keys would move to another partition", "I accept that cache-* also receives");
  assert.ok(await user.button("Replay 30 messages").isEnabled());
  await user.audit("received");
  assert.deepEqual((await specAfter("Dismiss 3 messages instead")).selection.offsets, received.offsets);
  assert.match(user.page.url(), /do=dismiss/);
  assert.deepEqual((await specAfter("Keep keys together")).target, { topic: "wider", partitioning: "Key", keyHash: "Crc32" });
  await kubectl("delete sharegroupdlq returns -n shop");
}

async function paginatesThousandQueues() {
  const names = [`a${LONGEST_TOPIC}`.slice(0, 240), ...Array.from({ length: 993 }, (_, i) => `queue-${i}`)];
  await kubectl("create --validate=false -f -", list(names.map((name) => queue(name, 0, 0))));
  await user.open("/");
  await user.sees("Page 1 of 20");
  await user.audit("thousand");
  await user.press("Next");
  await user.sees("Page 2 of 20");
  await user.type("Find a queue", "SHOP/queue-992", "Enter");
  await user.sees("1 queue needs attention", "queue-992");
  await user.open("/replays/shop/million");
  await until("the replay page to report the missing operator", async () => (await user.text("main")).includes("The operator is not responding"));
  await user.close();
}

flow(
  rejectsUnauthenticatedAndCrossSiteRequests,
  blocksInlineScripts,
  failingServiceIsFirstAmong4And200,
  listsMostUrgentQueuesFirst,
  pauseIsPendingUntilOperatorConfirms,
  queueQualifiesItsCountAndDeadline,
  previewOffersDismissalAndPartitioningFix,
  paginatesThousandQueues,
);
