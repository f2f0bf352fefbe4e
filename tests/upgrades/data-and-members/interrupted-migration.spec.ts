// Goal: the data of every release open whole, whatever interrupts their migration. Method: a development
// cluster whose raft-node gets the directory of the release back.
import { cpSync, existsSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { run } from "../../harness/child-process";
import { EtcdClient } from "../../harness/etcd-client";
import { compileLibrary, describeWithPreloading } from "../../harness/preloaded-library";
import { QuorateCluster } from "../../harness/quorate-cluster";
import { fillUp, onLinuxAsRoot, smallFileSystem } from "../../harness/small-file-system";
import { RELEASES, unpacked } from "./archives";
import { observe } from "./data-scenario";
import { expectedOf } from "./open-data";
import { eventually } from "../../harness/eventually";

const TEST_MS = 120_000;
const BALLAST_BYTES = 32 * 1024 * 1024;
/** The gateway and the fan-out restart too, because they must not remember the terms of the first start. */
const PROCESSES = ["n1", "fanout1", "gateway1"];

const IN_LOG = [{ KILL_AT_PATH: "*/raft/*.log" }];
/** Before the new record replaces the old one, and before the old files are removed. */
const IN_RECORD = [
  { KILL_AT_PATH: "*/lifecycle.json.new" },
  { KILL_AT_PATH: "*/lifecycle.json.new", KILL_SKIPS: "1" },
];

/** The first release kept no record. */
const hasRecord = (nodeDir: string): boolean => existsSync(join(nodeDir, "founding.json"));

/**
 * @param interrupt Gets the cluster with its raft-node down, and a copy of the release's directory that it
 *   must put in place.
 */
async function expectWholeAfter(
  release: string,
  interrupt: (cluster: QuorateCluster, original: string, nodeDir: string) => Promise<void>,
): Promise<void> {
  await using archive = await unpacked(`${release}-1.tar.gz`);
  const directory = await unpacked(`${release}-1.tar.gz`);
  const flags = ["--ballast-bytes", `${BALLAST_BYTES}`];
  await using cluster = await QuorateCluster.start({ members: 1, directory, keepData: true, flags });
  const nodeDir = join(cluster.dataDir, "n1");
  for (const name of PROCESSES) await cluster.control("kill", name);
  rmSync(nodeDir, { recursive: true });
  const original = join(archive.path, "data/n1");
  await interrupt(cluster, original, nodeDir);

  for (const name of PROCESSES) await cluster.control("start", name);
  await cluster.untilWritable(60_000);
  using cleanUp = new DisposableStack();
  const client = cleanUp.adopt(new EtcdClient({ address: cluster.address() }), (opened) => opened.close());
  const expected = expectedOf(archive);
  expect(await observe(client, cluster.address(), expected)).toEqual(expected);
  if (!hasRecord(original)) return;
  expect(JSON.parse(readFileSync(join(nodeDir, "lifecycle.json"), "utf8"))).toMatchObject({ format: 2 });
  expect(existsSync(join(nodeDir, "founding.json"))).toBe(false);
}

describeWithPreloading("a member that is killed in each migration", () => {
  it.each(RELEASES)(
    "keeps all data of %s",
    (release) =>
      expectWholeAfter(release, async (cluster, original, nodeDir) => {
        cpSync(original, nodeDir, { recursive: true });
        const [program = "", ...args] = cluster.process("n1").command;
        for (const kill of hasRecord(original) ? [...IN_LOG, ...IN_RECORD] : IN_LOG) {
          const environment = { ...kill, LD_PRELOAD: compileLibrary("kill-at-sync") };
          // A timeout kills too, so it must not come before that of the test.
          const killed = await run(program, args, { timeoutMs: TEST_MS, environment });
          expect([kill, killed.signal]).toEqual([kill, "SIGKILL"]);
        }
        // The state gets its format and the cluster version without a sync.
        const raises = (): number => cluster.logOf("n1").split('"cluster version"').length;
        const before = raises();
        await cluster.control("start", "n1");
        await eventually("the raise", { withinMs: 60_000, everyMs: 5 }, () => raises() > before);
        await cluster.control("kill", "n1");
      }),
    TEST_MS,
  );
});

onLinuxAsRoot("a member that is upgraded on a full disk", () => {
  it.each(RELEASES)(
    "keeps all data of %s",
    async (release) => {
      await using disk = await smallFileSystem("64m");
      const onDisk = join(disk.path, "n1");
      await expectWholeAfter(release, async (_cluster, original, nodeDir) => {
        cpSync(original, onDisk, { recursive: true });
        writeFileSync(join(onDisk, "ballast"), Buffer.alloc(BALLAST_BYTES));
        fillUp(join(disk.path, "others"));
        symlinkSync(onDisk, nodeDir);
      });
    },
    TEST_MS,
  );
});
