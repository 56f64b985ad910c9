// Runs the dashboard with the chart's arguments, first with token sign-in and then behind a login proxy.

const assert = require("node:assert/strict");
const { BrowserUser, flow } = require("./browser");
const { get, grant, httpStatus, kubectl, produce, request, startDashboard, startLoginProxy, until } = require("./harness");

const NAME = "dashboard-shared";
const QUEUE = `/queues/${NAME}/${NAME}`;
const MARKUP = `"><script>alert(1)</script><img src=x onerror=alert(2)>`;
const LARGE = Buffer.from(Array.from({ length: 1_000_000 }, (_, i) => 33 + ((i * i) % 89)));
const tokens = {};
let port, args, server, user;

async function signIn(role) {
  await user.type("Kubernetes token", ` Bearer ${tokens[role]} `, "Enter");
  await user.sees(`as system:serviceaccount:${NAME}:${role}`);
}

/** Fetches the queue's causes without leaving the current page. */
async function fetchCauses({ page }) {
  const fetchText = (url) => fetch(url).then(async (response) => [response.status, await response.text()]);
  const [status, html] = await page.evaluate(fetchText, `${QUEUE}/findings`);
  assert.equal(status, 200, html);
  return html;
}

async function hasNoPermissionsOfItsOwn() {
  for (const role of ["viewer", "previewer", "replayer"]) {
    await kubectl(`create serviceaccount ${role} -n ${NAME}`);
    await grant(NAME, role, `--serviceaccount ${NAME}:${role}`);
    tokens[role] = (await kubectl(`create token ${role} -n ${NAME}`)).trim();
  }
  const pod = (await get(`deployment ${NAME}-redrive-dashboard -n ${NAME}`)).spec.template.spec;
  assert.equal(pod.automountServiceAccountToken, false);
  port = await request("port");
  args = [...pod.containers[0].args.map((arg) => arg.replace("8080", port)), "--address=127.0.0.1"];
  server = await startDashboard(args);
  // The dashboard has the administrator's kubeconfig here, but must never use those credentials.
  for (const headers of [{}, { authorization: "Bearer wrong" }, { authorization: "Basic YTpi" }]) {
    assert.equal(await httpStatus(port, QUEUE, headers), 401);
  }
  assert.equal(await httpStatus(port, QUEUE, { authorization: `Bearer ${tokens.viewer}`, host: "other.example" }), 403);
  assert.equal(await httpStatus(port, "/healthz", { host: "pod.example" }), 200);
}

async function viewerSeesCountsButNoMessages() {
  await request("consume", { default: "REJECT" });
  await produce(NAME, [
    ["markup", MARKUP, { [MARKUP]: MARKUP }],
    [MARKUP, "=SUM(A1:A9)"],
    ["bidi", "invoice\u202Egpj.exe"],
    ["large", LARGE],
    [null, Buffer.from([0, 255, 1])],
    ["", null],
  ]);
  user = await BrowserUser.visit(`http://127.0.0.1:${port}${QUEUE}`);
  await user.type("Kubernetes token", "wrong", "Enter");
  await user.sees("rejected your credentials");
  await user.audit("sign-in");
  await signIn("viewer");
  await user.sees(`${NAME} 6 open`, `the verb preview on sharegroupdlqs/${NAME}`, "Connected staging");
  assert.equal(await httpStatus(port, `/operator?namespace=${NAME}`, { authorization: `Bearer ${tokens.viewer}` }), 204);
  assert.ok(await user.button("Replay…").isDisabled());
  assert.equal(await user.page.evaluate(() => document.cookie), "");
  assert.equal(await httpStatus(port, `${QUEUE}/value?open=0@0`, { authorization: `Bearer ${tokens.viewer}` }), 403);
  await user.press("Sign out");
}

async function messageContentsAreEscaped() {
  await signIn("previewer");
  await user.sees("=SUM(A1:A9)", "0x00ff01", "(null)");
  await user.press("markup");
  await user.sees(`Headers ${MARKUP} ${MARKUP}`);
  assert.equal(await user.page.locator("main :is(script, img)").count(), 0);
  await user.audit("odd-messages");
  await user.press("bidi");
  await user.sees("invoice\\u{202e}gpj.exe");
  assert.ok(!(await user.page.content()).includes("\u202E"));
  await user.press("large");
  await user.sees("The first 16,384 of 1,000,000 bytes");
  await user.audit("large-message");
  assert.ok(LARGE.equals(await user.download("Download")));
  await user.type("Filter", MARKUP, "Enter");
  await user.sees("2 of 6");
}

async function previewerCannotStartReplay() {
  await user.press("Remove the filter");
  await user.press("Replay 6…");
  await user.sees("the verb replay on sharegroupdlqs");
  assert.ok(await user.button("Replay 6 messages").isDisabled());
  await user.button("Replay 6 messages").evaluate((button) => button.form.requestSubmit());
  await until("the denial", async () => (await user.text("#notice")).includes("not allowed to replay"));
}

async function pageReconnectsAfterRestart() {
  server.kill();
  assert.equal(await server.exited, 0);
  await user.sees(/Not live since \d\d:\d\d UTC/);
  server = await startDashboard(args);
  await user.sees("Live staging");
}

async function replayerSignsInThroughProxy() {
  await request("rules", { default: "ACCEPT" });
  await request("kafka", "deleteRecords", { topic: NAME, partition: 0, before: 1 });
  const other = await BrowserUser.visit(`http://redrive.localhost:${await startLoginProxy(port, tokens.replayer)}/`);
  await other.press(NAME);
  await other.press("Replay 6…");
  await other.sees("Replay 5 messages");
  const preview = other.name;
  await other.press("Replay settings");
  await other.type("Target topic", "nowhere", "Enter");
  await other.sees("Target missing", "the verb publish on targettopics/nowhere");
  await other.audit("blocked");
  for (const viewer of [user, other]) await viewer.open(`/replays/${NAME}/${preview}`);
  await other.check("Leave 1 message in the queue");
  await other.type("Reason", MARKUP);
  assert.match(await fetchCauses(other), /of cause 1/);
  await other.press("Replay 5 messages");
  await other.sees(/Done\. \d+ processed/);
  assert.doesNotMatch(await fetchCauses(other), /of cause 1/, "the causes are from before the replay");
  for (const viewer of [user, other]) await viewer.sees(/Done\. \d+ processed/, "Skipped 1", `Reason ${MARKUP}`);
  assert.equal((await request("replayed", NAME, preview)).length, 5);
  await other.open(`${QUEUE}?include-replayed=on&key=bidi`);
  await other.press("Replay 1…");
  await other.sees("Send 1 message already replayed or dismissed");
  await other.close();
}

async function revokedTokenSignsUserOut() {
  await kubectl(`delete serviceaccount previewer -n ${NAME}`);
  await user.sees("Not live since", "Log in again");
  await user.page.reload();
  await user.sees("Kubernetes token");
  await user.close();
  await request("stop reader", NAME);
}

flow(
  hasNoPermissionsOfItsOwn,
  viewerSeesCountsButNoMessages,
  messageContentsAreEscaped,
  previewerCannotStartReplay,
  pageReconnectsAfterRestart,
  replayerSignsInThroughProxy,
  revokedTokenSignsUserOut,
);
