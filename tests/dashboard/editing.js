// Fixes messages by a rule, and a truncated one by replacing its value.

const assert = require("node:assert/strict");
const { BrowserUser, flow } = require("./browser");
const { grant, produce, request, startDashboard, until } = require("./harness");

const NAME = "dashboard-editing";
const QUEUE = `/queues/${NAME}/${NAME}`;
const TRUNCATED = '\n{"note":"</textarea>","currency":"ch';
let user;

async function ruleIsPreviewedWithItsChanges() {
  await request("consume", { default: "REJECT" });
  await grant(NAME, "editor", `--user ${NAME}`);
  user = await BrowserUser.visit(await (await startDashboard(["dashboard", "-n", NAME, "--as", NAME])).loginUrl(0));
  const orders = ["chf", "chf", "chf", "chf", "EUR"].map((currency, n) => [`order-${n}`, JSON.stringify({ currency })]);
  await produce(NAME, [...orders, ["order-5", TRUNCATED]]);
  await until("all dead letters", async () => {
    await user.open(QUEUE);
    await user.page.locator("#open-count[data-filled-by]").waitFor();
    return (await user.text()).includes("Replay 6…");
  });
  await request("rules", { default: "ACCEPT" });
  await user.press("Edit…");
  await user.type("Edit rule", ".currency |= ascii_upcase");
  await user.press("Replay 6 messages");
  await user.sees("this edit has not been previewed");
  await user.press("Preview the edit");
  await user.sees("Changed 4", "Unchanged 1", "Cannot be edited 1", '.currency: "chf"', '.currency: "CHF"', "3 of 4");
  await user.audit("edit-rule");
  await user.press("Show more");
  await user.sees("4 of 4");
}

async function malformedValueIsReplaced() {
  const preview = user.page.url();
  await user.press("Replace value…");
  const value = user.page.getByLabel("Value");
  assert.equal(await value.inputValue(), TRUNCATED);
  await value.fill(`${TRUNCATED}f`);
  await user.press("Preview the edit…");
  await user.sees("The new value is not valid");
  await user.page.reload();
  await user.sees("the edit that you began");
  assert.equal(await value.inputValue(), `${TRUNCATED}f`);
  await user.audit("edit-value");
  await value.fill(`${TRUNCATED}f"}`);
  await user.press("Preview the edit…");
  await user.sees("The whole value is replaced", 'chf"}');

  await user.open(preview);
  await user.check("Leave 1 message in the queue");
  await user.press(`Replay 5 messages to ${NAME}, 4 edited`);
  await user.sees("Processed 5");
  await user.open("/activity");
  await user.sees("Edited replay of 6 messages");
  await user.close();
}

flow(ruleIsPreviewedWithItsChanges, malformedValueIsReplaced);
