import { readFile, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { run, type ProcessResult } from "../../harness/child-process";
import { EtcdClient, etcdMethods } from "../../harness/etcd-client";
import { QuorateCluster } from "../../harness/quorate-cluster";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import { temporaryDirectory } from "../../harness/temporary-directory";
import { WriteLoad } from "../support/write-load";

const KEYS = 2000;
const EVERYTHING = { key: Buffer.of(0), rangeEnd: Buffer.of(0) };
const TTL_SECONDS = 3600;
const LEASE = 0x5eed;

function quorate(cluster: QuorateCluster, ...args: readonly string[]): Promise<ProcessResult> {
  return run(nodeExecutable, [serviceMain("quorate"), ...args, "--data-dir", cluster.dataDir], {
    timeoutMs: 60_000,
  });
}

/** Binary keys, large values, keys of a lease, and deleted keys. */
async function load(client: EtcdClient): Promise<void> {
  await client.deleteRange(EVERYTHING);
  await client.leaseGrant({ ID: LEASE, TTL: TTL_SECONDS });
  const key = (at: number): Buffer => Buffer.from([at % 7 === 0 ? 0xff : 0x61, at >> 8, at & 0xff]);
  const put = (at: number) => ({
    requestPut: {
      key: key(at),
      value: at % 100 === 0 ? Buffer.alloc(200_000, at) : Buffer.from(`value ${at}`),
      lease: at % 10 === 0 ? LEASE : 0,
    },
  });
  for (let from = 0; from < KEYS; from += 20)
    await client.txn({ success: Array.from({ length: 20 }, (_, at) => put(from + at)) });
  for (let at = 5; at < KEYS; at += 50) await client.deleteRange({ key: key(at) });
}

/** Every key with its value and lease, as text. */
async function contentsOf(client: EtcdClient, revision = 0): Promise<string[]> {
  const { kvs } = await client.range({ ...EVERYTHING, revision });
  const hex = (bytes: Uint8Array | null | undefined): string => Buffer.from(bytes ?? []).toString("hex");
  return kvs.map(({ key, value, lease }) => `${hex(key)}=${hex(value)}@${String(lease)}`);
}

describe("export and import", () => {
  it("copy the keys and leases of one revision into another cluster during writes", async () => {
    await using directory = await temporaryDirectory("export");
    const file = join(directory.path, "keys.jsonl");
    const [source, target] = await Promise.all([
      QuorateCluster.start({ members: 1 }),
      QuorateCluster.start({ members: 1 }),
    ]);
    await using _source = source;
    await using _target = target;
    const [from, to] = [source, target].map((cluster) => new EtcdClient({ address: cluster.address() }));
    await load(from!);
    const writes = new WriteLoad({ prefix: "b/", writers: 4 }, from!);
    await writes.untilAcknowledged(20, 10_000);

    const exported = await quorate(source, "export", "--output", file);
    await writes.stop();
    expect(exported).toMatchObject({ exitCode: 0 });
    const text = await readFile(file, "utf8");
    const { revision } = JSON.parse(text.slice(0, text.indexOf("\n"))) as { revision: number };
    expect((await stat(file)).mode & 0o777).toBe(0o600);
    // A second import keeps the existing keys unless a flag allows more.
    expect(await quorate(source, "export", "--output", file)).toMatchObject({ exitCode: 1 });
    const again = ["export", "--output", file, "--force", "--rev", String(revision)];
    expect(await quorate(source, ...again)).toMatchObject({ exitCode: 0 });

    const corrupt = join(directory.path, "damaged.jsonl");
    await writeFile(corrupt, text.slice(0, text.lastIndexOf("\n", text.length - 2) + 1));
    await to!.deleteRange(EVERYTHING);
    expect(await quorate(target, "import", corrupt)).toMatchObject({
      exitCode: 1,
      stderr: expect.stringContaining("is cut short") as string,
    });
    expect(await contentsOf(to!)).toEqual([]);

    expect(await quorate(target, "import", file)).toMatchObject({ exitCode: 0 });
    expect(await contentsOf(to!)).toEqual(await contentsOf(from!, revision));
    const { grantedTTL, TTL } = await to!.call(etcdMethods.leaseTimeToLive, { ID: LEASE });
    const exportedTtl = /"remainingTtl":(\d+)/.exec(await readFile(file, "utf8"))![1];
    expect(String(grantedTTL)).toBe(exportedTtl);
    expect(Number(TTL)).toBeGreaterThan(TTL_SECONDS - 100);
    const { stdout } = await quorate(source, "export", "a", "--prefix", "--rev", String(revision));
    expect(stdout.trimEnd().split("\n").at(-1)).toMatch(
      /^\{"keys":16\d\d,"leases":1,"sha256":"[0-9a-f]{64}"\}$/,
    );

    await from!.compact({ revision: revision + 1 });
    expect(await quorate(source, "export", "--rev", String(revision))).toMatchObject({
      exitCode: 1,
      stderr: expect.stringContaining(`Revision ${revision} has been compacted`) as string,
    });
    from!.close();
    to!.close();
  }, 120_000);

  it("refuse a value that is too large, before anything is written", async () => {
    await using directory = await temporaryDirectory("import");
    await using cluster = await QuorateCluster.start({ members: 1 });
    const client = new EtcdClient({ address: cluster.address() });
    await client.deleteRange(EVERYTHING);
    const file = join(directory.path, "keys.jsonl");
    const small = Array.from({ length: 300 }, (_, at) => ({ key: `a${at}`, value: "v" }));
    for (const bytes of [1_600_000, 9_000_000]) {
      const lines = [...small, { key: "large", value: "v".repeat(bytes) }].map((line) =>
        JSON.stringify(line),
      );
      await writeFile(file, lines.join("\n"));
      const atAddress = [serviceMain("quorate"), "import", file, "--endpoints", cluster.address()];
      for (const refused of [
        await quorate(cluster, "import", file),
        await run(nodeExecutable, atAddress, { timeoutMs: 60_000 }),
      ])
        expect(refused).toMatchObject({
          exitCode: 1,
          stderr: expect.stringContaining(`"large" has 5 bytes and a value of ${bytes} bytes`) as string,
        });
      expect(await contentsOf(client)).toEqual([]);
    }
    const withLongKey = [...small, { key: "z".repeat(8193), value: "v" }];
    await writeFile(file, withLongKey.map((line) => JSON.stringify(line)).join("\n"));
    expect((await quorate(cluster, "import", file)).stderr).toMatch(/key is too large[^]*Leave this key out/);
    expect(await contentsOf(client)).toEqual([]);
    client.close();
  }, 120_000);
});
