// The dashboard as the chart starts it: with sign-in by token, and behind a login proxy.

const assert = require("node:assert/strict");
const { Person, flow } = require("./browser");
const { ask, dashboard, get, grant, kubectl, loginProxy, produce, status, until } = require("./harness");

const NAME = "dashboard-shared";
const QUEUE = `/queues/${NAME}/${NAME}`;
const MARKUP = `"><script>alert(1)</script><img src=x onerror=alert(2)>`;
const LARGE = Buffer.from(Array.from({ length: 1_000_000 }, (_, i) => 33 + ((i * i) % 89)));
const tokens = {};
let port, words, served, me;

async function signIn(role) {
  await me.type("Kubernetes token", ` Bearer ${tokens[role]} `, "Enter");
  await me.sees(`as system:serviceaccount:${NAME}:${role}`);
}

async function itHasNoRightsOfItsOwn() {
  for (const role of ["viewer", "previewer", "replayer"]) {
    await kubectl(`create serviceaccount ${role} -n ${NAME}`);
    await grant(NAME, role, `--serviceaccount ${NAME}:${role}`);
    tokens[role] = (await kubectl(`create token ${role} -n ${NAME}`)).trim();
  }
  const pod = (await get(`deployment ${NAME}-redrive-dashboard -n ${NAME}`)).spec.template.spec;
  assert.equal(pod.automountServiceAccountToken, false);
  port = await ask("port");
  words = [...pod.containers[0].args.map((word) => word.replace("8080", port)), "--address=127.0.0.1"];
  served = await dashboard(words);
  // Its kubeconfig here is the administrator's, which must count for nothing.
  for (const headers of [{}, { authorization: "Bearer wrong" }, { authorization: "Basic YTpi" }]) {
    assert.equal(await status(port, QUEUE, headers), 401);
  }
  assert.equal(await status(port, QUEUE, { authorization: `Bearer ${tokens.viewer}`, host: "other.example" }), 403);
  assert.equal(await status(port, "/healthz", { host: "pod.example" }), 200);
}

async function aViewerSeesFiguresButNoMessages() {
  await ask("consume", { default: "REJECT" });
  await produce(NAME, [
    ["markup", MARKUP, { [MARKUP]: MARKUP }],
    [MARKUP, "=SUM(A1:A9)"],
    ["turned", "invoice\u202Egpj.exe"],
    ["large", LARGE],
    [null, Buffer.from([0, 255, 1])],
    ["", null],
  ]);
  me = await Person.at(`http://127.0.0.1:${port}${QUEUE}`);
  await me.type("Kubernetes token", "wrong", "Enter");
  await me.sees("does not accept your login");
  await me.audit("sign-in");
  await signIn("viewer");
  await me.sees("6 messages are open", `the verb preview on sharegroupdlqs/${NAME}`, "Connected staging");
  assert.equal(await status(port, `/operator?namespace=${NAME}`, { authorization: `Bearer ${tokens.viewer}` }), 204);
  assert.ok(await me.button("Preview replay").isDisabled());
  assert.equal(await me.page.evaluate(() => document.cookie), "");
  assert.equal(await status(port, `${QUEUE}/value?open=0@0`, { authorization: `Bearer ${tokens.viewer}` }), 403);
  await me.press("Sign out");
}

async function whatIsInAMessageStaysText() {
  await signIn("previewer");
  await me.sees("=SUM(A1:A9)", "0x00ff01", "(null)");
  await me.press("markup");
  await me.sees(`Headers ${MARKUP} ${MARKUP}`);
  assert.equal(await me.page.locator("main :is(script, img)").count(), 0);
  await me.audit("odd-messages");
  await me.press("turned");
  await me.sees("invoice\\u{202e}gpj.exe");
  assert.ok(!(await me.page.content()).includes("\u202E"));
  await me.press("large");
  await me.sees("The first 16,384 of 1,000,000 bytes");
  await me.audit("large-message");
  assert.ok(LARGE.equals(await me.download("Download")));
  await me.type("Find in key, headers or value", MARKUP, "Enter");
  await me.sees("all 2 that match");
}

async function aPreviewerCanNotStart() {
  await me.press("Clear");
  await me.press("Preview replay of all 6 open");
  await me.sees("the verb replay on sharegroupdlqs");
  assert.ok(await me.button("Replay 6 messages").isDisabled());
  await me.button("Replay 6 messages").evaluate((button) => button.form.requestSubmit());
  await until("the refusal", async () => (await me.text("#notice")).includes("You may not replay"));
}

async function aPageOutlivesARestart() {
  served.kill();
  assert.equal(await served.ended, 0);
  await me.sees(/Not live since \d\d:\d\d UTC/);
  served = await dashboard(words);
  await me.sees("Live staging");
}

async function aProxyBringsTheTokenOfAReplayer() {
  await ask("rules", { default: "ACCEPT" });
  await ask("kafka", "deleteRecords", { topic: NAME, partition: 0, before: 1 });
  const other = await Person.at(`http://redrive.localhost:${await loginProxy(port, tokens.replayer)}/`);
  await other.press(NAME);
  await other.press("Preview replay of all 6 open");
  await other.sees("Replay 5 messages");
  const preview = other.name;
  await other.press("Send differently");
  await other.type("To another topic", "nowhere", "Enter");
  await other.sees("Target missing", "the verb publish on targettopics/nowhere");
  await other.audit("blocked");
  for (const person of [me, other]) await person.open(`/replays/${NAME}/${preview}`);
  await other.tick("Leave 1 message in the queue");
  await other.type("Reason", MARKUP);
  await other.press("Replay 5 messages");
  for (const person of [me, other]) await person.sees("Done. None came back.", "Left out 1", `Reason ${MARKUP}`);
  assert.equal((await ask("replayed", NAME, preview)).length, 5);
  await other.open(`${QUEUE}?include-replayed=on&key=turned`);
  await other.press("Preview replay of all 1 that match");
  await other.sees("Send 1 message that had been dealt with already");
  await other.leave();
}

async function aRevokedTokenEndsThePage() {
  await kubectl(`delete serviceaccount previewer -n ${NAME}`);
  await me.sees("Not live since", "Log in again");
  await me.page.reload();
  await me.sees("Kubernetes token");
  await me.leave();
  await ask("stop reader", NAME);
}

flow(
  itHasNoRightsOfItsOwn,
  aViewerSeesFiguresButNoMessages,
  whatIsInAMessageStaysText,
  aPreviewerCanNotStart,
  aPageOutlivesARestart,
  aProxyBringsTheTokenOfAReplayer,
  aRevokedTokenEndsThePage,
);
