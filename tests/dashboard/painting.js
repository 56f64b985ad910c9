// The browser part of the first-paint benchmark in tests/bench.

const { BrowserUser, flow } = require("./browser");
const { list, queue } = require("./objects");
const { get, kubectl, request, startDashboard, until } = require("./harness");

const LOADS = 9;
const API = "/apis/redrive.dev/v1alpha1/namespaces";
let user;

const median = (times) => Math.round(times.sort((a, b) => a - b)[times.length >> 1]);

/** Loads a page and returns the milliseconds until its first paint and until it shows `text`. */
async function load(path, text) {
  await user.page.goto(new URL(path, user.page.url()).href, { waitUntil: "commit" });
  const times = await user.page.waitForFunction((text) => {
    const [paint] = performance.getEntriesByName("first-contentful-paint");
    return paint && document.body.textContent.includes(text) && { paint: paint.startTime, complete: performance.now() };
  }, text);
  return times.jsonValue();
}

/** Prints a table row. `objects` is the API path of the page's data, and `text` appears once the page is complete. */
async function measure(label, path, objects, text) {
  const loads = [];
  while (loads.length < LOADS) loads.push({ api: await request("time", `${API}/${objects}`), ...(await load(path, text)) });
  const [paint, api, complete] = ["paint", "api", "complete"].map((name) => median(loads.map((times) => times[name])));
  await request("print", `| ${label} | ${paint} ms | ${api} ms | ${paint - api} ms | ${complete} ms |`);
}

async function openDashboard() {
  user = await BrowserUser.visit(await (await startDashboard(["dashboard"])).loginUrl(0));
  await request("print", `\n| median of ${LOADS} loads | first paint | API response | difference | fully loaded |`);
}

async function measureLargeReplay() {
  const replay = "dlqreplay all -n bench-painting";
  const status = async () => (await get(replay)).status;
  const label = `a replay of ${(await status()).progress.selected}`;
  const paths = ["/replays/bench-painting/all", "bench-painting/dlqreplays/all"];
  await measure(`${label}, running`, ...paths, "Replaying");
  await kubectl(`patch ${replay} --type merge -p {"spec":{"messagesPerSecond":1000000}}`);
  await until("the replay to finish", async () => (await status()).completionTime);
  await measure(`${label}, finished`, ...paths, "Replayed");
}

async function measureLargeMessage() {
  const name = "bench-message";
  await measure("a message of 1 MB", `/queues/${name}/${name}?open=0@0`, `${name}/sharegroupdlqs/${name}`, "of 1,000,000 bytes");
}

async function measureThousandQueues() {
  const queues = list(Array.from({ length: 1000 }, (_, i) => queue(`queue-${i}`, i, i % 7, i % 100)));
  await kubectl("create namespace shop");
  await kubectl("create --validate=false -f -", queues);
  await kubectl("apply --validate=false --server-side --force-conflicts --subresource=status -f -", queues);
  await measure("1,000 queues", "/?namespace=shop", "shop/sharegroupdlqs", "Page 1 of 20");
  await user.close();
}

flow(openDashboard, measureLargeReplay, measureLargeMessage, measureThousandQueues);
