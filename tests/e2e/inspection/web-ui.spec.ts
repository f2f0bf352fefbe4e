import type { BackupFacts, Overview } from "@quorate/inspection";
import { release, stallSyncs } from "../../harness/disk-faults";
import { etcdMethods } from "../../harness/etcd-client";
import { eventually } from "../../harness/eventually";
import { Tab } from "./browser";
import { describeWith, Scene, withinMs } from "./scenario";

jest.setTimeout(180_000);

describeWith(["chromium"], "the page and the commands of three members", () => {
  const scene = new Scene();
  let tab: Tab;
  const printed = async (...words: string[]): Promise<string> =>
    (await scene.quorate(...words)).stdout.replace(/[│\s]+/g, " ");
  const valueOf = async (key: string): Promise<string | undefined> =>
    (await scene.client.range({ key: Buffer.from(key) })).kvs[0]?.value?.toString();

  beforeAll(async () => {
    await scene.start({ members: 3, expiring: "m2" });
    tab = scene.owned.use(await Tab.open());
    await tab.page.goto(`http://${scene.address()}/`);
  });
  afterAll(() => scene[Symbol.asyncDispose]());
  afterEach(() => {
    expect(tab.errors).toEqual([]);
    expect([...tab.hosts]).toEqual([scene.address()]);
  });

  it("serve one small file to browsers, and etcd's response to programs", async () => {
    const page = await fetch(`http://${scene.address()}/`, { headers: { Accept: "text/html" } });
    expect(page.status).toBe(200);
    expect((await page.arrayBuffer()).byteLength).toBeLessThan(200_000);
    const plain = await fetch(`http://${scene.address()}/`);
    expect([plain.status, await plain.text()]).toEqual([404, "404 page not found\n"]);
  });

  it("name the cluster, its members and its services", async () => {
    const { name } = scene.cluster;
    const id = BigInt(String((await scene.client.status()).header!.memberId)).toString(16);
    // A certificate of m2 ends tomorrow.
    await tab.sees(tab.page.getByRole("heading", { level: 1 }), `${name} Needs attention`);
    await tab.isTitled(`Needs attention · ${name} · Quorate`);
    await tab.sees("Members", new RegExp(`m1 \\w+ http://${scene.address()} 0*${id} \\d+ (s|minutes) `));
    await tab.sees("Services", `gateway m3 http://${scene.address("m3")} 0 gRPC or HTTP watchers`);
    await tab.sees(
      "Services",
      /fan-out m2 \S+ \d+ streams?, 0 NATS watchers \d+ (s|minutes) .* broker m3 nats:\/\/\S+ used by 3 services/,
    );
    await tab.go("Timeline");
    await tab.page.getByLabel("Show").selectOption("elections");
    await tab.sees("Timeline", /Today \d\d:\d\d:\d\d m\d /);
  });

  it("find the client with 90 % of the requests, although it uses another member", async () => {
    const busy = scene.connect("m3");
    await using _load = scene.load(() =>
      Promise.all([scene.put("calm/a"), ...Array.from({ length: 9 }, () => scene.put("noisy/a", "", busy))]),
    );
    await tab.go("Load");
    await tab.sees("Busiest connections", /Recent key 127\.0\.0\.1:\d+ (8[5-9]|9[0-5]) % [^%]+ noisy\/a /);
    await tab.sees("Busiest prefixes", /noisy\/ (8[5-9]|9[0-5]) % .* calm\//);
    await tab.sees("Requests per second", /writes [1-9]/);
    expect(await printed("top")).toMatch(/CLIENT [^\d]+127\.0\.0\.1:\d+ \d+ %.* PREFIX [^\d]+ noisy\/ /);
  });

  it("tell the values of a second, by keyboard and pointer", async () => {
    const chart = tab.page.getByRole("slider", { name: "Latency" });
    // Only the newest seconds have requests, so a search from the oldest second can't miss them.
    await chart.press("Home");
    await eventually("a second with requests", { withinMs, everyMs: 0 }, async () => {
      await chart.press("ArrowRight");
      return /^\d\d:\d\d:\d\d, p50 [\d.]+, p99 [\d.]+, max /.test(
        (await chart.getAttribute("aria-valuetext"))!,
      );
    });
    await chart.press("Escape");
    await tab.sees(chart, /^$/);
    await chart.hover();
    await tab.sees(
      tab.page.getByRole("slider", { name: "Requests" }),
      /^\d\d:\d\d:\d\d reads \d+ writes \d+/,
    );
  });

  it("find the prefix with 80 % of the bytes", async () => {
    for (let at = 0; at < 10; at += 1)
      await scene.put(`/registry/${at < 8 ? "events" : "pods"}/${at}`, "x".repeat(100_000));
    await tab.go("Storage");
    await tab.sees("Largest prefixes", "/registry/events/ 781.4 KiB 80 % 8");
    expect(await printed("usage")).toContain("/registry/events/ 781.4 KiB 80 % 8");
    await tab.sees("Space", "Automatic compaction is off.");
    expect(await printed("usage", "/registry/events/", "--limit", "3")).toMatch(
      /Other parts hold 5 of these keys.* Automatic compaction is off/,
    );
    expect(await printed("usage", "/registy/")).toContain('No key begins with "/registy/".');
    await scene.put("/registry/pods/new", "x".repeat(1_000_000));
    expect(await printed("usage", "/registry/", "--sort-by", "growth", "--limit", "1")).toMatch(
      /pods\/ 1.1 MiB 60 % 3 \+/,
    );
  });

  it("find a certificate of another member that ends tomorrow", async () => {
    await tab.page.getByRole("link", { name: /needs? attention/ }).click();
    await tab.sees("Needs attention", "m2: the certificate of --cert-file expires in 24 hours");
    await tab.sees("Needs attention", /Renew \S+cert\.pem: from 20\d\d-\d\d-\d\d \d\d:\d\d UTC on/);
    const findings = await printed("doctor");
    expect(findings).toContain("m2 warning the certificate of --cert-file expires in 24 hours");
    expect(findings).not.toContain("m2 ok");
  });

  it("find a slow disk, and what slow requests waited for", async () => {
    await scene.lead("m1");
    await using _load = scene.load(() => scene.put("waiting/a"));
    using disks = new DisposableStack();
    const slowDown = (name: string): void =>
      stallSyncs(disks.adopt(scene.diskOf(name), release), { eachMs: 150 });
    slowDown("m3");
    await tab.sees("Needs attention", "m3: its disk is slow");
    expect(await printed("doctor")).toContain("m3 warning its disk is slow");
    slowDown("m2");
    await tab.go("Load");
    await tab.sees("Slow requests", /put waiting\/a [\d,]+ ms a majority of the members/);
    slowDown("m1");
    await tab.sees("Slow requests", /put waiting\/a [\d,]+ ms the leader's disk/);
  });

  it("show a key's history with differences, by keyboard alone", async () => {
    const created = await scene.put("apps/web", '{"replicas":1,"id":12345678901234567890}');
    await scene.put("apps/web", '{"replicas":2,"id":12345678901234567890}');
    await tab.go("Keys");
    await tab.page.getByRole("button", { name: "apps/ 1 key" }).press("Enter");
    await tab.sees("Keys", "web");
    for (const key of ["Tab", "Enter"]) await tab.page.keyboard.press(key);
    await tab.sees("Value", '{ "replicas": 2, "id": 12345678901234567890 }');
    await tab.sees("History", new RegExp(`replicas: 1 -> 2 .*\\d\\d:\\d\\d Revision ${created}: created`));
    await scene.client.call(etcdMethods.leaseGrant, { ID: 0xabc, TTL: 3000 });
    await scene.client.put({ key: Buffer.from("apps/web"), value: Buffer.from("live"), lease: 0xabc });
    await tab.sees("Value", /Lease abc deletes this key in \d+ minutes.* live/);
    await tab.press("Copy: quorate history apps/web");
    await tab.page.getByLabel("Prefix or key").press("Control+V");
    expect(await tab.page.getByLabel("Prefix or key").inputValue()).toBe("quorate history apps/web");
    await tab.go("Storage");
    await tab.sees("Leases", /abc .* apps\/web/);
  });

  it("show locks and elections with holder and queue, also behind more keys than a search reads", async () => {
    for (const [name, ID, value] of [
      ["vote", 0xe2, "first"],
      ["vote", 0xe1, "second"],
      ["a/lock", 0xe3, ""],
    ] as const) {
      await scene.client.call(etcdMethods.leaseGrant, { ID, TTL: 3000 });
      await scene.client.put({
        key: Buffer.from(`${name}/${ID.toString(16)}`),
        value: Buffer.from(value),
        lease: ID,
      });
    }
    const success = (batch: number): object[] =>
      Array.from({ length: 100 }, (_, at) => ({ requestPut: { key: Buffer.from(`many/${batch}/${at}`) } }));
    await Promise.all(
      Array.from({ length: 20 }, (_, batch) => scene.client.txn({ success: success(batch) })),
    );
    await tab.go("Locks");
    await tab.sees(
      "Locks and elections",
      /Queue a\/lock lock lease e3 .*\d\d:\d\d 0 vote election first .*\d\d:\d\d 1 second$/,
    );
    await scene.client.deleteRange({ key: Buffer.from("many/"), rangeEnd: Buffer.from("many0") });
  });

  it("show changes as they happen, and markup as text", async () => {
    const markup = "<img src=x onerror=alert(1)>";
    await tab.go("Watch");
    await tab.page.getByLabel("Prefix", { exact: true }).fill("live/");
    await tab.press("Watch from now on");
    await tab.sees("Changes", "Watching");
    await scene.put("elsewhere");
    const revision = await scene.put(`live/${markup}?&#%`, markup);
    await tab.sees("Changes", `Value live/${markup}?&#%25 ${revision} ${markup}`);
    await tab.card("Changes").getByRole("link").click();
    await tab.sees("Value", `Text, 28 B Copy Download ${markup}`);
    expect(await tab.page.locator("img").count()).toBe(0);
  });

  it("find a key that is gone, and bring it back once editing is allowed", async () => {
    const put = await scene.put("config/db", "primary");
    await scene.client.compact({ revision: await scene.put("elsewhere") });
    await scene.client.deleteRange({ key: Buffer.from("config/db") });
    await tab.go("Watch");
    await tab.press("Find deletions");
    await tab.sees("Changes", `config/db ${put + 2} deleted`);
    await tab.card("Changes").getByRole("link").click();
    await tab.sees("History", `Revision ${put + 2}: deleted Show the deleted version`);
    await tab.sees("Value", `deleted at revision ${put + 2}. To bring it back, tick "Allow editing"`);
    expect(
      await tab
        .card("Value")
        .getByRole("button", { name: /Create|Bring back/ })
        .count(),
    ).toBe(0);
    const preview = await scene.quorate("undelete", "--prefix", "", "-w", "table");
    expect(preview.stdout).toMatch(/config\/db .* primary/);
    expect(preview.stderr).toContain("Add --yes");
    expect((await scene.command("audit", "--endpoints", scene.address())).stderr).toContain(
      "Give --nats-url",
    );
    await tab.page.getByLabel("Allow editing").check();
    await tab.press(`Bring back revision ${put}`);
    await tab.sees("Value", "primary");
    expect(await valueOf("config/db")).toBe("primary");
  });

  it("don't overwrite what somebody else wrote during an edit", async () => {
    await tab.press("Edit");
    await tab.page.getByLabel("New value").fill("mine");
    await scene.put("config/db", "theirs");
    await tab.sees("Value", "theirs");
    await tab.press("Save");
    await tab.sees("Value", "it has been changed since you saw it. This attempt has changed nothing.");
    expect(await valueOf("config/db")).toBe("theirs");
    await tab.press("Cancel");
    await tab.press("Delete");
    await tab.sees("Value", "This key doesn't exist");
  });

  it("show why backups are unconfirmed, and a failed verification", async () => {
    await tab.page.route("**/overview", async (route) => {
      const { json } = (await (await route.fetch()).json()) as { json: string };
      const overview = JSON.parse(json) as Overview;
      const backups: BackupFacts = {
        ...{ target: "/backups", late: false, continuous: false, lagMs: 0, unconfirmed: "no member answers" },
        last: { revision: 7, createdAt: overview.time - 300_000, bytes: 1 },
        lastVerification: { at: overview.time - 600_000, hasPassed: false },
      };
      const staged = { ...overview, details: { ...overview.details, backups } };
      await route.fulfill({ json: { json: JSON.stringify(staged) } });
    });
    try {
      await tab.go("Storage");
      await tab.sees("Backups", /unconfirmed: no member answers\..* 5 minutes old.* failed 10 minutes ago/);
      await tab.go("Cluster");
      await tab.sees(
        "Needs attention",
        /backups: they are unconfirmed.* backups: the last verification failed/,
      );
    } finally {
      await tab.page.unrouteAll({ behavior: "wait" });
    }
  });

  it("show the last backup, and bring back from it what the history has lost", async () => {
    for (const name of ["a", "b"]) await scene.put(`saved/${name}`, name.repeat(5000));
    const revision = await scene.put("saved0");
    scene.launchAgent();
    await tab.go("Storage");
    await tab.sees("Backups", `has revision ${revision}.`);
    await tab.go("Cluster");
    await tab.sees("Services", /backup agent \S+ \S+ makes the backups/);
    await scene.client.deleteRange({ key: Buffer.from("saved/"), rangeEnd: Buffer.from("saved1") });
    await scene.put("saved/b", "newer");
    await scene.client.compact({ revision: await scene.put("elsewhere") });
    await tab.openKey("saved/a");
    await tab.sees("Value", "quorate undelete KEY --from BACKUPS");
    const undelete = [
      "undelete",
      "--prefix",
      "saved/",
      "--from",
      `${scene.directory}/backups`,
      "--to-revision",
      `${revision}`,
    ];
    expect(await scene.quorate(...undelete)).toMatchObject({ exitCode: 0, stdout: `${revision} saved/a\n` });
    expect(await valueOf("saved/a")).toBeUndefined();
    expect((await scene.quorate(...undelete, "--yes")).stderr).toContain("1 key came back");
    expect(await Promise.all(["saved/a", "saved/b", "saved0"].map(valueOf))).toEqual([
      "a".repeat(5000),
      "newer",
      undefined,
    ]);
  });

  it.each([
    ["light", 1200],
    ["dark", 360],
  ] as const)("have no barriers in %s at a width of %d", async (colorScheme, width) => {
    await tab.page.emulateMedia({ colorScheme });
    await tab.page.setViewportSize({ width, height: 700 });
    for (const [place, card, text] of [
      ["cluster", "Members", "leader"],
      ["timeline", "Timeline", "Today"],
      ["load", "Watchers", "m3"],
      ["locks", "Locks and elections", "second"],
      ["keys?key=apps/web", "History", "changed"],
      ["kubernetes?namespace=shop", "Changes in a namespace", "No change was found"],
      ["watch", "Changes", "Prefix"],
      ["queues?queue=mail&job=1", "Job", "no such job"],
      ["storage", "Largest prefixes", "registry"],
    ] as const) {
      await tab.page.goto(`http://${scene.address()}/#${place}`);
      await tab.sees(card, text);
      expect(await tab.barriers()).toEqual([]);
      expect(await tab.page.evaluate("document.documentElement.scrollWidth")).toBe(width);
      expect(await tab.cutParts()).toEqual([]);
    }
  });

  it("show a killed member with the next response, and go on without a majority", async () => {
    const status = tab.page.getByRole("status");
    await scene.lead("m1");
    await tab.go("Cluster");
    await tab.sees(status, "3 of 3 voting members are up. The cluster survives 1 more failure.");
    const killedAt = performance.now();
    await scene.cluster.kill("m3");
    // The number of responses doesn't depend on the machine's speed. The first may have been on its way.
    await tab.page.waitForResponse(/overview/);
    const next = tab.page.waitForResponse(/overview/).then((response) => response.json());
    await tab.sees("Members", /m3 down .* down since \d\d:\d\d:\d\d/);
    process.stderr.write(
      `the page showed a killed member after ${Math.round(performance.now() - killedAt)} ms\n`,
    );
    expect(JSON.parse((await next).json).members[2]).not.toHaveProperty("state");
    await tab.sees(status, "2 of 3 voting members are up. One more failure stops the cluster.");
    await tab.sees("Services", /gateway m3 \S+ silent, last seen/);
    await tab.isTitled(/^At risk · /);
    const icon = (): Promise<string | null> => tab.page.locator("link[rel=icon]").getAttribute("href");
    const iconAtRisk = await icon();
    expect(await tab.barriers()).toEqual([]);
    scene.cluster.signal("m2", "SIGSTOP");
    await tab.sees(status, "1 of 3 voting members is up. Writes need a majority: start 1 more.");
    await tab.isTitled(/^Failing · /);
    expect(await icon()).not.toBe(iconAtRisk);
    expect(await tab.barriers()).toEqual([]);
    await eventually(
      "m1 to step down",
      { withinMs },
      async () => `${(await scene.client.status()).leader}` === "0",
    );
    expect(await printed("doctor")).toMatch(/leader error .* m2 warning it doesn't answer/);
    await scene.cluster.kill("m1");
    await tab.sees(status, /doesn't answer\. .* out of date.* Ask m2/);
  });
});
