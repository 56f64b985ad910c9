// The browser's side of tests/bench/painting.rs.

const { Person, flow } = require("./browser");
const { list, queue } = require("./objects");
const { ask, dashboard, get, kubectl, until } = require("./harness");

const LOADS = 9;
const API = "/apis/redrive.dev/v1alpha1/namespaces";
let me;

const median = (times) => Math.round(times.sort((a, b) => a - b)[times.length >> 1]);

/** Milliseconds from the start of the navigation. */
async function load(path, text) {
  await me.page.goto(new URL(path, me.page.url()).href, { waitUntil: "commit" });
  const times = await me.page.waitForFunction((text) => {
    const [paint] = performance.getEntriesByName("first-contentful-paint");
    return paint && document.body.textContent.includes(text) && { paint: paint.startTime, whole: performance.now() };
  }, text);
  return times.jsonValue();
}

/** `objects`: what the page is made of, at the API server. `text`: what it shows once it is whole. */
async function measure(what, path, objects, text) {
  const loads = [];
  while (loads.length < LOADS) loads.push({ api: await ask("time", `${API}/${objects}`), ...(await load(path, text)) });
  const [paint, api, whole] = ["paint", "api", "whole"].map((name) => median(loads.map((times) => times[name])));
  await ask("print", `| ${what} | ${paint} ms | ${api} ms | ${paint - api} ms | ${whole} ms |`);
}

async function begin() {
  me = await Person.at(await (await dashboard(["dashboard"])).invitation(0));
  await ask("print", `\n| median of ${LOADS} loads | first paint | API server's answer | beyond that | all shown |`);
}

async function aLargeReplay() {
  const replay = "dlqreplay all -n bench-painting";
  const status = async () => (await get(replay)).status;
  const what = `a replay of ${(await status()).progress.selected}`;
  const where = ["/replays/bench-painting/all", "bench-painting/dlqreplays/all"];
  await measure(`${what}, while it sends`, ...where, "Replaying");
  await kubectl(`patch ${replay} --type merge -p {"spec":{"messagesPerSecond":1000000}}`);
  await until("its end", async () => (await status()).completionTime);
  await measure(`${what}, ended`, ...where, "Replayed");
}

async function aLargeMessage() {
  const name = "bench-message";
  await measure("a message of 1 MB", `/queues/${name}/${name}?open=0@0`, `${name}/sharegroupdlqs/${name}`, "of 1,000,000 bytes");
}

async function aThousandQueues() {
  const all = list(Array.from({ length: 1000 }, (_, i) => queue(`queue-${i}`, i, i % 7, i % 100)));
  await kubectl("create namespace shop");
  await kubectl("create --validate=false -f -", all);
  await kubectl("apply --validate=false --server-side --force-conflicts --subresource=status -f -", all);
  await measure("1,000 queues", "/?namespace=shop", "shop/sharegroupdlqs", "Page 1 of 20");
  await me.leave();
}

flow(begin, aLargeReplay, aLargeMessage, aThousandQueues);
