// One user edits masked messages, and another declines one edit and approves the next.

const assert = require("node:assert/strict");
const { BrowserUser, flow } = require("./browser");
const { grant, kubectl, produce, request, startDashboard, until } = require("./harness");

const NAME = "dashboard-approval";
const QUEUE = `/queues/${NAME}/${NAME}`;
const CARD = "4111222233334444";
let declined, replay;

async function signIn(role) {
  await grant(NAME, role, `--user ${role}`);
  return BrowserUser.visit(await (await startDashboard(["dashboard", "-n", NAME, "--as", role])).loginUrl(0));
}

async function requestEdit(user, rule) {
  await user.open(QUEUE);
  await user.sees("Replay 3…");
  await user.press("Edit…");
  await user.type("Edit rule", rule);
  await user.press("Preview the edit");
  await user.sees("Changed 3", "This queue requires an approval");
  await user.press(`Replay 3 messages to ${NAME}, 3 edited`);
  await user.sees("Waiting for approval.", "another user must approve it");
  return new URL(user.page.url()).pathname;
}

async function editorCannotSendAlone() {
  const spec = { payload: { mask: [{ field: "pan", keepLast: 4 }] }, approval: { required: "Edits" } };
  await kubectl(`patch sharegroupdlq ${NAME} -n ${NAME} --type merge -p ${JSON.stringify({ spec })}`);
  await request("consume", { default: "REJECT" });
  const user = await signIn("editor");
  await produce(
    NAME,
    ["chf", "chf", "eur"].map((currency, n) => [`order-${n}`, JSON.stringify({ currency, pan: CARD })]),
  );
  await until("all dead letters", async () => {
    await user.open(QUEUE);
    await user.page.locator("#open-count[data-filled-by]").waitFor();
    return (await user.text()).includes("Replay 3…");
  });
  await request("rules", { default: "ACCEPT" });

  await user.open(`${QUEUE}?open=0@0`);
  await user.sees("****4444", "The queue masks some values");
  assert.ok(!(await user.page.content()).includes(CARD));
  const download = await user.page.request.get(new URL(`${QUEUE}/value?open=0@0`, user.page.url()).href);
  assert.equal(download.status(), 403);

  declined = await requestEdit(user, '.currency = "USD"');
  replay = await requestEdit(user, ".currency |= ascii_upcase");
  await user.close();
}

async function approverSeesTheWholeDiff() {
  await grant(NAME, "unmasker", "--user approver");
  const user = await signIn("approver");
  await user.open(`${QUEUE}?open=0@0`);
  await user.press("The queue masks some values");
  await user.type("Reason to record", "PAY-17");
  await user.press("Unmask");
  await user.sees(CARD, "Unmasked. This is recorded");
  await user.audit("unmasked");

  await user.open(declined);
  await user.type("Reason to decline", "<b>Not dollars</b>");
  await user.press("Decline");
  await user.sees("This request was declined", "Declined by approver: <b>Not dollars</b>");

  await user.open(replay);
  await user.sees("Started by editor", "2 messages: 0@0-1", '.currency: "CHF"', "1 message: 0@2", '.currency: "EUR"');
  await user.audit("approval");
  await user.press("Approve");
  await user.sees("Processed 3", "Approved by approver");
  await user.open("/activity");
  const answers = ["Approved by approver", "Declined by approver: <b>Not dollars</b>"];
  await user.sees(...answers);
  await kubectl(`delete dlqreplays --all -n ${NAME}`);
  await user.open("/activity");
  await user.sees(...answers, '.currency = "…"');
  await user.close();
}

flow(editorCannotSendAlone, approverSeesTheWholeDiff);
