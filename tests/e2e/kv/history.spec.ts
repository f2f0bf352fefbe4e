import { run } from "../../harness/child-process";
import { CallError, EtcdClient, etcdMethods } from "../../harness/etcd-client";
import { eventually } from "../../harness/eventually";
import { QuorateCluster } from "../../harness/quorate-cluster";
import { nodeExecutable, serviceMain } from "../../harness/repository";

const QUOTA_BYTES = 4 * 1024 * 1024;
const VALUE = Buffer.alloc(99 * 1000, 120);
const REPORT = { key: Buffer.from("/reports/one"), value: VALUE };
const TOO_MUCH = /^quorate: this client writes too much under \/reports\/: .* Try again in \d+ s$/;

function failureOf(call: Promise<unknown>): Promise<CallError | undefined> {
  return call.then(
    () => undefined,
    (error: unknown) => (error instanceof CallError ? error : Promise.reject(error as Error)),
  );
}

describe("a cluster in which nobody compacts", () => {
  let cluster: QuorateCluster;
  let flooder: EtcdClient;
  let other: EtcdClient;

  beforeAll(async () => {
    const flags = ["--auto-compaction-mode", "space", "--auto-compaction-retention", "1s"];
    cluster = await QuorateCluster.start({
      members: 3,
      flags: [...flags, "--quota-backend-bytes", `${QUOTA_BYTES}`],
    });
    flooder = new EtcdClient({ address: cluster.address() });
    other = new EtcdClient({ address: cluster.address() });
  }, 60_000);

  afterAll(async () => {
    flooder?.close();
    other?.close();
    await cluster?.[Symbol.asyncDispose]();
  }, 30_000);

  const linesOf = (member: string, pattern: RegExp): string[] =>
    cluster
      .logOf(member)
      .split("\n")
      .filter((line) => pattern.test(line));

  /**
   * Rewrites one key with bursts that are larger than the quota, until `bytes` are written. Others write
   * meanwhile.
   */
  async function rewrite(bytes: number): Promise<void> {
    let written = 0;
    const refusals: CallError[] = [];
    await eventually("the writes to be taken", { withinMs: 40_000 }, async () => {
      const failures = await Promise.all(Array.from({ length: 50 }, () => failureOf(flooder.put(REPORT))));
      const small = await Promise.all([
        failureOf(other.put({ key: Buffer.from("/reports/small"), value: Buffer.from("v") })),
        failureOf(flooder.put({ key: Buffer.from("/leases/node"), value: Buffer.from("v") })),
        failureOf(flooder.deleteRange({ key: Buffer.from("/reports/none") })),
        failureOf(flooder.leaseGrant({ TTL: 60 })),
      ]);
      refusals.push(...[...failures, ...small].filter((failure) => failure !== undefined));
      written += VALUE.length * failures.filter((failure) => failure === undefined).length;
      return written >= bytes;
    });
    expect(refusals.length).toBeGreaterThan(0);
    expect(refusals.filter(({ code, text }) => code !== 8 || !TOO_MUCH.test(text))).toEqual([]);
  }

  it("takes several times its quota from one client, refuses only that one, and raises no alarm", async () => {
    await rewrite(2 * QUOTA_BYTES);
    const leader = (await other.status()).leader!.toString(16);
    const name = cluster.processes.find(({ memberId }) => memberId === leader)!.name;
    await cluster.control("kill", name);
    await cluster.control("start", name);
    await cluster.untilWritable(20_000);
    await rewrite(QUOTA_BYTES);

    await expect(other.range({ key: REPORT.key, revision: 5 })).rejects.toMatchObject({ code: 11 });
    for (const member of ["n1", "n2", "n3"]) expect(linesOf(member, /alarm NOSPACE/)).toEqual([]);
    const warnings = linesOf(name === "n1" ? "n2" : "n1", /of the quota of 4.0 MiB are used/);
    expect(warnings[0]).toMatch(/the store is full in \d+ s; most written bytes go to \/reports\/one/);
    expect(warnings.length).toBeLessThanOrEqual(4);
  }, 120_000);

  it("raises NOSPACE if current keys fill it, and clears it after a delete alone", async () => {
    let count = 0;
    const failure = await eventually("the store to be full", { withinMs: 40_000 }, async () => {
      for (; ; count += 1) {
        const refusal = await failureOf(other.put({ key: Buffer.from(`/live/${count}`), value: VALUE }));
        // Refusals because of history pass, once the history of the test before is old enough to be
        // compacted.
        if (refusal !== undefined) return !refusal.text.includes("Try again in") && refusal;
      }
    });
    expect(failure).toMatchObject({ code: 8, text: "etcdserver: mvcc: database space exceeded" });
    expect(count * VALUE.length).toBeGreaterThan(0.85 * QUOTA_BYTES);
    const doctor = [serviceMain("quorate"), "doctor", "--data-dir", cluster.dataDir];
    const { stdout } = await run(nodeExecutable, doctor, { timeoutMs: 15_000 });
    expect(stdout).toMatch(/of the quota of 4.0 MiB are used.*most written bytes go to \/live\//s);

    await other.deleteRange({ key: Buffer.from("/live/"), rangeEnd: Buffer.from("/live0") });
    await eventually("a write to be taken", { withinMs: 15_000 }, () => flooder.put(REPORT));
    expect((await other.call(etcdMethods.alarm, {})).alarms).toEqual([]);
    for (const member of ["n1", "n2", "n3"]) {
      await eventually("the log", { withinMs: 5000 }, () => linesOf(member, /NOSPACE is cleared/).length > 0);
      expect(linesOf(member, /alarm NOSPACE is raised/)).toHaveLength(1);
    }
  }, 90_000);
});
