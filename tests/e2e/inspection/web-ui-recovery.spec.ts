import { globSync, truncateSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";

import type { Overview } from "@quorate/inspection";

import { run, type ProcessResult } from "../../harness/child-process";
import { EtcdClient, etcdMethods } from "../../harness/etcd-client";
import { eventually } from "../../harness/eventually";
import { ManagedProcess } from "../../harness/managed-process";
import { QuorateCluster } from "../../harness/quorate-cluster";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import { Tab } from "./browser";
import { describeWith, withinMs } from "./scenario";

jest.setTimeout(180_000);

const IS_CURRENT = /^(?!.*(?:Out of date|Can't))/;

// Method: the browser uses gateway1 and is never reloaded, the test writes through gateway2, and each test
// mends what it has broken.
describeWith(["chromium"], "the web UI of separate services that fail", () => {
  const owned = new AsyncDisposableStack();
  let cluster: QuorateCluster;
  let client: EtcdClient;
  let tab: Tab;
  const connect = (): EtcdClient =>
    owned.adopt(new EtcdClient({ address: cluster.address("gateway2") }), (each) => each.close());
  const put = async (key: string, value = ""): Promise<number> =>
    Number((await client.put({ key: Buffer.from(key), value: Buffer.from(value) })).header?.revision);
  const quorate = (...words: string[]): Promise<ProcessResult> =>
    run(nodeExecutable, [serviceMain("quorate"), ...words, "--data-dir", cluster.dataDir], {
      timeoutMs: withinMs,
    });
  const untilHealthy = (): Promise<void> =>
    tab.sees(tab.page.getByRole("status"), "3 of 3 voting members are up. One more");

  beforeAll(async () => {
    cluster = owned.use(await QuorateCluster.start({ members: 3, gateways: 2 }));
    client = connect();
    tab = owned.use(await Tab.open());
    await tab.page.goto(`http://${cluster.address()}/`);
  });
  afterAll(() => owned.disposeAsync());
  afterEach(() => expect(tab.errors).toEqual([]));

  it("counts both gateways for the fault tolerance", async () => {
    const status = tab.page.getByRole("status");
    await tab.sees(status, "only 1 fan-out and 1 broker are known to run");
    await cluster.control("pause", "gateway2");
    await tab.sees(status, "only 1 gateway, 1 fan-out and 1 broker are known to run");
    await cluster.control("resume", "gateway2");
    await tab.sees(status, "only 1 fan-out and 1 broker are known to run");
  });

  it("shows a key that was opened during quorum loss once the members are back", async () => {
    await put("quorum/key", "survivor");
    for (const name of ["n2", "n3"]) await cluster.control("kill", name);
    await tab.sees(tab.page.getByRole("status"), "Writes need a majority");
    await tab.openKey("quorum/key");
    await tab.sees("Value", "Can't follow this key: this gateway sees no leader. Trying again…");
    for (const name of ["n2", "n3"]) await cluster.control("start", name);
    await tab.sees("Value", /^(?!.*Can't).*survivor/);
    await tab.sees("Keys", /^(?!.*Can't).*quorum\/ 1 key/);
    await untilHealthy();
  });

  it.each([
    ["kill", "gateway1", "start", /127\.0\.0\.1:\d+ doesn't answer/],
    ["pause", "gateway1", "resume", /127\.0\.0\.1:\d+ doesn't answer/],
    ["kill", "fanout1", "start", /no fan-out serves watches/],
  ] as const)(
    "marks a value after a %s of %s, and then follows it again",
    async (fault, name, cure, cause) => {
      const key = `${fault}/${name}`;
      await put(key, "old");
      await tab.openKey(key);
      await tab.sees("Value", /^(?!.*Can't).*3 B .*old/);
      await cluster.control(fault, name);
      await tab.sees(
        "Value",
        new RegExp(
          `Out of date\\. Can't follow this key: ${cause.source}\\. This is from [\\d:]+, \\d+ s ago`,
        ),
      );
      const missed = await put(key, "missed");
      await cluster.control(cure, name);
      await tab.sees("Value", IS_CURRENT);
      const later = await put(key, "later");
      await tab.sees("Value", /^(?!.*Can't).*later/);
      await tab.sees(
        "History",
        new RegExp(`Revision ${later}: changed.* missed -> later.* Revision ${missed}: changed`),
      );
    },
  );

  it.each(["gateway1", "fanout1"])("resumes a watch at its revision after a restart of %s", async (name) => {
    await tab.go("Watch");
    await tab.page.getByLabel("Prefix", { exact: true }).fill(`${name}/`);
    await tab.press("Watch from now on");
    await tab.sees("Changes", "Watching. Nothing so far.");
    const before = await put(`${name}/before`, "1");
    await tab.sees("Changes", "before");
    await cluster.control("kill", name);
    await tab.sees("Changes", /Out of date.* ago.*before/);
    const during = await put(`${name}/during`, "2");
    await cluster.control("start", name);
    await tab.sees("Changes", IS_CURRENT);
    const after = await put(`${name}/after`, "3");
    const rows = new RegExp(
      `Value ${name}/after ${after} 3 ${name}/during ${during} 2 ${name}/before ${before} 1$`,
    );
    await tab.sees("Changes", rows);
    await tab.card("Changes").getByRole("link", { name: "during" }).click();
    await tab.sees("Value", "during");
    await tab.page.goBack();
    await tab.sees("Changes", rows);
    expect(await tab.page.getByLabel("Prefix", { exact: true }).inputValue()).toBe(`${name}/`);
  });

  it("says so if a compaction has taken changes that a watch has missed", async () => {
    await cluster.control("kill", "gateway1");
    await tab.sees("Changes", "Out of date");
    await put("fanout1/lost");
    const revision = await put("elsewhere");
    await client.compact({ revision });
    await cluster.control("start", "gateway1");
    await tab.sees(
      "Changes",
      `The history before revision ${revision} was compacted, so earlier changes may be missing.`,
    );
  });

  it("names a lost broker first, and no member", async () => {
    await tab.go("Cluster");
    await untilHealthy();
    await cluster.control("kill", "broker1");
    await tab.sees(tab.page.getByRole("status"), "This gateway has no broker");
    await tab.sees(
      "Needs attention",
      /^Needs attention broker: this gateway has lost its connection to the broker broker1 at \S+ Start the broker(?!.*\bn[123]\b)/,
    );
    await tab.go("Storage");
    await tab.sees(
      "Space",
      /^Space No member answers this gateway, so the size and the alarms are unknown\.$/,
    );
    await cluster.control("start", "broker1");
    await untilHealthy();
    await cluster.untilWritable(withinMs);
  });

  it("drops a lease that has expired", async () => {
    const lease = 0xfeed;
    await client.call(etcdMethods.leaseGrant, { ID: lease, TTL: 600 });
    await tab.go("Storage");
    await tab.sees("Leases", "feed");
    await client.call(etcdMethods.leaseGrant, { ID: 0xbeef, TTL: 10 });
    await tab.sees("Leases", /beef \d+ s of 10 s/);
    await tab.sees("Leases", /^(?!.*beef).*feed/);
  });

  it("finds two slow writers among nine readers", async () => {
    const abort = new AbortController();
    const repeat = async (everyMs: number, work: (own: EtcdClient) => Promise<unknown>): Promise<void> => {
      // Each client of this process needs a connection of its own.
      const own = connect();
      while (!abort.signal.aborted) await Promise.all([work(own), pause(everyMs)]);
    };
    const loads = [
      ...Array.from({ length: 9 }, (_, at) =>
        repeat(100, (own) => own.range({ key: Buffer.from(`read${at}/a`) })),
      ),
      ...[0, 1].map((at) => repeat(500, (own) => own.put({ key: Buffer.from(`write${at}/a`) }))),
    ];
    try {
      await tab.go("Load");
      await tab.sees("Busiest prefixes", /^(?!.*write).* \(\d+ more\) \d+ % [\d.]+ (?!0 )[\d.]+ /);
      await tab.page.getByLabel("Sort by").selectOption("writes");
      await tab.sees("Busiest prefixes", /Bytes\/s write[01]\/ [^/]+ write[01]\/ /);
      await tab.sees("Busiest connections", /Recent key [^/]+ write[01]\/a [^/]+ write[01]\/a /);
      expect((await quorate("top", "--sort-by", "writes")).stdout).toMatch(
        /PREFIX.*\nwrite[01]\/.*\nwrite[01]\//,
      );
    } finally {
      abort.abort();
      await Promise.all(loads);
    }
  });

  it("knows the last backup and verification without an agent", async () => {
    const target = join(cluster.dataDir, "..", "backups");
    await tab.go("Storage");
    await tab.sees("Backups", /No backup is known\. No backup agent runs.* No verification is known/);
    const first = await put("saved", "1");
    expect((await quorate("backup", "now", "--target", target)).exitCode).toBe(0);
    await tab.sees(
      "Backups",
      new RegExp(`The last backup is \\d+ s old: full backup \\S+ of revision ${first} was made in `),
    );
    expect((await quorate("backup", "verify", "--from", target)).exitCode).toBe(0);
    await tab.sees("Backups", /The last verification passed \d+ s ago, by hand/);

    const agent = new ManagedProcess({
      command: [
        nodeExecutable,
        serviceMain("backup-agent"),
        ...cluster.serviceFlags,
        "--cluster",
        cluster.name,
        "--target",
        target,
        "--continuous",
      ],
      logPath: `${target}.log`,
    });
    owned.defer(() => agent.kill());
    agent.start();
    await tab.sees("Backups", "Every write is backed up. Continuous backups go to");
    // Only the agent knows of this piece. The timeline has no event for it.
    const last = await put("saved", "2");
    await eventually("the agent's report", { withinMs, everyMs: 200 }, async () => {
      const response = await fetch(`http://${cluster.address()}/v3/inspection/overview`, {
        method: "POST",
        body: "{}",
      });
      const { details } = JSON.parse(((await response.json()) as { json: string }).json) as Overview;
      return details?.reportedBackups?.last?.revision === last;
    });
    await agent.kill();
    await tab.sees(
      "Backups",
      new RegExp(`The last backup is \\d+ s old, and has revision ${last}\\. No backup agent runs`),
    );

    for (const name of globSync("**/*data", { cwd: target })) truncateSync(join(target, name), 10);
    expect((await quorate("backup", "verify", "--from", target)).exitCode).toBe(1);
    await tab.sees("Backups", /The last verification failed \d+ s ago, by hand/);
  });
});
