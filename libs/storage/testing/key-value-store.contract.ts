import { EMPTY_BYTES, randomChance, randomInteger, seededPrng, decodeUtf8, utf8 } from "@quorate/base";
import { boundaryValues } from "@quorate/testing";
import type { KeyValueIterator, KeyValueScanOptions, KeyValueStore } from "../src/key-value-store";

export type ContractColumn = "one" | "two";

/** A directory or disk in which a store with the columns "one" and "two" can be opened repeatedly. */
export interface KeyValueStoreFixture {
  open(): Promise<KeyValueStore<ContractColumn>>;
}

/**
 * Tests that every {@link KeyValueStore} must pass. Call it at the top level of a spec file.
 *
 * @param newFixture Makes an empty fixture. Called once per test.
 */
export function keyValueStoreContract(name: string, newFixture: () => Promise<KeyValueStoreFixture>): void {
  describe(`${name} as a KeyValueStore`, () => {
    let fixture: KeyValueStoreFixture;
    let store: KeyValueStore<ContractColumn>;

    beforeEach(async () => {
      fixture = await newFixture();
      store = await fixture.open();
    });

    afterEach(async () => {
      await store[Symbol.asyncDispose]();
    });

    const put = (column: ContractColumn, rows: Readonly<Record<string, string>>): void => {
      const batch = store.batch();
      for (const [key, value] of Object.entries(rows)) batch.put(column, utf8(key), utf8(value));
      batch.write({ sync: false });
    };
    const get = (key: string, column: ContractColumn = "one"): string | undefined => {
      const value = store.get(column, utf8(key));
      return value === undefined ? undefined : decodeUtf8(value);
    };
    const keys = (from: string, to?: string, options?: KeyValueScanOptions): string => {
      using rows = store.scan("one", utf8(from), to === undefined ? undefined : utf8(to), options);
      return remainingKeys(rows);
    };

    describe("reads", () => {
      it("finds a value, and only in its column", () => {
        put("one", { a: "1" });

        expect(get("a")).toBe("1");
        expect(get("a", "two")).toBeUndefined();
      });

      it("answers many keys in the requested order, with undefined for missing ones", () => {
        put("one", { a: "1", b: "2" });

        const values = store.getMany("one", [utf8("b"), utf8("x"), utf8("a"), utf8("b")]);

        expect(values.map((value) => value && decodeUtf8(value))).toEqual(["2", undefined, "1", "2"]);
        expect(store.getMany("one", [])).toEqual([]);
      });

      it("distinguishes an empty value from a missing one", () => {
        put("one", { a: "" });

        expect(store.get("one", utf8("a"))?.length).toBe(0);
        expect(store.getMany("one", [utf8("a"), utf8("b")]).map((value) => value?.length)).toEqual([
          0,
          undefined,
        ]);
      });

      it("keep keys and values unchanged", () => {
        const everyByte = Uint8Array.from({ length: 256 }, (_, byte) => byte);
        const batch = store.batch();
        batch.put("one", everyByte, everyByte);
        batch.put("one", EMPTY_BYTES, Uint8Array.of(0));
        batch.write({ sync: false });

        expect([...store.get("one", everyByte)!]).toEqual([...everyByte]);
        expect([...store.get("one", EMPTY_BYTES)!]).toEqual([0]);
      });

      // Log blocks have 32 KiB, chunks of a scan 512 KiB, and the largest request 1.5 MiB.
      describe.each(boundaryValues(2 ** 15, 2 ** 19, 1.5 * 2 ** 20))("rows of %i bytes", (size) => {
        it.each([
          ["the key", size, 0],
          ["the value", 1, size - 1],
          ["both", size >> 1, size - (size >> 1)],
        ])("are read and scanned completely, beside small ones: %s", (_what, keyBytes, valueBytes) => {
          const rows = [1, 2, 3].map((rowNumber) => {
            const key = new Uint8Array(rowNumber === 2 ? keyBytes : 1).fill(rowNumber);
            return { key, value: new Uint8Array(rowNumber === 2 ? valueBytes : 1).fill(rowNumber + 3) };
          });
          const batch = store.batch();
          for (const { key, value } of rows) batch.put("one", key, value);
          batch.write({ sync: false });

          const isSame = (bytes: Uint8Array | undefined, expected: Uint8Array): boolean =>
            bytes !== undefined && Buffer.compare(bytes, expected) === 0;
          expect(rows.map(({ key, value }) => isSame(store.get("one", key), value))).toEqual([
            true,
            true,
            true,
          ]);
          const many = store.getMany(
            "one",
            rows.map(({ key }) => key),
          );
          expect(rows.map(({ value }, position) => isSame(many[position], value))).toEqual([
            true,
            true,
            true,
          ]);
          for (const reverse of [false, true]) {
            using scanned = store.scan("one", EMPTY_BYTES, undefined, { reverse });
            for (const { key, value } of reverse ? rows.toReversed() : rows) {
              const row = scanned.next();
              expect([isSame(row?.key, key), isSame(row?.value, value)]).toEqual([true, true]);
            }
            expect(scanned.next()).toBeUndefined();
          }
        });
      });

      it("copies the bytes of a view, not its whole buffer", () => {
        const shared = utf8("xxkeyvaluexx");
        const batch = store.batch();
        batch.put("one", shared.subarray(2, 5), shared.subarray(5, 10));
        batch.write({ sync: false });
        shared.fill(0);

        expect(get("key")).toBe("value");
      });
    });

    describe("batches", () => {
      it("apply their operations in order, so the last one on a key counts", () => {
        const batch = store.batch();
        batch.put("one", utf8("a"), utf8("1"));
        batch.del("one", utf8("a"));
        batch.put("one", utf8("b"), utf8("1"));
        batch.put("one", utf8("b"), utf8("2"));
        batch.del("one", utf8("c"));
        batch.put("one", utf8("c"), utf8("3"));
        batch.write({ sync: false });

        expect([get("a"), get("b"), get("c")]).toEqual([undefined, "2", "3"]);
      });

      it("are invisible before they are written, and then visible in every column", () => {
        put("one", { gone: "1" });
        const batch = store.batch();
        batch.put("one", utf8("a"), utf8("1"));
        batch.put("two", utf8("a"), utf8("2"));
        batch.del("one", utf8("gone"));
        expect([get("a"), get("gone")]).toEqual([undefined, "1"]);

        batch.write({ sync: true });

        expect([get("a"), get("a", "two"), get("gone")]).toEqual(["1", "2", undefined]);
      });

      it("copy keys and values at once, so that the memory can be used again", () => {
        const key = utf8("a");
        const value = utf8("1");
        const batch = store.batch();
        batch.put("one", key, value);
        key.set(utf8("b"));
        value.set(utf8("2"));
        batch.put("one", key, value);
        batch.del("one", key);
        key.set(utf8("c"));
        batch.put("one", key, value);
        key.fill(0);
        value.fill(0);
        batch.write({ sync: false });

        expect([get("a"), get("b"), get("c")]).toEqual(["1", undefined, "2"]);
      });

      it("are empty after a write and can be reused", () => {
        const batch = store.batch();
        batch.put("one", utf8("a"), utf8("1"));
        expect(batch.size).toBe(1);
        batch.write({ sync: false });
        expect(batch.size).toBe(0);
        put("one", { a: "later" });

        batch.put("one", utf8("b"), utf8("2"));
        batch.write({ sync: false });

        expect([get("a"), get("b")]).toEqual(["later", "2"]);
      });

      it("are empty after `clear`", () => {
        const batch = store.batch();
        batch.put("one", utf8("a"), utf8("1"));
        batch.clear();
        expect(batch.size).toBe(0);
        batch.write({ sync: false });

        expect(get("a")).toBeUndefined();
      });

      it("stay separate if two are filled at the same time", () => {
        const first = store.batch();
        const second = store.batch();
        first.put("one", utf8("a"), utf8("first"));
        second.put("one", utf8("a"), utf8("second"));
        second.write({ sync: false });
        expect(get("a")).toBe("second");

        first.write({ sync: false });

        expect(get("a")).toBe("first");
      });
    });

    describe("scans", () => {
      beforeEach(() => put("one", { a: "1", b: "2", ba: "3", c: "4", d: "5" }));

      it("go in byte order from the first key (included) to the last (excluded)", () => {
        expect(keys("")).toBe("a b ba c d");
        expect(keys("b", "d")).toBe("b ba c");
        expect(keys("aa", "bb")).toBe("b ba");
        expect(keys("e")).toBe("");
      });

      it("are empty if the range is empty or reversed", () => {
        expect(keys("b", "b")).toBe("");
        expect(keys("c", "b")).toBe("");
        expect(keys("c", "b", { reverse: true })).toBe("");
      });

      it("go backwards with the same bounds", () => {
        expect(keys("", undefined, { reverse: true })).toBe("d c ba b a");
        expect(keys("b", "d", { reverse: true })).toBe("c ba b");
      });

      it("order by unsigned bytes, with a prefix before longer keys", () => {
        const ordered = [[0], [0, 0], [0, 255], [1], [127], [128], [255], [255, 0], [255, 255]];
        const batch = store.batch();
        for (const key of [...ordered].reverse()) batch.put("two", Uint8Array.from(key), Uint8Array.of(1));
        batch.write({ sync: false });

        using up = store.scan("two", EMPTY_BYTES, undefined);
        using down = store.scan("two", EMPTY_BYTES, undefined, { reverse: true });

        expect(readAllRows(up).map(({ key }) => [...key])).toEqual(ordered);
        expect(readAllRows(down).map(({ key }) => [...key])).toEqual([...ordered].reverse());
      });

      it("return values, or empty ones for keys only", () => {
        using rows = store.scan("one", utf8("a"), undefined);
        using keysOnly = store.scan("one", utf8("a"), undefined, { keysOnly: true });

        expect(readAllRows(rows).map(({ value }) => decodeUtf8(value))).toEqual(["1", "2", "3", "4", "5"]);
        expect(readAllRows(keysOnly).map(({ value }) => value.length)).toEqual([0, 0, 0, 0, 0]);
      });

      it("show the rows as they were at the beginning", () => {
        using rows = store.scan("one", utf8("b"), undefined);
        using backwards = store.scan("one", utf8("a"), undefined, { reverse: true });
        expect(decodeUtf8(rows.next()!.key)).toBe("b");

        const batch = store.batch();
        batch.del("one", utf8("ba"));
        batch.put("one", utf8("bb"), utf8("new"));
        batch.put("one", utf8("c"), utf8("changed"));
        batch.write({ sync: false });
        store.clearRange("one", utf8("d"), utf8("e"));

        expect(readAllRows(rows).map(({ key, value }) => `${decodeUtf8(key)}=${decodeUtf8(value)}`)).toEqual([
          "ba=3",
          "c=4",
          "d=5",
        ]);
        expect(remainingKeys(backwards)).toBe("d c ba b a");
        expect(keys("")).toBe("a b bb c");
      });

      it("read any number of rows, also more than expected", () => {
        const numbered = Array.from({ length: 1_500 }, (_, n) => `n${String(n).padStart(4, "0")}`);
        put("one", Object.fromEntries(numbered.map((key) => [key, key])));

        for (const expect_ of [undefined, 1, 7, 100_000]) {
          const options = expect_ === undefined ? {} : { expect: expect_ };
          expect(keys("n", "o", options)).toBe(numbered.join(" "));
          expect(keys("n", "o", { ...options, reverse: true })).toBe([...numbered].reverse().join(" "));
        }
      });

      it("keep a returned row valid", () => {
        using rows = store.scan("one", utf8("a"), undefined);
        const first = rows.next()!;
        while (rows.next() !== undefined);

        expect([decodeUtf8(first.key), decodeUtf8(first.value)]).toEqual(["a", "1"]);
      });

      it("stay at the end", () => {
        using rows = store.scan("one", utf8("d"), undefined);

        expect([rows.next() !== undefined, rows.next(), rows.next()]).toEqual([true, undefined, undefined]);
      });

      it("can be closed twice, and throw if read afterwards", () => {
        const rows = store.scan("one", utf8("a"), undefined);
        rows[Symbol.dispose]();
        rows[Symbol.dispose]();

        expect(() => rows.next()).toThrow(expect.objectContaining({ code: "storage-closed" }));
        expect(() => rows.seek(utf8("b"))).toThrow(expect.objectContaining({ code: "storage-closed" }));
      });
    });

    describe("seeks", () => {
      const numbered = Array.from({ length: 400 }, (_, n) => `n${String(2 * n).padStart(4, "0")}`);

      beforeEach(() => put("one", Object.fromEntries(numbered.map((key) => [key, ""]))));

      const nextKey = (rows: KeyValueIterator): string | undefined => {
        const row = rows.next();
        return row && decodeUtf8(row.key);
      };

      it.each([false, true])("go back if the scan allows it (reverse: %s)", (reverse) => {
        using rows = store.scan("one", EMPTY_BYTES, undefined, { reverse, seeksBack: true });
        const batch = store.batch();
        batch.del("one", utf8("n0400"));
        batch.write({ sync: false });

        const foundKeys = ["n0400", "n0002", "z", "n0798", "n0002", "n0001"].map((key) => {
          rows.seek(utf8(key));
          return nextKey(rows);
        });
        expect(foundKeys).toEqual(
          reverse
            ? ["n0400", "n0002", "n0798", "n0798", "n0002", "n0000"]
            : ["n0400", "n0002", undefined, "n0798", "n0002", "n0002"],
        );
      });

      it.each([1, 3, 500])("jump ahead to the key or the one after it (expecting %d rows)", (expected) => {
        using rows = store.scan("one", utf8("n0002"), utf8("n0700"), { expect: expected });

        rows.seek(utf8("n0004"));
        expect(nextKey(rows)).toBe("n0004");
        rows.seek(utf8("n0007"));
        expect(nextKey(rows)).toBe("n0008");
        expect(nextKey(rows)).toBe("n0010");
        rows.seek(utf8("n0601"));
        expect(nextKey(rows)).toBe("n0602");
        rows.seek(utf8("n0700"));
        expect(nextKey(rows)).toBeUndefined();
      });

      it.each([1, 3, 500])(
        "jump to the key or the next one, in reverse to the one before (expecting %d rows)",
        (expected) => {
          using rows = store.scan("one", utf8("n0002"), utf8("n0700"), { expect: expected, reverse: true });

          rows.seek(utf8("n0697"));
          expect(nextKey(rows)).toBe("n0696");
          rows.seek(utf8("n0600"));
          expect(nextKey(rows)).toBe("n0600");
          expect(nextKey(rows)).toBe("n0598");
          rows.seek(utf8("n0003"));
          expect(nextKey(rows)).toBe("n0002");
          rows.seek(utf8("n0000"));
          expect(nextKey(rows)).toBeUndefined();
        },
      );

      it.each([1, 500])("never go back (expecting %d rows)", (expected) => {
        using rows = store.scan("one", utf8("n0100"), utf8("n0200"), { expect: expected });
        rows.seek(EMPTY_BYTES);
        rows.seek(utf8("n0050"));
        expect(nextKey(rows)).toBe("n0100");
        rows.seek(utf8("n0100"));
        expect(nextKey(rows)).toBe("n0102");

        using backwards = store.scan("one", utf8("n0100"), utf8("n0200"), {
          expect: expected,
          reverse: true,
        });
        backwards.seek(utf8("n0300"));
        expect(nextKey(backwards)).toBe("n0198");
        backwards.seek(utf8("n0198"));
        expect(nextKey(backwards)).toBe("n0196");
      });

      it("show the rows as they were at the beginning of the scan", () => {
        using rows = store.scan("one", utf8("n0100"), undefined, { expect: 1 });
        store.clearRange("one", utf8("n0300"), utf8("n0400"));

        rows.seek(utf8("n0350"));

        expect(nextKey(rows)).toBe("n0350");
      });
    });

    it.each([1, 2, 3])("agrees with a plain sorted list on random changes and scans (seed %d)", (seed) => {
      const prng = seededPrng(seed);
      const model = new Map<string, string>();
      const randomKey = (): string => "k".repeat(randomInteger(prng, 0, 2)) + randomInteger(prng, 0, 300);
      for (let step = 0; step < 300; step += 1) {
        const a = randomKey();
        const b = randomKey();
        if (randomChance(prng, 0.05)) {
          store.clearRange("one", utf8(a), utf8(b));
          for (const key of [...model.keys()]) if (key >= a && key < b) model.delete(key);
        } else {
          const batch = store.batch();
          for (let change = randomInteger(prng, 1, 12); change > 0; change -= 1) {
            const key = randomKey();
            if (randomChance(prng, 0.3)) {
              batch.del("one", utf8(key));
              model.delete(key);
            } else {
              batch.put("one", utf8(key), utf8(`${step}`));
              model.set(key, `${step}`);
            }
          }
          batch.write({ sync: false });
        }
        const reverse = randomChance(prng, 0.5);
        // ASCII: same order as bytes.
        const expected = [...model.keys()].filter((key) => key >= a && key < b).sort();
        if (reverse) expected.reverse();

        expect(keys(a, b, { reverse, expect: randomInteger(prng, 1, 40) })).toBe(expected.join(" "));
        expect(get(a)).toBe(model.get(a));
      }
    });

    it("clears a range of one column without its end", () => {
      put("one", { a: "1", b: "2", c: "3" });
      put("two", { b: "2" });

      store.clearRange("one", utf8("a"), utf8("c"));
      store.clearRange("one", utf8("z"), utf8("c"));

      expect(keys("")).toBe("c");
      expect(get("b", "two")).toBe("2");
      put("one", { b: "again" });
      expect(keys("")).toBe("b c");
    });

    it("keeps its rows after a restart", async () => {
      put("one", { a: "1", b: "2" });
      put("two", { a: "3" });
      store.clearRange("one", utf8("b"), utf8("c"));
      await store[Symbol.asyncDispose]();

      store = await fixture.open();

      expect([get("a"), get("b"), get("a", "two")]).toEqual(["1", undefined, "3"]);
    });

    it("can be opened only once at a time", async () => {
      await expect(fixture.open()).rejects.toMatchObject({ code: "storage-locked" });
    });

    it("refuses every call after `close`, and can be closed twice", async () => {
      put("one", { a: "1" });
      const rows = store.scan("one", EMPTY_BYTES, undefined, { expect: 1 });
      const batch = store.batch();
      batch.put("one", utf8("b"), utf8("2"));
      await Promise.all([store[Symbol.asyncDispose](), store[Symbol.asyncDispose]()]);
      await store[Symbol.asyncDispose]();

      const closed = expect.objectContaining({ code: "storage-closed" });
      expect(() => store.get("one", utf8("a"))).toThrow(closed);
      expect(() => store.getMany("one", [utf8("a")])).toThrow(closed);
      expect(() => store.scan("one", EMPTY_BYTES, undefined)).toThrow(closed);
      expect(() => store.clearRange("one", utf8("a"), utf8("b"))).toThrow(closed);
      expect(() => batch.write({ sync: true })).toThrow(closed);
      expect(() => rows.next()).toThrow(closed);
      rows[Symbol.dispose]();
    });
  });
}

function readAllRows(rows: KeyValueIterator): { readonly key: Uint8Array; readonly value: Uint8Array }[] {
  const all = [];
  for (let row = rows.next(); row !== undefined; row = rows.next()) all.push(row);
  return all;
}

function remainingKeys(rows: KeyValueIterator): string {
  return readAllRows(rows)
    .map(({ key }) => decodeUtf8(key))
    .join(" ");
}
