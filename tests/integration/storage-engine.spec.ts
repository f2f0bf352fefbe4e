import { readFileSync } from "node:fs";
import { basename } from "node:path";

import { loadEngine, processorLevel } from "@quorate/storage-rocksdb";

import { startOnFaultyDisks } from "../harness/faulty-disks";
import { LinkedCluster } from "../harness/linked-cluster";
import { describeWithPreloading } from "../harness/preloaded-library";

const isPortable = process.env["QUORATE_TIER"] === "portable" || processorLevel() !== "avx2";
const expected = isPortable ? "engine.node" : "@nxtedition+rocksdb.node";

/** The names of RocksDB's libraries that a process has loaded. */
function enginesOf(pid: number): string[] {
  const paths = readFileSync(`/proc/${pid}/maps`, "utf8").match(/\/.*rocksdb.*\.node$/gm) ?? [];
  return [...new Set(paths.map((path) => basename(path)))];
}

// Goal: `npm run test:portable` really tests the portable RocksDB, and other runs compile nothing where the
// prebuilt one runs. A variable of glibc makes the choice, and a process that doesn't inherit it would take
// the prebuilt one unnoticed. Method: Linux lists the files that a process has loaded. The tests of power
// loss and of chaos start their members in different ways, so both are checked.
describeWithPreloading(`the ${isPortable ? "portable" : "prebuilt"} RocksDB`, () => {
  it("is loaded by the specs", () => {
    loadEngine();
    expect(enginesOf(process.pid)).toEqual([expected]);
  });

  it.each([
    ["power loss", () => startOnFaultyDisks({ members: 1 })],
    ["chaos", () => LinkedCluster.start({ members: 1, brokers: 1, gateways: 1, fanouts: 1, direct: false })],
  ])("is loaded by a member in the tests of %s, also after a restart", async (_tests, start) => {
    await using cluster = await start();
    expect(enginesOf(cluster.process("n1").pid!)).toEqual([expected]);
    await cluster.control("kill", "n1");
    await cluster.control("start", "n1");
    await cluster.untilWritable(40_000);
    expect(enginesOf(cluster.process("n1").pid!)).toEqual([expected]);
  });
});
