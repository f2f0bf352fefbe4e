import { utf8 } from "@quorate/base";
import type { Entry, LogIndex, MemberId, Term } from "@quorate/raft";
import { ENTRY_COLUMNS } from "../src/entry-columns";
import { decodeIdentityRow, encodeIdentityRow, LOG_FORMAT, META_KEYS, type LogColumn } from "../src/log-rows";
import { logStorageContract } from "../testing/log-storage.contract";
import { MemoryKeyValueStore } from "../src/memory-key-value-store";
import { MemoryLogDisk, MemoryLogStorage } from "../testing/memory-log-storage";

const foundation = {
  identity: { clusterId: 1n, clusterName: "c", memberId: 1n as MemberId, memberName: "m", directoryId: "d" },
  configuration: { incoming: [1n as MemberId], outgoing: [], learners: [] },
};

logStorageContract("MemoryLogStorage", async () => {
  const disk = new MemoryLogDisk();
  return {
    create: async (given) => MemoryLogStorage.create(disk, given),
    open: async (expected, options) => MemoryLogStorage.open(disk, expected, options),
    corrupt: async (column, key, how) => {
      await using store = new MemoryKeyValueStore(disk);
      const batch = store.batch();
      if (how === "delete") batch.del(column, key);
      else {
        const row = new Uint8Array(store.get(column, key)!);
        row[row.length - 1]! ^= 1;
        batch.put(column, key, row);
      }
      batch.write({ sync: true });
    },
  };
});

describe("MemoryLogStorage on a disk that crashes", () => {
  it("loses no appended entry", () => {
    const disk = new MemoryLogDisk();
    const log = MemoryLogStorage.create(disk, foundation);
    const entry = {
      index: 1 as LogIndex,
      term: 1 as Term,
      type: "command",
      data: utf8("x"),
      chain: 1,
    } as const;
    log.append([{ truncateFrom: undefined, entries: [entry], hardState: undefined }]);
    expect(disk.unsyncedBatches).toBe(0);

    disk.crash(0);

    const restarted = MemoryLogStorage.open(disk).start;
    expect([restarted.incarnation, restarted.tail]).toEqual([2, [entry]]);
  });
});

describe("a log with two columns of entries", () => {
  it("loses the removed entries, and nothing else if the machine crashes before they are gone", () => {
    const disk = new MemoryLogDisk();
    void MemoryLogStorage.create(disk, foundation)[Symbol.asyncDispose]();
    const stored = (): number =>
      ENTRY_COLUMNS.reduce((sum, column) => sum + disk.durableTree(column).size, 0);
    for (let last = 10; last <= 200; last += 10) {
      const log = MemoryLogStorage.open(disk);
      const entries = Array.from({ length: 10 }, (_, at) => ({
        ...{
          index: (last - 9 + at) as LogIndex,
          term: 1 as Term,
          type: "command",
          data: utf8("x"),
          chain: 1,
        },
      })) as Entry[];
      log.append([{ truncateFrom: undefined, entries, hardState: undefined }]);
      log.compact((last - 5) as LogIndex, foundation.configuration, 1_000);
      // The deletion of the other column's rows was not synced. Every third crash loses it.
      disk.crash(last % 30 === 0 ? 0 : disk.unsyncedBatches);
      expect(disk.end.index).toBe(last);
    }
    expect(MemoryLogStorage.open(disk).start.tail.map(({ index }) => index)).toEqual([
      196, 197, 198, 199, 200,
    ]);
    expect(stored()).toBeLessThan(30);
  });
});

describe("a log of format 1", () => {
  const entries = (from: number): Entry[] =>
    Array.from({ length: 10 }, (_, at) => ({
      ...{ index: (from + at) as LogIndex, term: 1 as Term },
      ...{ type: "command", data: utf8(`${from + at}`), chain: 1 },
    }));

  it("is raised when it is opened, keeps its entries, and is compacted like any other", async () => {
    const disk = new MemoryLogDisk();
    MemoryLogStorage.create(disk, foundation).append([
      { truncateFrom: undefined, entries: entries(1), hardState: undefined },
    ]);
    disk.crash(0);
    await withRows(disk, (store) => {
      const batch = store.batch();
      batch.put("meta", META_KEYS.identity, encodeIdentityRow(META_KEYS.identity, foundation.identity, 1));
      batch.del("meta", META_KEYS.turn);
      batch.write({ sync: true });
    });
    expect(disk.durableTree("log").size).toBe(10);

    const log = MemoryLogStorage.open(disk);
    expect(log.start.tail).toEqual(entries(1));
    for (const from of [11, 21]) {
      log.append([{ truncateFrom: undefined, entries: entries(from), hardState: undefined }]);
      log.compact((from - 1) as LogIndex, foundation.configuration, 1_000);
    }
    disk.crash(disk.unsyncedBatches);

    const key = META_KEYS.identity;
    expect(await withRows(disk, (store) => decodeIdentityRow(key, store.get("meta", key)!))).toEqual({
      format: LOG_FORMAT,
      identity: foundation.identity,
    });
    expect(MemoryLogStorage.open(disk).start.tail).toEqual(entries(21));
    expect(disk.durableTree("log").size).toBe(0);
  });
});

describe("a log of a newer format", () => {
  it("is refused, and nothing in it is changed", async () => {
    const disk = new MemoryLogDisk();
    MemoryLogStorage.create(disk, foundation);
    disk.crash(0);
    await withRows(disk, (store) => {
      const row = encodeIdentityRow(META_KEYS.identity, foundation.identity, LOG_FORMAT + 1);
      const batch = store.batch();
      batch.put("meta", META_KEYS.identity, row);
      batch.write({ sync: true });
    });
    const rows = (): Promise<string> =>
      withRows(disk, (store) => Buffer.from(store.get("meta", META_KEYS.incarnation)!).toString("hex"));
    const before = await rows();

    expect(() => MemoryLogStorage.open(disk)).toThrow(
      expect.objectContaining({
        code: "unsupported-version",
        message: expect.stringContaining(`format ${LOG_FORMAT + 1}`),
      }),
    );
    expect(await rows()).toBe(before);
  });
});

async function withRows<T>(
  disk: MemoryLogDisk,
  use: (store: MemoryKeyValueStore<LogColumn>) => T,
): Promise<T> {
  await using store = new MemoryKeyValueStore(disk);
  return use(store);
}

describe("an empty disk", () => {
  it("is refused as a member's log, with or without an expected member: a member that lost its log must not return under its id", () => {
    const expected = { clusterId: 1n, memberId: 2n as MemberId };
    for (const whose of [expected, undefined])
      expect(() => MemoryLogStorage.open(new MemoryLogDisk(), whose)).toThrow(/there is no member in it/);
  });
});
