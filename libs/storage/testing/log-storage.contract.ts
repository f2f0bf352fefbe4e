import { randomChance, randomInteger, seededPrng, utf8 } from "@quorate/base";
import { boundaryValues } from "@quorate/testing";
import type { Configuration, Entry, EntryType, HardState, LogIndex, MemberId, Term } from "@quorate/raft";
import type { ExpectedLogOwner, LogBootstrap } from "../src/key-value-log-storage";
import type { LogColumn } from "../src/log-rows";
import type { LogIdentity, LogStorage, LogWrite } from "../src/log-storage";

/** A directory or disk for the log of one member. */
export interface LogStorageFixture {
  create(bootstrap: LogBootstrap): Promise<LogStorage>;
  open(expected?: ExpectedLogOwner, options?: { readonly tailBytesMax: number }): Promise<LogStorage>;
  /** Changes one byte of a row, or deletes the row. The log must be closed. */
  corrupt(column: LogColumn, key: Uint8Array, how: "flip" | "delete"): Promise<void>;
}

const identity: LogIdentity = {
  clusterId: 0xc0ffee_0000_0001n,
  clusterName: "north",
  memberId: 0xffff_ffff_ffff_fff1n as MemberId,
  memberName: "n1",
  directoryId: "d-1",
};
const configuration: Configuration = {
  incoming: [1n, 0xffff_ffff_ffff_fff1n] as MemberId[],
  outgoing: [],
  learners: [7n as MemberId],
};

/**
 * Tests that every {@link LogStorage} must pass. Call it at the top level of a spec file.
 *
 * @param newFixture Makes an empty fixture. Called once per test.
 */
export function logStorageContract(name: string, newFixture: () => Promise<LogStorageFixture>): void {
  describe(`${name} as a LogStorage`, () => {
    let fixture: LogStorageFixture;
    let log: LogStorage;

    beforeEach(async () => {
      fixture = await newFixture();
      log = await fixture.create({ identity, configuration });
    });

    afterEach(async () => {
      await log[Symbol.asyncDispose]();
    });

    const reopen = async (options?: { readonly tailBytesMax: number }): Promise<LogStorage> => {
      await log[Symbol.asyncDispose]();
      log = await fixture.open(undefined, options);
      return log;
    };
    const read = (from: number, to: number, bytesMax = 1_000): Entry[] =>
      log.read(from as LogIndex, to as LogIndex, bytesMax);
    const reopenFails = async (code: string, text: RegExp): Promise<void> => {
      const error: unknown = await fixture.open().then(
        () => "opened",
        (reason: unknown) => reason,
      );
      expect(error).toMatchObject({ code, message: expect.stringMatching(text) });
    };

    it("starts as the empty log of its member", () => {
      expect(log.start).toEqual({
        identity,
        incarnation: 1,
        hardState: { term: 0, vote: undefined, commit: 0 },
        configuration,
        compacted: { term: 0, index: 0 },
        compactedChain: 0,
        termRuns: [],
        tail: [],
        anchored: false,
      });
      expect(log.last).toEqual({ at: { term: 0, index: 0 }, chain: 0 });
    });

    it("remembers that it has an anchor", async () => {
      log.markAnchored();

      expect((await reopen()).start.anchored).toBe(true);
    });

    it("knows its last entry after every kind of change", async () => {
      const end = (entry: Entry) => ({ at: { term: entry.term, index: entry.index }, chain: entry.chain });
      const entries = [createEntry(1, 1, "a"), createEntry(2, 1, "b"), createEntry(3, 2, "c")];
      log.append([appendWrite(entries)]);
      expect(log.last).toEqual(end(entries[2]!));
      expect((await reopen()).last).toEqual(end(entries[2]!));

      log.append([{ truncateFrom: index(3), entries: [], hardState: undefined }]);
      expect(log.last).toEqual(end(entries[1]!));
      log.append([appendWrite([createEntry(3, 4, "d")])]);
      expect(log.last).toEqual(end(createEntry(3, 4, "d")));
      log.compact(index(3), configuration, 10);
      expect(log.last).toEqual(end(createEntry(3, 4, "d")));
      expect((await reopen()).last).toEqual(end(createEntry(3, 4, "d")));
    });

    it("counts its starts", async () => {
      const incarnations = [log.start.incarnation];
      for (let start = 0; start < 3; start += 1) incarnations.push((await reopen()).start.incarnation);

      expect(incarnations).toEqual([1, 2, 3, 4]);
    });

    it("returns entries of every type unchanged", async () => {
      const entries = [
        createEntry(1, 1, "", "empty"),
        createEntry(2, 1, "put", "command"),
        createEntry(3, 1, "voters", "configuration"),
        {
          ...createEntry(4, 1, ""),
          data: Uint8Array.from({ length: 256 }, (_, byte) => byte),
          chain: 0xffff_ffff,
        },
      ];
      log.append([appendWrite(entries)]);
      expect(read(1, 4).map(toComparable)).toEqual(entries.map(toComparable));

      await reopen();

      expect(read(1, 4).map(toComparable)).toEqual(entries.map(toComparable));
      expect(log.start.tail.map(toComparable)).toEqual(entries.map(toComparable));
    });

    it("changes its owner in one step with the entries about it", async () => {
      log.append([appendWrite([createEntry(1, 1), createEntry(2, 1)])]);
      const successor = {
        ...identity,
        clusterId: 0xdn,
        clusterName: "south",
        refoundedFrom: identity.clusterId,
      };
      const hardState = { term: 2 as Term, vote: identity.memberId, commit: index(3) };

      log.changeCluster(successor, {
        truncateFrom: undefined,
        entries: [createEntry(3, 2, "alone")],
        hardState,
      });
      await reopen();

      expect(log.start).toMatchObject({ identity: successor, hardState });
      expect(log.start.tail.map(toComparable)).toEqual(
        [createEntry(1, 1), createEntry(2, 1), createEntry(3, 2, "alone")].map(toComparable),
      );
    });

    it("reads a range, limited by bytes but with at least one entry", () => {
      log.append([appendWrite([1, 2, 3, 4, 5].map((index) => createEntry(index, 1, "0123456789")))]);

      expect(read(2, 4).map(({ index }) => index)).toEqual([2, 3, 4]);
      expect(read(2, 5, 30).map(({ index }) => index)).toEqual([2, 3, 4]);
      expect(read(2, 5, 29).map(({ index }) => index)).toEqual([2, 3]);
      expect(read(2, 5, 0).map(({ index }) => index)).toEqual([2]);
    });

    // Log blocks have 32 KiB, chunks of a scan 512 KiB, and the largest batch of requests 1 MiB.
    it("returns entries of every size, also after a restart", async () => {
      const sizes = [0, 1, ...boundaryValues(2 ** 15, 2 ** 19, 2 ** 20)];
      const entries = sizes.map((size, position) => ({
        ...createEntry(position + 1, 1),
        data: new Uint8Array(size).fill(position + 1),
      }));
      log.append([appendWrite(entries)]);
      const isIntact = (entry: Entry, position: number): boolean =>
        entry.index === position + 1 && Buffer.compare(entry.data, entries[position]!.data) === 0;

      expect(read(1, sizes.length, Infinity).map(isIntact)).toEqual(sizes.map(() => true));
      expect((await reopen({ tailBytesMax: Infinity })).start.tail.map(isIntact)).toEqual(
        sizes.map(() => true),
      );
      for (const [position, size] of sizes.entries())
        expect(read(position + 1, sizes.length, size)[0]?.index).toBe(position + 1);
    });

    it("replaces a suffix by other entries in one step", async () => {
      log.append([appendWrite([createEntry(1, 1), createEntry(2, 1), createEntry(3, 2), createEntry(4, 2)])]);

      log.append([{ truncateFrom: index(2), entries: [createEntry(2, 3, "new")], hardState: undefined }]);
      expect(read(1, 2).map(({ term }) => term)).toEqual([1, 3]);

      await reopen();
      expect(log.start.tail.map(toComparable)).toEqual(
        [createEntry(1, 1), createEntry(2, 3, "new")].map(toComparable),
      );
      expect(log.start.termRuns).toEqual([
        { term: 1, index: 1 },
        { term: 3, index: 2 },
      ]);
    });

    it("can be truncated to nothing", async () => {
      log.append([appendWrite([createEntry(1, 1), createEntry(2, 2)])]);
      log.append([{ truncateFrom: index(1), entries: [], hardState: undefined }]);

      await reopen();

      expect([log.start.tail, log.start.termRuns]).toEqual([[], []]);
      log.append([appendWrite([createEntry(1, 5)])]);
      expect(read(1, 1).map(({ term }) => term)).toEqual([5]);
    });

    it("remembers the first entry of each term", async () => {
      log.append([appendWrite([createEntry(1, 1), createEntry(2, 1)])]);
      log.append([appendWrite([createEntry(3, 4)]), appendWrite([createEntry(4, 4), createEntry(5, 6)])]);
      await reopen();
      log.append([appendWrite([createEntry(6, 6), createEntry(7, 9)])]);
      await reopen();

      expect(log.start.termRuns).toEqual([
        { term: 1, index: 1 },
        { term: 4, index: 3 },
        { term: 6, index: 5 },
        { term: 9, index: 7 },
      ]);
    });

    it.each([undefined, 3n, 0xffff_ffff_ffff_ffffn])("keeps the hard state with vote %s", async (vote) => {
      const hardState: HardState = {
        term: (2 ** 40) as Term,
        vote: vote as MemberId | undefined,
        commit: index(12),
      };
      log.append([{ truncateFrom: undefined, entries: [], hardState }]);

      await reopen();

      expect(log.start.hardState).toEqual(hardState);
    });

    it("applies a group of writes in their order", async () => {
      const hardStateOf = (term: number): HardState => ({
        term: term as Term,
        vote: undefined,
        commit: index(1),
      });
      log.append([
        {
          truncateFrom: undefined,
          entries: [createEntry(1, 1), createEntry(2, 1), createEntry(3, 1)],
          hardState: hardStateOf(1),
        },
        { truncateFrom: index(2), entries: [createEntry(2, 2, "second")], hardState: hardStateOf(2) },
        {
          truncateFrom: index(2),
          entries: [createEntry(2, 3, "third"), createEntry(3, 3)],
          hardState: hardStateOf(3),
        },
      ]);

      await reopen();

      expect(log.start.tail.map(toComparable)).toEqual(
        [createEntry(1, 1), createEntry(2, 3, "third"), createEntry(3, 3)].map(toComparable),
      );
      expect(log.start.hardState.term).toBe(3);
      expect(log.start.termRuns.map((run) => [run.term, run.index])).toEqual([
        [1, 1],
        [3, 2],
      ]);
    });

    it("starts with the newest entries within the limit of the tail, and at least the last and the uncommitted ones", async () => {
      log.append([
        appendWrite([1, 2, 3, 4, 5].map((entryIndex) => createEntry(entryIndex, 1, "0123456789"))),
      ]);
      const tailAt = async (tailBytesMax: number): Promise<number[]> =>
        (await reopen({ tailBytesMax })).start.tail.map((entry) => entry.index);
      const commitTo = (commit: number): void =>
        log.append([
          { ...appendWrite([]), hardState: { term: 1 as Term, vote: undefined, commit: index(commit) } },
        ]);

      commitTo(2);
      expect(await tailAt(0)).toEqual([3, 4, 5]);
      commitTo(5);
      expect(await tailAt(100)).toEqual([1, 2, 3, 4, 5]);
      expect(await tailAt(30)).toEqual([3, 4, 5]);
      expect(await tailAt(29)).toEqual([4, 5]);
      expect(await tailAt(0)).toEqual([5]);
      log.append([appendWrite([createEntry(6, 1)])]);
      expect(read(1, 6).length).toBe(6);
    });

    it.each([
      ["a gap", [createEntry(2, 1)]],
      ["a falling term", [createEntry(1, 2), createEntry(2, 1)]],
    ])("refuses %s as a bug of the caller", (_what, entries) => {
      expect(() => log.append([appendWrite(entries)])).toThrow(
        expect.objectContaining({ code: "invariant" }),
      );
    });

    describe("compaction", () => {
      const later = { ...configuration, learners: [] };
      const beginning = (): unknown => {
        const { compacted, compactedChain, termRuns, tail } = log.start;
        return [compacted, compactedChain, termRuns, tail.map((entry) => entry.index)];
      };

      beforeEach(() => {
        log.append([
          appendWrite(
            [1, 2, 3, 4, 5, 6].map((entryIndex) =>
              createEntry(entryIndex, entryIndex < 3 ? 1 : entryIndex < 6 ? 2 : 7),
            ),
          ),
        ]);
      });

      it("removes entries in steps and returns the new beginning each time", async () => {
        expect(log.compact(index(4), later, 3)).toEqual({ at: { term: 2, index: 3 }, chain: 1003 });
        expect(log.compact(index(4), later, 3)).toEqual({ at: { term: 2, index: 4 }, chain: 1004 });
        expect(log.compact(index(4), later, 3)).toEqual({ at: { term: 2, index: 4 }, chain: 1004 });
        expect(log.compact(index(2), later, 3)).toEqual({ at: { term: 2, index: 4 }, chain: 1004 });
        expect(read(4, 6)).toEqual([]);
        expect(read(5, 6).length).toBe(2);

        await reopen();

        const runs = [
          { term: 2, index: 5 },
          { term: 7, index: 6 },
        ];
        expect(beginning()).toEqual([{ term: 2, index: 4 }, 1004, runs, [5, 6]]);
        expect(log.start.configuration).toEqual(later);
      });

      it("may remove all entries, and the log continues after them", async () => {
        log.compact(index(6), later, 100);
        await reopen();
        expect(beginning()).toEqual([{ term: 7, index: 6 }, 1006, [], []]);

        log.append([appendWrite([createEntry(7, 7), createEntry(8, 9)])]);
        await reopen();

        expect(log.start.termRuns).toEqual([
          { term: 7, index: 7 },
          { term: 9, index: 8 },
        ]);
        expect(() => log.append([appendWrite([createEntry(9, 6)])])).toThrow(
          "terms never fall along the log",
        );
      });

      it("refuses entries that are not in the log", () => {
        expect(() => log.compact(index(7), later, 100)).toThrow("only what is in the log is removed");
      });

      it("restarts after a snapshot and keeps the hard state", async () => {
        const hardState: HardState = { term: 9 as Term, vote: 1n as MemberId, commit: index(3) };
        const snapshot = { term: 8 as Term, index: index(20), chain: 77, configuration: later };
        log.append([
          { truncateFrom: undefined, entries: [], hardState },
          {
            restart: { snapshot, keepsEntries: false },
            truncateFrom: undefined,
            entries: [createEntry(21, 9)],
            hardState: undefined,
          },
        ]);
        await reopen();

        expect(beginning()).toEqual([{ term: 8, index: 20 }, 77, [{ term: 9, index: 21 }], [21]]);
        expect([log.start.hardState, log.start.configuration]).toEqual([hardState, later]);
        expect(read(5, 5)).toEqual([]);
      });

      it("keeps entries after a snapshot that match it", async () => {
        const snapshot = { term: 2 as Term, index: index(3), chain: 1003, configuration: later };
        log.append([
          {
            restart: { snapshot, keepsEntries: true },
            truncateFrom: undefined,
            entries: [],
            hardState: undefined,
          },
        ]);
        await reopen();

        const runs = [
          { term: 2, index: 4 },
          { term: 7, index: 6 },
        ];
        expect(beginning()).toEqual([{ term: 2, index: 3 }, 1003, runs, [4, 5, 6]]);
      });
    });

    it("reads, truncates and restarts anywhere while entries come and old ones are removed", async () => {
      const prng = seededPrng(7);
      let term = 1;
      let first = 1;
      let last = 0;
      const indexes = (from: number, to: number): number[] =>
        Array.from({ length: to - from + 1 }, (_, offset) => from + offset);
      const all = new Map<number, Entry>();
      for (let step = 0; step < 400; step += 1) {
        const truncateFrom =
          randomChance(prng, 0.1) && last >= first ? index(randomInteger(prng, first, last)) : undefined;
        if (truncateFrom !== undefined) {
          term = term + 1;
          last = truncateFrom - 1;
        }
        const entries = indexes(last + 1, last + randomInteger(prng, 1, 6)).map((entryIndex) =>
          createEntry(entryIndex, term, `${entryIndex} in step ${step}`),
        );
        log.append([{ ...appendWrite(entries), truncateFrom }]);
        for (const entry of entries) all.set(entry.index, entry);
        last = entries.at(-1)!.index;
        if (randomChance(prng, 0.3)) {
          const upTo = randomInteger(prng, first - 1, Math.max(first - 1, last - 10));
          log.compact(index(upTo), configuration, 1_000);
          first = upTo + 1;
        }
        if (randomChance(prng, 0.05)) await reopen();
        const from = randomInteger(prng, first, last);
        const expected = indexes(from, last).map((entryIndex) => toComparable(all.get(entryIndex)!));
        expect(read(from, last, Infinity).map(toComparable)).toEqual(expected);
      }
      await reopen();
      expect(log.start.tail.map(toComparable)).toEqual(
        indexes(first, last).map((entryIndex) => toComparable(all.get(entryIndex)!)),
      );
    });

    describe("identity", () => {
      const { clusterId, memberId } = identity;

      it("opens for its member", async () => {
        await log[Symbol.asyncDispose]();

        log = await fixture.open({ clusterId, memberId });

        expect(log.start.identity).toEqual(identity);
      });

      it.each([
        ["member", { clusterId, memberId: 2n as MemberId }],
        ["cluster", { clusterId: 2n, memberId }],
      ])("refuses another %s and names both", async (_what, expected) => {
        await log[Symbol.asyncDispose]();

        const opening = fixture.open(expected);

        await expect(opening).rejects.toMatchObject({ code: "storage-identity" });
        await expect(opening).rejects.toThrow(
          /holds member fffffffffffffff1 \("n1"\) of cluster c0ffee00000001 \("north"\), but member (2|fffffffffffffff1) of cluster (2|c0ffee00000001) /,
        );
        expect((await reopen()).start.incarnation).toBe(2); // a refused start does not count
      });

      it("refuses a place without a member", async () => {
        const empty = await newFixture();

        await expect(empty.open()).rejects.toMatchObject({ code: "storage-identity" });
      });

      it("refuses to create a member where there is one", async () => {
        await log[Symbol.asyncDispose]();

        await expect(fixture.create({ identity, configuration })).rejects.toMatchObject({
          code: "storage-identity",
          message: expect.stringMatching(/holds member fffffffffffffff1/),
        });
      });
    });

    describe("corruption", () => {
      const entries = "log";

      beforeEach(async () => {
        const write = appendWrite(
          [1, 2, 3, 4].map((entryIndex) => createEntry(entryIndex, entryIndex < 3 ? 1 : 2, "0123456789")),
        );
        log.append([{ ...write, hardState: { term: 2 as Term, vote: undefined, commit: index(4) } }]);
        await log[Symbol.asyncDispose]();
      });

      it("of an entry in the tail keeps the log from opening", async () => {
        await fixture.corrupt(entries, entryKeyAt(3), "flip");

        await reopenFails("storage-corruption", /log entry 3 is corrupt/);
      });

      it("of an older entry is found by a read, and others stay readable", async () => {
        await fixture.corrupt(entries, entryKeyAt(2), "flip");
        await reopen({ tailBytesMax: 10 });

        expect(() => read(1, 4)).toThrow(expect.objectContaining({ code: "storage-corruption" }));
        expect(() => read(2, 2)).toThrow(/log entry 2 is corrupt/);
        expect(read(3, 4).length).toBe(2);
      });

      it.each([1, 2, 3])("by loss of entry %d is noticed", async (lost) => {
        await fixture.corrupt(entries, entryKeyAt(lost), "delete");

        await reopenFails("storage-corruption", new RegExp(`log entry ${lost} is missing`));
      });

      it("by loss of all entries since the last change of term is found", async () => {
        await fixture.corrupt(entries, entryKeyAt(4), "delete");
        await fixture.corrupt(entries, entryKeyAt(3), "delete");

        await reopenFails("storage-corruption", /log entry 3 is missing/);
      });

      const rows = ["identity", "hard-state", "incarnation", "compacted", "configuration", "turn"];
      it.each(rows)("of the %s row keeps the log from opening", async (key) => {
        await fixture.corrupt("meta", utf8(key), "flip");

        await reopenFails("storage-corruption", /row is corrupt/);
      });

      it("by loss of the identity row doesn't look like an empty place", async () => {
        await fixture.corrupt("meta", utf8("identity"), "delete");

        await reopenFails("storage-corruption", /identity row is missing/);
      });
    });

    it("refuses calls after `close`, and can be closed twice", async () => {
      log.append([appendWrite([createEntry(1, 1)])]);
      await log[Symbol.asyncDispose]();
      await log[Symbol.asyncDispose]();

      const closed = expect.objectContaining({ code: "storage-closed" });
      expect(() => log.append([appendWrite([createEntry(2, 1)])])).toThrow(closed);
      expect(() => read(1, 1)).toThrow(closed);
    });
  });
}

function index(value: number): LogIndex {
  return value as LogIndex;
}

function createEntry(
  entryIndex: number,
  term: number,
  data = `entry ${entryIndex}`,
  type: EntryType = "command",
): Entry {
  return { index: index(entryIndex), term: term as Term, type, data: utf8(data), chain: 1_000 + entryIndex };
}

function appendWrite(entries: readonly Entry[]): LogWrite {
  return { truncateFrom: undefined, entries, hardState: undefined };
}

/**
 * Returns an entry in a comparable form. Stores may return any kind of Uint8Array, so only the bytes are
 * compared.
 */
function toComparable(entry: Entry): unknown {
  return { ...entry, data: [...entry.data] };
}

function entryKeyAt(entryIndex: number): Uint8Array {
  const key = new Uint8Array(8);
  new DataView(key.buffer).setBigUint64(0, BigInt(entryIndex));
  return key;
}
