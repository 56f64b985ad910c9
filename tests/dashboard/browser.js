// Drives a browser using only the keyboard. Set SHOTS to a directory to save a screenshot of every audited screen.

const assert = require("node:assert/strict");
const fs = require("node:fs");
const axe = require("axe-core");
const { chromium } = require("playwright-core");
const { TIMEOUT_MS, request, tool, until } = require("./harness");

const CHROMIUM_FLAGS = ["--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync"];
const DOCUMENT_POSITION_FOLLOWING = 4;
const WIDE = { width: 1360, height: 850 };
const NARROW = { width: 360, height: 800 };

let browser;
/** The user who acted last. Their screen is printed if a scenario fails. */
let activeUser;

class BrowserUser {
  /** Script errors, Content-Security-Policy violations, dialogs and audit findings. */
  errors = [];

  static async visit(url) {
    const user = new BrowserUser();
    const page = (user.page = await browser.newPage({ viewport: WIDE, reducedMotion: "reduce" }));
    page.setDefaultTimeout(TIMEOUT_MS);
    page.on("pageerror", (error) => user.errors.push(error.stack));
    page.on("dialog", (dialog) => user.errors.push(dialog.message()));
    page.on("console", (line) => /Content.Security.Policy/.test(line.text()) && user.errors.push(line.text()));
    await page.goto(url);
    return user;
  }

  /** The name of the queue or replay on the current page. */
  get name() {
    return new URL(this.page.url()).pathname.split("/").pop();
  }

  async open(path) {
    await this.page.goto(new URL(path, this.page.url()).href);
  }

  async text(selector = "body") {
    activeUser = this;
    return (await this.page.locator(selector).first().innerText()).replace(/\s+/g, " ");
  }

  async sees(...texts) {
    const has = (body, text) => (text instanceof RegExp ? text.test(body) : body.includes(text));
    for (const text of texts) await until(`"${text}"`, async () => has(await this.text(), text));
  }

  button(name) {
    // "Replay 6…" must not match "Replay 6… of cause 1", which can load first.
    return this.page.getByRole("button", { name, exact: String(name).endsWith("…") });
  }

  /** Returns the focused element. Unlike the keyboard's `press`, its own waits for a navigation that the key starts. */
  async tabTo(locator) {
    activeUser = this;
    const element = await locator.first().elementHandle();
    await this.page.waitForLoadState();
    for (let presses = 0; presses < 200; presses++) {
      const position = await element.evaluate((target) => target.compareDocumentPosition(document.activeElement));
      if (position === 0) return element;
      const focusFollows = position & DOCUMENT_POSITION_FOLLOWING;
      await this.page.keyboard.press(focusFollows ? "Shift+Tab" : "Tab");
    }
    assert.fail(`${locator} is not reachable by keyboard`);
  }

  async press(name) {
    const summary = this.page.locator("summary").filter({ hasText: name });
    const element = await this.tabTo(this.button(name).or(this.page.getByRole("link", { name })).or(summary));
    await element.press("Enter");
  }

  async check(name) {
    await this.tabTo(this.page.getByRole("checkbox", { name }));
    await this.page.keyboard.press("Space");
  }

  async type(label, text, finalKey) {
    const element = await this.tabTo(this.page.getByLabel(label, { exact: true }));
    await this.page.keyboard.press("ControlOrMeta+A");
    await this.page.keyboard.insertText(text);
    if (finalKey) await element.press(finalKey);
  }

  async download(name) {
    const [file] = await Promise.all([this.page.waitForEvent("download"), this.press(name)]);
    return fs.readFileSync(await file.path());
  }

  /** Returns the plugin command with this subcommand that the page offers. */
  async command(subcommand) {
    const commands = await this.page.locator(".command code").allTextContents();
    return commands.find((command) => command.includes(`redrive ${subcommand} `));
  }

  /** Checks accessibility and horizontal overflow in a narrow dark and a wide light layout, and limits the page size. */
  async audit(screen) {
    const { page } = this;
    await page.waitForLoadState();
    await until("all fragments to load", async () => (await page.locator("[aria-busy=true]").count()) === 0);
    await page.evaluate(axe.source);
    for (const [size, colorScheme] of [[NARROW, "dark"], [WIDE, "light"]]) {
      await page.setViewportSize(size);
      await page.emulateMedia({ colorScheme });
      if (process.env.SHOTS) await page.screenshot({ path: `${process.env.SHOTS}/${screen}-${colorScheme}.png`, caret: "initial" });
      const { violations } = await page.evaluate(() => axe.run({ resultTypes: ["violations"] }));
      this.errors.push(...violations.map(({ id, nodes }) => `${screen}, ${colorScheme}: ${id} ${nodes[0].html}`));
      const width = await page.evaluate(() => document.documentElement.scrollWidth);
      if (width > size.width) this.errors.push(`${screen} is ${width} px wide in a ${size.width} px viewport`);
    }
    assert.ok((await page.content()).length < 100_000, `${screen} is too large`);
  }

  /** Closes the page, and fails if any errors were collected. */
  async close() {
    assert.deepEqual(this.errors, []);
    await this.page.close();
  }
}

/** Runs the scenarios in order. Each starts from the state that the previous one left. */
async function flow(...scenarios) {
  browser = await chromium.launch({ executablePath: tool("chromium"), args: CHROMIUM_FLAGS });
  for (const scenario of scenarios) {
    try {
      await scenario();
    } catch (error) {
      const screen = activeUser?.page.isClosed() === false ? `${activeUser.page.url()}\n${await activeUser.text()}` : "";
      await request("failed", `${scenario.name}: ${error.stack}`, screen.slice(0, 3000), activeUser?.errors ?? []);
    }
  }
  await browser.close();
  process.exit(0);
}

module.exports = { BrowserUser, flow };
