// Keeps a page current. All HTML comes from the server; this only decides when to ask for it.
//
// <main> is made of Kubernetes objects, and is asked for again whenever the stream of events says that one changed.
// A [data-part] takes a question to the operator. It is asked for only when its address or its data-version changes.

const main = document.querySelector("main");
const live = document.querySelector("#live");
const notice = document.querySelector("#notice");
const operator = document.querySelector("#operator");

const RETRY_MS = 5000;
const LATE_MS = 10000;
// A part that took one second rests for ten, so that an open page never keeps the operator busy.
const REST = 10;
// The server says something every 15 s.
const SILENCE_MS = 40000;
const OPERATOR_MS = 30000;

Object.assign(Idiomorph.defaults.callbacks, {
  // What a person has opened, ticked or typed is theirs.
  beforeAttributeUpdated: (name, element) =>
    !["open", "checked", "selected"].includes(name) && !(name === "value" && element.matches("[type=text], [type=search]")),
  beforeNodeMorphed(old, fresh) {
    // A tick is about one thing, and must not pass to the next.
    if (old.type === "checkbox" && (old.name !== fresh.name || old.value !== fresh.value)) old.checked = false;
    if (!old.dataset?.part || old.id !== fresh.id) return true;
    Object.assign(old.dataset, fresh.dataset);
    return false;
  },
});

/** Fetches into an element, and tells whether that went well. */
async function fill(target, address, select) {
  const asked = htmx.ajax("GET", address, { source: target, target, select, swap: "morph:innerHTML" });
  return asked.then(() => !target.refused, () => false);
}

async function load(part) {
  const { part: address, version } = part.dataset;
  const moved = part.shown?.address !== address;
  const due = moved || ((part.shown.version !== version || !part.shown.well) && Date.now() > part.shown.restsUntil);
  const inUse = part.matches("[data-holds-still]:has(tr:hover, :checked)");
  if (part.loading || !due || inUse) return;
  const began = Date.now();
  part.loading = true;
  part.ariaBusy = moved;
  const well = await fill(part, address);
  part.shown = { address, version, well, restsUntil: Date.now() + (well ? REST * (Date.now() - began) : RETRY_MS) };
  part.loading = part.ariaBusy = false;
  loadParts();
}

function loadParts() {
  if (!document.hidden) main.querySelectorAll("[data-part]").forEach(load);
  const opened = main.querySelector("#message")?.dataset.message;
  for (const row of main.querySelectorAll("tr[data-message]")) row.ariaCurrent = row.dataset.message === opened || null;
}

let stream, silence, waiting;
let refreshed = Promise.resolve();
let lastLive = new Date();
let isConnected = true;

function tell(connected) {
  isConnected = connected;
  if (connected) lastLive = new Date();
  showLiveness();
}

function showLiveness() {
  const ofOperator = operator.textContent ? "Not live" : operator.answers ? "Live" : "Connected";
  const lost = main.gone ? "Deleted" : `Not live since ${lastLive.toISOString().slice(11, 16)} UTC`;
  const text = isConnected ? ofOperator : lost;
  if (live.textContent !== text) live.textContent = text;
  live.className = isConnected && !operator.textContent ? "" : "needs";
}

/** A broken connection has no status here. The page's own request tells of it. */
function hearOperator() {
  const read = async (answer) => (answer.headers.has("redrive-version") ? { status: answer.status, why: await answer.text() } : {});
  return fetch(operator.dataset.address, { headers: { "hx-request": "true" } }).then(read).catch(() => ({}));
}

/** Objects keep their last figures while no operator runs, so the stream alone does not make a page live. */
async function askOperator() {
  if (document.hidden || !main.dataset.events || Date.now() < operator.restsUntil) return;
  operator.restsUntil = Infinity;
  const { status, why } = await hearOperator();
  const warning = status === 503 ? `These figures may be old. ${why}` : "";
  if (operator.textContent !== warning) operator.textContent = warning;
  operator.answers = status === 200;
  operator.restsUntil = Date.now() + (status < 500 ? OPERATOR_MS : RETRY_MS);
  showLiveness();
}

/** One at a time, and at most one waits. */
function refresh() {
  if (waiting) return refreshed;
  waiting = true;
  return (refreshed = refreshed.then(async () => {
    waiting = false;
    const late = setTimeout(tell, LATE_MS, false);
    const well = await fill(main, location.pathname + location.search, "main > *");
    clearTimeout(late);
    if (well && notice.about === main) notice.replaceChildren();
    tell(well && stream?.readyState !== EventSource.CLOSED);
    loadParts();
  }));
}

/** A hidden tab gives up its stream: a browser has only six connections to a host. */
function listen() {
  stream?.close();
  clearTimeout(silence);
  if (document.hidden || !main.dataset.events) return;
  stream = new EventSource(main.dataset.events);
  stream.onerror = broken;
  stream.onopen = () => live.textContent || tell(true);
  stream.onmessage = () => {
    clearTimeout(silence);
    silence = setTimeout(broken, SILENCE_MS);
    refresh();
  };
  silence = setTimeout(broken, SILENCE_MS);
}

function broken() {
  stream.close();
  clearTimeout(silence);
  silence = setTimeout(listen, RETRY_MS);
  tell(false);
  // The page itself can say why.
  refresh();
}

function say(about, text) {
  notice.about = about;
  if (notice.textContent !== text) notice.textContent = text;
}

document.addEventListener("htmx:beforeSwap", ({ detail }) => {
  const { xhr, requestConfig: { elt: asker } } = detail;
  // A login proxy may answer with a page of its own.
  const ours = xhr.getResponseHeader("redrive-version");
  asker.refused = xhr.status >= 400 || !ours;
  asker.gone = ours && xhr.status === 404;
  // Its last figures stay, as they may be all that is left of it.
  if (main.gone) main.querySelectorAll("[hx-post] button:not([data-part] *)").forEach((button) => (button.disabled = true));
  // Somebody ticked a row while this was on its way.
  if (asker.matches("[data-holds-still]:has(:checked)")) {
    asker.refused = true;
    detail.shouldSwap = false;
    return;
  }
  if (!asker.refused) return;
  detail.shouldSwap = detail.isError = false;
  const why = ours ? xhr.responseText : `A proxy answered in place of the dashboard (${xhr.status}). Reload the page.`;
  if (asker.dataset.part) {
    asker.replaceChildren(Object.assign(document.createElement("p"), { className: "failure", textContent: why }));
  } else if (asker !== main || !main.querySelector("#refusal")) {
    say(asker, why);
  }
});

for (const event of ["htmx:sendError", "htmx:timeout"]) {
  document.addEventListener(event, ({ target }) => {
    const doubt = target.matches("form") ? " Your last action may not have arrived." : "";
    if (doubt || !notice.textContent) say(doubt ? target : main, `The dashboard does not answer.${doubt}`);
  });
}

// Opening and closing a message keeps the list, its ticks and the place in it.
document.addEventListener("click", async (event) => {
  const link = event.target.closest("a[data-focus]");
  if (!link || event.ctrlKey || event.metaKey || event.shiftKey) return;
  event.preventDefault();
  history.pushState(null, "", link.href);
  await refresh();
  document.getElementById(link.dataset.focus)?.focus();
});

document.addEventListener("keydown", ({ key }) => key === "Escape" && document.querySelector("#close")?.click());
document.addEventListener("change", ({ target: { form } }) => {
  form?.querySelectorAll(".count").forEach((count) => (count.textContent = form.querySelectorAll(":checked").length));
});
// The second half of a double click on Pause would land on Resume.
document.addEventListener("click", (event) => event.detail > 1 && event.target.closest(".head button") && event.preventDefault());
document.addEventListener("submit", () => notice.replaceChildren());
document.addEventListener("acted", async () => {
  await refresh();
  // The button that was pressed may be gone. What comes next is at the top.
  if (document.activeElement !== document.body) return;
  main.focus();
  scrollTo(0, 0);
});
document.addEventListener("visibilitychange", listen);
addEventListener("popstate", refresh);
document.addEventListener("DOMContentLoaded", () => {
  listen();
  loadParts();
  setInterval(loadParts, 1000);
  setInterval(askOperator, 1000);
});
