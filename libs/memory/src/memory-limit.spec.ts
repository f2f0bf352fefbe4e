import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { memoryBudget } from "./memory-budget";
import { containerMemory, resolveMemoryLimit } from "./memory-limit";
import { MEMORY_SETTINGS } from "./memory-settings";

const MIB = 1024 * 1024;

describe("--memory-limit", () => {
  const { schema } = MEMORY_SETTINGS.memoryLimit;

  it.each([
    ["384MiB", 384 * MIB],
    ["384Mi", 384 * MIB],
    ["1.5GiB", 1536 * MIB],
    ["400MB", 400_000_000],
    ["1g", 1_000_000_000],
    ["335544320", 320 * MIB],
  ])("reads %s", (given, bytes) => expect(schema.parse(given)).toBe(bytes));

  it.each(["319MiB", "384", "0", "-1GiB", "GiB", "1XB", "9999999999999999TiB"])(
    "refuses %s, and names the least",
    (given) => {
      expect(schema.safeParse(given).error?.issues[0]?.message).toContain("at least 320MiB");
    },
  );
});

describe("resolveMemoryLimit", () => {
  it.each([
    ["the option", 384, 8192, 1024, { bytes: 384 * MIB, source: "option" }],
    ["the container", undefined, 8192, 1024, { bytes: 1024 * MIB, source: "container" }],
    ["half of the machine", undefined, 8192, Infinity, { bytes: 4096 * MIB, source: "machine" }],
    ["the least on a small machine", undefined, 400, Infinity, { bytes: 320 * MIB, source: "machine" }],
    ["a container below the option", 2048, 8192, 512, { bytes: 512 * MIB, source: "container" }],
    [
      "the least in a smaller container",
      undefined,
      8192,
      200,
      { bytes: 320 * MIB, source: "container", availableBytes: 200 * MIB },
    ],
  ])("takes %s", (_what, given, machine, container, limit) => {
    const available = { machineBytes: machine * MIB, containerBytes: container * MIB };
    expect(resolveMemoryLimit(given && given * MIB, available)).toEqual(limit);
  });
});

describe("containerMemory", () => {
  const V1 = "5:cpu,cpuacct:/x\n4:memory:/docker/abc\n0::/\n";

  it.each([
    ["its own group", "0::/\n", { "memory.max": "1000\n" }, 1000],
    ["a group above", "0::/pod/one\n", { "pod/one/memory.max": "max\n", "pod/memory.max": "900\n" }, 900],
    ["memory.high", "0::/a\n", { "a/memory.max": "900\n", "a/memory.high": "800\n" }, 800],
    ["version 1", V1, { "memory/docker/abc/memory.limit_in_bytes": "700\n" }, 700],
    ["version 1 inside Docker", V1, { "memory/memory.limit_in_bytes": "600\n" }, 600],
    ["no group", "0::/a\n", { "a/memory.max": "max\n" }, Infinity],
    ["a system without groups", "", {}, Infinity],
  ])("finds the limit of %s", (_what, groups, files: Record<string, string>, bytes) => {
    const root = mkdtempSync(join(tmpdir(), "quorate-groups-"));
    try {
      for (const [name, text] of Object.entries({ ...files, "../../../proc/self/cgroup": groups })) {
        const path = join(root, "sys/fs/cgroup", name);
        mkdirSync(dirname(path), { recursive: true });
        writeFileSync(path, text);
      }
      expect(containerMemory(root)).toBe(bytes);
    } finally {
      rmSync(root, { recursive: true });
    }
  });
});

describe("memoryBudget", () => {
  const budgetOf = (mib: number) => memoryBudget(undefined, { bytes: mib * MIB, source: "option" });

  it.each([256, 384, 512, 1024, 4096])(
    "gives memtables and caches at most half of what is spare in %d MiB",
    (mib) => {
      const { stateMemtableBytes, logMemtableBytes, blockCacheBytes, logCacheBytes, ...rest } = budgetOf(mib);
      const databases = stateMemtableBytes + logMemtableBytes + blockCacheBytes + logCacheBytes;
      const rows = rest.entryCacheBytes + rest.keyValueCache.bytesMin + rest.eventWindowBytes;
      expect(databases + rows).toBeLessThanOrEqual(((mib - 176) * MIB) / 2);
    },
  );

  it("has the full sizes from 2 GiB on, and caches that grow further", () => {
    expect(budgetOf(2048)).toMatchObject({
      queueBytes: 128 * MIB,
      incompleteBytes: 256 * MIB,
      largeResponseBytes: 512 * MIB,
      largeRequestBytes: undefined,
      entryCacheBytes: 16 * MIB,
      keyValueCache: { bytesMin: 32 * MIB, bytesMax: 936 * MIB },
      watchStreamBytes: MIB,
      connections: 50_000,
    });
    expect(budgetOf(8192).blockCacheBytes).toBeGreaterThan(4 * budgetOf(2048).blockCacheBytes);
  });
});
