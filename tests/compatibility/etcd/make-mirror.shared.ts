import { spawn } from "node:child_process";
import { CapturedOutput, killAndWait } from "../../harness/child-process";
import { EtcdClient } from "../../harness/etcd-client";
import { EtcdServer } from "../../harness/etcd-server";
import { eventually } from "../../harness/eventually";
import type { QuorateCluster } from "../../harness/quorate-cluster";
import { sharedCluster } from "../../harness/shared-cluster";
import { whereEtcdIsInstalled } from "./etcd-installed";

const EVERYTHING = { key: Buffer.of(0), rangeEnd: Buffer.of(0) };
const FIRST = 1500;
const WHILE_IT_RUNS = 300;
/** The mirror waits for each of its 2000 writes before it sends the next one. */
const WITHIN_MS = 120_000;

const key = (at: number): Buffer => Buffer.from(`mirror/${String(at).padStart(5, "0")}`);
const put = (at: number, value: string) => ({ requestPut: { key: key(at), value: Buffer.from(value) } });

async function contentsOf(client: EtcdClient): Promise<string[]> {
  const { kvs } = await client.range(EVERYTHING);
  return kvs.map(({ key: name, value }) => `${String(name)}=${String(value)}`);
}

/** Sends puts, deletes and transactions one after another. */
async function write(client: EtcdClient): Promise<void> {
  for (let at = 0; at < WHILE_IT_RUNS; at += 1) {
    if (at % 5 === 0) await client.deleteRange({ key: key(at * 3) });
    else if (at % 7 === 0) await client.txn({ success: [put(at, "in a"), put(FIRST + at, "transaction")] });
    else await client.put({ key: key(at % 50), value: Buffer.from(`again ${at}`) });
  }
  await client.deleteRange({ key: key(1000), rangeEnd: key(1100) });
}

/**
 * Runs `etcdctl make-mirror` from one store to the other during writes.
 *
 * @throws Both stores differ at the end.
 */
async function mirror(from: string, to: string): Promise<void> {
  const [source, target] = [from, to].map((address) => new EtcdClient({ address })) as [
    EtcdClient,
    EtcdClient,
  ];
  for (const client of [source, target]) await client.deleteRange(EVERYTHING);
  for (let at = 0; at < FIRST; at += 100)
    await source.txn({ success: Array.from({ length: 100 }, (_, next) => put(at + next, "first")) });
  const child = spawn("etcdctl", ["--endpoints", from, "make-mirror", to], {
    env: { ...process.env, ETCDCTL_API: "3" },
    stdio: ["ignore", "pipe", "pipe"],
  });
  const output = new CapturedOutput(child);
  try {
    await write(source);
    const expected = await contentsOf(source);
    await eventually("the mirror to be up to date", { withinMs: WITHIN_MS, everyMs: 200 }, async () => {
      if (child.exitCode !== null) throw new Error(`make-mirror ended: ${output.stderr}`);
      return (await contentsOf(target)).length === expected.length;
    });
    await source.put({ key: Buffer.from("the last"), value: Buffer.from("one") });
    await eventually("the last write to be mirrored", { withinMs: WITHIN_MS }, async () => {
      const { count } = await target.range({ key: Buffer.from("the last") });
      return Number(count) === 1;
    });
    expect(await contentsOf(target)).toEqual(await contentsOf(source));
  } finally {
    await killAndWait(child);
    source.close();
    target.close();
  }
}

whereEtcdIsInstalled("etcdctl make-mirror", () => {
  let etcd: EtcdServer;
  let quorate: QuorateCluster;

  beforeAll(async () => {
    [etcd, quorate] = await Promise.all([EtcdServer.start(1), sharedCluster()]);
  }, 60_000);

  afterAll(() => etcd?.[Symbol.asyncDispose](), 30_000);

  it(
    "copies the keys of etcd to Quorate, with writes made meanwhile",
    async () => {
      await mirror(etcd.address, quorate.address());
    },
    3 * WITHIN_MS,
  );

  it(
    "copies the keys back to etcd",
    async () => {
      await mirror(quorate.address(), etcd.address);
    },
    3 * WITHIN_MS,
  );
});
