// A person at a browser, who uses the keyboard only. With SHOTS=folder every audited screen is saved there.

const assert = require("node:assert/strict");
const fs = require("node:fs");
const axe = require("axe-core");
const { chromium } = require("playwright-core");
const { PATIENCE, ask, tool, until } = require("./harness");

const FLAGS = ["--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync"];
const WIDE = { width: 1360, height: 850 };
const NARROW = { width: 360, height: 800 };

let browser, latest;

class Person {
  /** Errors of scripts, breaches of the Content-Security-Policy, and dialogs. */
  complaints = [];

  static async at(address) {
    const person = new Person();
    const page = (person.page = await browser.newPage({ viewport: WIDE, reducedMotion: "reduce" }));
    page.setDefaultTimeout(PATIENCE);
    page.on("pageerror", (error) => person.complaints.push(error.stack));
    page.on("dialog", (dialog) => person.complaints.push(dialog.message()));
    page.on("console", (line) => /Content.Security.Policy/.test(line.text()) && person.complaints.push(line.text()));
    await page.goto(address);
    return person;
  }

  /** Of the queue or replay on the screen. */
  get name() {
    return new URL(this.page.url()).pathname.split("/").pop();
  }

  async open(path) {
    await this.page.goto(new URL(path, this.page.url()).href);
  }

  async text(selector = "body") {
    latest = this;
    return (await this.page.locator(selector).first().innerText()).replace(/\s+/g, " ");
  }

  async sees(...texts) {
    const has = (seen, text) => (text instanceof RegExp ? text.test(seen) : seen.includes(text));
    for (const text of texts) await until(`"${text}"`, async () => has(await this.text(), text));
  }

  button(name) {
    return this.page.getByRole("button", { name });
  }

  async tabTo(locator) {
    latest = this;
    const element = await locator.first().elementHandle();
    await this.page.waitForLoadState();
    for (let presses = 0; presses < 200; presses++) {
      const place = await element.evaluate((it) => it.compareDocumentPosition(document.activeElement));
      if (place === 0) return;
      const focusFollows = place & 4;
      await this.page.keyboard.press(focusFollows ? "Shift+Tab" : "Tab");
    }
    assert.fail(`the keyboard does not reach ${locator}`);
  }

  async press(name) {
    const summary = this.page.locator("summary").filter({ hasText: name });
    await this.tabTo(this.button(name).or(this.page.getByRole("link", { name })).or(summary));
    await this.page.keyboard.press("Enter");
  }

  async tick(name) {
    await this.tabTo(this.page.getByRole("checkbox", { name }));
    await this.page.keyboard.press("Space");
  }

  async type(label, text, then) {
    await this.tabTo(this.page.getByLabel(label, { exact: true }));
    await this.page.keyboard.press("ControlOrMeta+A");
    await this.page.keyboard.insertText(text);
    if (then) await this.page.keyboard.press(then);
  }

  async download(name) {
    const [file] = await Promise.all([this.page.waitForEvent("download"), this.press(name)]);
    return fs.readFileSync(await file.path());
  }

  command(verb) {
    return this.page.locator(".command code").allTextContents().then((all) => all.find((one) => one.includes(`redrive ${verb} `)));
  }

  /** Narrow and dark, wide and light: axe finds nothing, nothing sticks out, and the page is small. */
  async audit(screen) {
    const { page } = this;
    await page.waitForLoadState();
    await until("all parts", async () => (await page.locator("[aria-busy=true]").count()) === 0);
    await page.evaluate(axe.source);
    for (const [size, colorScheme] of [[NARROW, "dark"], [WIDE, "light"]]) {
      await page.setViewportSize(size);
      await page.emulateMedia({ colorScheme });
      if (process.env.SHOTS) await page.screenshot({ path: `${process.env.SHOTS}/${screen}-${colorScheme}.png`, caret: "initial" });
      const { violations } = await page.evaluate(() => axe.run({ resultTypes: ["violations"] }));
      this.complaints.push(...violations.map(({ id, nodes }) => `${screen}, ${colorScheme}: ${id} ${nodes[0].html}`));
      const width = await page.evaluate(() => document.documentElement.scrollWidth);
      if (width > size.width) this.complaints.push(`${screen} takes ${width} of ${size.width} px`);
    }
    assert.ok((await page.content()).length < 100_000, `${screen} is too large`);
  }

  async leave() {
    assert.deepEqual(this.complaints, []);
    await this.page.close();
  }
}

async function flow(...scenes) {
  browser = await chromium.launch({ executablePath: tool("chromium"), args: FLAGS });
  for (const scene of scenes) {
    try {
      await scene();
    } catch (error) {
      const screen = latest?.page.isClosed() === false ? `${latest.page.url()}\n${await latest.text()}` : "";
      await ask("failed", `${scene.name}: ${error.stack}`, screen.slice(0, 3000), latest?.complaints ?? []);
    }
  }
  await browser.close();
  process.exit(0);
}

module.exports = { Person, flow };
