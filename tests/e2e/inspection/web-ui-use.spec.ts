import { readFileSync } from "node:fs";

import type { QuorateClient } from "@quorate/client";

import { etcdMethods } from "../../harness/etcd-client";
import { eventually } from "../../harness/eventually";
import { Tab } from "./browser";
import { describeWith, Scene, withinMs } from "./scenario";

jest.setTimeout(180_000);

/** A protobuf field with a length below 128. */
const field = (number: number, content: string): string =>
  String.fromCharCode((number << 3) | 2, content.length) + content;

/** An object in the namespace `shop`, as Kubernetes stores it. Field 2 of both kinds is their map `data`. */
function stored(kind: "ConfigMap" | "Secret", name: string, value: string): Uint8Array {
  const object = field(1, field(1, name) + field(3, "shop")) + field(2, field(1, "entry") + field(2, value));
  return Buffer.from(`k8s\0${field(1, field(1, "v1") + field(2, kind))}${field(2, object)}`, "latin1");
}

describeWith(["chromium"], "the web UI of one member", () => {
  const scene = new Scene();
  let tab: Tab;
  const open = (place: string): Promise<unknown> => tab.page.goto(`http://${scene.address()}/#${place}`);
  const focused = (): Promise<string> =>
    tab.page.evaluate("document.activeElement.name || document.activeElement.innerText");
  const versionOf = async (key: string): Promise<number> =>
    Number((await scene.client.range({ key: Buffer.from(key) })).kvs[0]?.version);
  const pasted = async (): Promise<string> => {
    await tab.page.evaluate(
      `document.body.append(Object.assign(document.createElement("textarea"), { id: "paste" }))`,
    );
    await tab.page.locator("#paste").press("Control+V");
    const text = await tab.page.locator("#paste").inputValue();
    await tab.page.evaluate(`document.getElementById("paste").remove()`);
    return text;
  };

  beforeAll(async () => {
    await scene.start({ members: 1 });
    for (let batch = 0; batch < 10; batch += 1) {
      const keys = Array.from({ length: 100 }, (_, at) =>
        Buffer.from(`many/keys/${batch}${`${at}`.padStart(2, "0")}`),
      );
      await scene.client.txn({ success: keys.map((key) => ({ requestPut: { key, value: key } })) });
    }
    await scene.put("many/keys/950", "x".repeat(300_000));
    tab = scene.owned.use(await Tab.open());
  });
  afterAll(() => scene[Symbol.asyncDispose]());
  afterEach(() => expect(tab.errors).toEqual([]));

  it("keeps the page and the open directories over Back and in a link, and lists a large key once", async () => {
    await open("keys");
    await tab.press(/^many\//);
    await tab.press(/^keys\//);
    await tab.sees("Keys", /Page 1 Next 000 .* 199 \d+ B$/);
    for (let page = 2; page <= 5; page += 1) {
      await tab.press("Next keys");
      await tab.sees("Keys", `Page ${page} Next ${2 * (page - 1)}00 `);
    }
    expect(await focused()).toBe("Next");
    await tab.sees("Keys", " 950 293.0 KiB ");
    await tab.card("Keys").getByRole("link", { name: /^812 / }).click();
    await tab.sees("Value", "many/keys/812");
    const link = tab.page.url();
    await tab.page.goBack();
    await tab.card("Value").waitFor({ state: "detached" });
    await tab.sees("Keys", "Page 5 Next 800 ");
    await tab.page.goto("about:blank");
    await tab.page.goto(link);
    await tab.sees("Keys", "Page 5 Next 800 ");
    await tab.sees("Value", "many/keys/812");
    await tab.press("Previous keys");
    await tab.sees("Keys", "Page 4 Next 600 ");
  });

  it("moves the focus to an opened value and back, and keeps it in a search field", async () => {
    await open("keys");
    await tab.page.getByLabel("Prefix or key").fill("many/keys/");
    await tab.page.keyboard.press("Enter");
    await tab.sees("Keys", "Page 1 Next 000 ");
    expect(await focused()).toBe("name");
    await tab.card("Keys").getByRole("link", { name: /^001 / }).press("Enter");
    await tab.sees("Value", "Text");
    expect(await focused()).toBe("many/keys/001");
    for (const key of ["Shift+Tab", "Enter"]) await tab.page.keyboard.press(key);
    expect(await focused()).toMatch(/^001\s/);
  });

  it("brings an opened value onto the screen of a phone", async () => {
    await tab.page.setViewportSize({ width: 360, height: 640 });
    try {
      await tab.card("Keys").getByRole("link", { name: /^002 / }).click();
      const value = tab.card("Value").locator("pre");
      await tab.sees(value, "many/keys/002");
      const { y, height } = (await value.boundingBox())!;
      expect([y >= 0, y + height <= 640]).toEqual([true, true]);
    } finally {
      await tab.page.setViewportSize({ width: 1200, height: 640 });
    }
  });

  it("tells keys apart that differ only in spaces", async () => {
    for (const name of ["a", "a ", " a", "a b", "a  b"]) await scene.put(`spaces/${name}`, `[${name}]`);
    await open("keys?prefix=spaces/");
    await tab.sees("Keys", /%20a \d+ B a \d+ B a%20 \d+ B a%20%20b \d+ B a b \d+ B$/);
    await tab
      .card("Keys")
      .getByRole("link", { name: /^a%20 / })
      .click();
    await tab.sees("Value", /spaces\/a%20 .*\[a \]/);
  });

  it.each([
    ["text", Buffer.from("x".repeat(200_007)), "its last 7 characters are not shown"],
    ["bytes", Buffer.alloc(17 * 1024, 0xff), "its last 1.0 KiB are not shown"],
  ])("says that long %s are cut, and downloads them whole", async (name, value, notice) => {
    const revision = await scene.put(`long/${name}`, value);
    await tab.openKey(`long/${name}`);
    await tab.sees("Value", notice);
    const [download] = await Promise.all([tab.page.waitForEvent("download"), tab.press("Download")]);
    expect(download.suggestedFilename()).toBe(`long_${name}.${revision}`);
    expect(readFileSync(await download.path()).equals(value)).toBe(true);
  });

  it("writes once for two clicks on Save, and reports no failure", async () => {
    await scene.put("edited", "first");
    await tab.openKey("edited");
    await tab.page.getByLabel("Allow editing").check();
    await tab.press("Edit");
    expect(await tab.page.evaluate("document.activeElement.tagName")).toBe("TEXTAREA");
    await tab.page.getByLabel("New value").fill("second");
    let sentCount = 0;
    tab.page.on("request", (request) => (sentCount += Number(request.url().endsWith("/kv/txn"))));
    await tab.page.getByRole("button", { name: "Save" }).evaluate((button: { click(): void }) => {
      button.click();
      button.click();
    });
    await tab.sees("Value", /second Edit Delete$/);
    await tab.press("Edit");
    await tab.page.getByLabel("New value").fill("third");
    await tab.page.getByRole("button", { name: "Save" }).dblclick();
    await tab.sees("Value", /third Edit Delete$/);
    expect([sentCount, await versionOf("edited")]).toEqual([2, 3]);
  });

  it("calls the outcome of a write unknown if its response is lost, and doesn't write it again", async () => {
    await tab.page.route("**/kv/txn", async (route) => void (await route.fetch().then(() => route.abort())), {
      times: 1,
    });
    await tab.press("Edit");
    await tab.page.getByLabel("New value").fill("fourth");
    await tab.press("Save");
    await tab.sees("Value", /fourth .*The outcome is unknown/);
    await tab.press("Save");
    await tab.sees("Value", /fourth Edit Delete$/);
    expect(await versionOf("edited")).toBe(4);
  });

  it("shows the differences of an object of Kubernetes, and copies an earlier version whole", async () => {
    const key = "/registry/configmaps/shop/flags";
    const first = await scene.put(key, stored("ConfigMap", "flags", "off"));
    await scene.put(key, stored("ConfigMap", "flags", "on\x1b[2J<b>"));
    await tab.openKey(key);
    await tab.sees("Value", "ConfigMap shop/flags (v1)");
    await tab.sees("History", String.raw`data.entry: off -> "on\u001b[2J<b>"`);
    await tab.press(new RegExp(`Revision ${first}: created`));
    await tab.page.getByRole("link", { name: "Show this version whole" }).last().click();
    await tab.sees("Value", new RegExp(`This is the key at revision ${first}.*entry: "off"`));
    await tab.press("Copy");
    expect(await pasted()).toMatch(
      new RegExp(
        `^apiVersion: v1\ndata:\n {2}entry: "off"\nkind: ConfigMap\n[^]*resourceVersion: "${first}"`,
      ),
    );
  });

  it("hides a Secret's data until the user asks, and again for the next key", async () => {
    const [key, other] = ["db", "api"].map((name) => `/registry/secrets/shop/${name}`) as [string, string];
    await scene.put(other, stored("Secret", "api", "password1"));
    for (const password of ["password1", "password2"]) await scene.put(key, stored("Secret", "db", password));
    const readable = /password\d|cGFzc3dvcmQ/;
    await tab.openKey(key);
    await tab.sees("History", "data.entry: changed (hidden)");
    expect(await tab.page.locator("main").innerHTML()).not.toMatch(readable);
    expect(await tab.page.getByRole("button", { name: "Download" }).count()).toBe(0);
    await tab.page.getByLabel("Show the Secret's data").check();
    await tab.sees("Value", `entry: ${btoa("password2")}`);
    await tab.sees("History", `${btoa("password1")} -> ${btoa("password2")}`);
    await tab.openKey(other);
    await tab.sees("Value", "Secret shop/api");
    expect(await tab.page.locator("main").innerHTML()).not.toMatch(readable);
  });

  it("lists the changes of a namespace without its noise, and follows them", async () => {
    await scene.put("/registry/configmaps/other/flags", stored("ConfigMap", "flags", "elsewhere"));
    await scene.put("/registry/leases/shop/leader", "renewed");
    await tab.go("Kubernetes");
    await tab.page.getByLabel("Namespace", { exact: true }).fill("shop");
    await tab.press("Show changes");
    const card = "Changes in a namespace";
    await tab.sees(
      card,
      /^(?!.*(?:other|leader|read up to|cGFzc3dvcmQ)).*Secret shop\/db modified data.entry: changed \(hidden\).* ConfigMap shop\/flags modified data.entry: off -> .* left out as noise: 1\./,
    );
    await scene.client.call(etcdMethods.deleteRange, { key: Buffer.from("/registry/configmaps/shop/flags") });
    await tab.sees(card, /ConfigMap shop\/flags deleted .*Secret shop\/db modified/);
    await tab.page.getByLabel("Show noise").check();
    await tab.sees(card, "Lease shop/leader created");
    expect(await tab.barriers()).toEqual([]);
    await tab.card(card).getByRole("link", { name: "ConfigMap shop/flags" }).first().click();
    await tab.sees("Value", /This is the key at revision .*entry: "on/);
  });

  it("offers the command for the same changes, also below another prefix", async () => {
    await open("kubernetes?namespace=shop&prefix=/other&since=1h&noise=yes");
    await tab.sees(
      "Changes in a namespace",
      "quorate changes /other --kubernetes-namespace shop --since 1h --show-noise",
    );
  });

  it("loads the decoder only for values, and again after a failure", async () => {
    await scene.put("decoded", "at last");
    let requests = 0;
    await tab.page.route("**/web-ui-decoder.js", (route) => {
      requests += 1;
      return route.abort();
    });
    await open("cluster");
    await tab.page.reload();
    await tab.sees("Members", "m1");
    expect(requests).toBe(0);
    await open("keys?key=decoded");
    await tab.sees(tab.page.locator("main"), /Can't load this view: .* doesn't answer\. Trying again/);
    await tab.page.unroute("**/web-ui-decoder.js");
    await tab.sees("Value", "at last");
  });

  describe("with a work queue", () => {
    let queue: ReturnType<QuorateClient["queue"]>;
    const openJob = async (state: string, id: string): Promise<void> => {
      await tab.card("Jobs").getByRole("link", { name: state }).click();
      await tab.card("Jobs").getByRole("link", { name: id, exact: true }).click();
      await tab.sees("Job", `${id} This job is ${state}`);
    };

    beforeAll(async () => {
      const client = scene.owned.use(await scene.connectLibrary());
      queue = client.queue("mail", { attemptsMax: 1, onDead: () => undefined });
      await queue.add("<b>bounce</b>", { id: "doomed" });
      const abort = new AbortController();
      const working = queue.work(() => Promise.reject(new Error("no \x1b[2Jmailbox")), {
        signal: abort.signal,
        onError: () => undefined,
      });
      await eventually("a dead job", { withinMs }, async () => (await queue.counts()).dead === 1);
      abort.abort();
      await working;
      for (let at = 0; at < 25; at += 1) await queue.add(`letter ${at}`, { id: `job${at}` });
      await open("queues");
      await tab.page.getByLabel("Allow editing").check();
    });

    it("lists the jobs page by page", async () => {
      await tab.card("Work queues").getByRole("link", { name: "mail" }).click();
      await tab.sees(
        "Jobs",
        /25 waiting 0 delayed 0 running 1 dead .* job0 0 letter 0 .* job19 0 letter 19$/,
      );
      await tab.press("Next jobs");
      await tab.sees("Jobs", /Page 2 .*Payload job20 0 letter 20 .* job24 0 letter 24$/);
      await tab.card("Jobs").getByRole("link", { name: "job21" }).click();
      await tab.sees("Job", /This job is waiting.* letter 21/);
      await tab.sees("Jobs", "Page 2");
    });

    it("reschedules and cancels a job", async () => {
      await tab.page.getByLabel("Due in").fill("2");
      await tab.page.getByLabel("Unit").selectOption("hours");
      const before = Date.now();
      await tab.press("Reschedule");
      await tab.sees("Job", "This job is delayed until");
      const dueMs = (await queue.get("job21"))!.dueTime!.getTime() - 7_200_000;
      expect([dueMs >= before, dueMs <= Date.now()]).toEqual([true, true]);
      await openJob("delayed", "job21");
      await tab.press("Cancel job");
      await tab.sees("Job", /no such job[^:]*$/);
      expect(await queue.get("job21")).toBeUndefined();
    });

    it("shows a dead job's error as text, and retries the job", async () => {
      await openJob("dead", "doomed");
      await tab.sees("Job", /Reason: .*no \\u001b\[2Jmailbox.*<b>bounce<\/b> Error: no .* at /);
      expect(await tab.barriers()).toEqual([]);
      await tab.press("Retry");
      await tab.sees("Job", "This job is waiting");
      expect(await queue.counts()).toMatchObject({ waiting: 25, dead: 0 });
    });

    it("pauses the queue for workers, also by a double click, and resumes it", async () => {
      await tab.page.getByRole("button", { name: "Pause" }).dblclick({ delay: 200 });
      await tab.sees("Jobs", "This queue is paused.");
      expect(await queue.tryTake()).toBeUndefined();
      await tab.press("Resume");
      await tab.sees("Jobs", /^(?!.*is paused)/);
      await using job = await queue.tryTake();
      await openJob("running", job!.id);
      await tab.sees("Job", "A running job can't be changed.");
    });
  });
});
