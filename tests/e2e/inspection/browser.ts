import { source as axeSource } from "axe-core";
import { chromium, type Locator, type Page } from "playwright-core";

import { findProgram } from "../../harness/etcd-server";
import { eventually } from "../../harness/eventually";
import { withinMs } from "./scenario";

/** A tab of a real browser. */
export class Tab implements AsyncDisposable {
  /** Exceptions of the page's script, and violations of its security policy. */
  readonly errors: string[] = [];
  readonly hosts = new Set<string>();

  private constructor(readonly page: Page) {
    page.setDefaultTimeout(withinMs);
    page.on("pageerror", ({ message }) => this.errors.push(message));
    page.on(
      "console",
      (line) => /Content Security|Trusted/.test(line.text()) && this.errors.push(line.text()),
    );
    page.on("request", (request) => this.hosts.add(new URL(request.url()).host));
    page.on("dialog", (dialog) => void dialog.accept());
  }

  /** @param flags More flags for the browser. */
  static async open(...flags: readonly string[]): Promise<Tab> {
    const browser = await chromium.launch({
      executablePath: findProgram("chromium")!,
      args: ["--disable-gpu", "--disable-quic", ...flags],
    });
    return new Tab(
      await browser.newPage({ ignoreHTTPSErrors: true, viewport: { width: 1200, height: 640 } }),
    );
  }

  card(name: string): Locator {
    return this.page.getByRole("region", { name, exact: true });
  }

  async go(view: string): Promise<void> {
    await this.page.getByRole("navigation").getByRole("link", { name: view }).click();
  }

  async press(name: string | RegExp): Promise<void> {
    await this.page.getByRole("button", { name, exact: true }).click();
  }

  async logIn(name: string, password: string): Promise<void> {
    await this.page.getByLabel("User").fill(name);
    await this.page.getByLabel("Password").fill(password);
    await this.press("Log in");
  }

  async openKey(key: string): Promise<void> {
    await this.go("Keys");
    await this.page.getByLabel("Prefix or key").fill(key);
    await this.press("Open key");
    await this.sees("Value", key);
  }

  /** Waits until a card, or another part of the page, has this text. All white space counts as one space. */
  async sees(where: string | Locator, wanted: string | RegExp): Promise<void> {
    await eventually(String(wanted), { withinMs, everyMs: 100 }, async () => {
      const text = await (typeof where === "string" ? this.card(where) : where).innerText();
      expect(text.replace(/\s+/g, " ")).toMatch(wanted);
      return true;
    });
  }

  async isTitled(wanted: string | RegExp): Promise<void> {
    await eventually(String(wanted), { withinMs, everyMs: 100 }, async () => {
      expect(await this.page.title()).toMatch(wanted);
      return true;
    });
  }

  /** Returns the cards, tables and cells whose content is wider than they are. */
  cutParts(): Promise<string[]> {
    return this.page.evaluate(
      `[...document.querySelectorAll("section, .table, td")].filter((part) => part.scrollWidth > part.clientWidth + 1).map((part) => part.innerText)`,
    );
  }

  /** Returns what axe finds: missing labels, low contrast, parts that a keyboard can't reach. */
  barriers(): Promise<string[]> {
    const check =
      "axe.run().then(({ violations }) => violations.map(({ id, nodes }) => `${id}: ${nodes[0].html}`))";
    return this.page.evaluate(`${axeSource};${check}`);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.page.context().browser()?.close();
  }
}
