import { compareBytes } from "@quorate/base";
import * as fc from "fast-check";
import { CACHED_ROW_BYTES_MAX, RowCache } from "./row-cache";

const MIB = 1024 * 1024;
const row = (length: number, fill: number): Uint8Array => new Uint8Array(length).fill(fill);

describe("RowCache", () => {
  it("returns the row that was set last, or none", async () => {
    const change = fc.record({
      name: fc.integer({ min: 0, max: 400 }).map(String),
      length: fc.oneof(
        { weight: 9, arbitrary: fc.constantFrom(0, 1, 300, 2000) },
        { weight: 1, arbitrary: fc.constantFrom(16_384, 16_385) },
      ),
      isDeleted: fc.integer({ min: 0, max: 9 }).map((number) => number === 0),
    });
    await fc.assert(
      fc.property(fc.array(change, { minLength: 1, maxLength: 3000, size: "max" }), (changes) => {
        const cache = new RowCache(MIB / 2);
        const rows = new Map<string, Uint8Array>();
        for (const [at, { name, length, isDeleted }] of changes.entries()) {
          if (isDeleted) {
            cache.delete(name);
            rows.delete(name);
          } else {
            cache.set(name, row(length, at % 251));
            rows.set(name, row(length, at % 251));
          }
          const asked = changes[(at * 7) % (at + 1)]!.name;
          const found = cache.get(asked);
          // One matcher per row would take minutes.
          if (found !== undefined && compareBytes(found, rows.get(asked) ?? row(1, 252)) !== 0)
            throw new Error(`the row of ${asked} is wrong`);
        }
      }),
      { numRuns: 30 },
    );
  });

  it("keeps what fits and drops the oldest rows", () => {
    const cache = new RowCache(MIB);
    for (let number = 0; number < 10_000; number += 1) cache.set(String(number), row(1000, number % 251));

    expect(cache.get("9999")).toEqual(row(1000, 9999 % 251));
    expect(cache.get("9300")).toEqual(row(1000, 9300 % 251));
    expect(cache.get("8900")).toBeUndefined();
    expect(cache.get("0")).toBeUndefined();
  });

  it("needs no more memory for a row that is written often", () => {
    const cache = new RowCache(MIB);
    cache.set("idle", row(1000, 1));
    for (let number = 0; number < 10_000; number += 1) cache.set("busy", row(1000, number % 251));

    expect(cache.get("idle")).toEqual(row(1000, 1));
  });

  it("stays small if few rows change their lengths, or are deleted", () => {
    const cache = new RowCache(32 * MIB);
    cache.set("idle", row(1000, 1));
    for (let number = 0; number < 20_000; number += 1) {
      cache.set(`busy ${number % 50}`, row(500 + (number % 499), number % 251));
      cache.set(`brief ${number}`, row(500, 2));
      cache.take(`brief ${number}`);
    }

    expect(cache.bytes).toBeLessThanOrEqual(MIB);
    expect(cache.get("idle")).toEqual(row(1000, 1));
    expect(cache.get("busy 49")).toEqual(row(500 + (19_999 % 499), 19_999 % 251));
    expect(cache.get("brief 0")).toBeUndefined();
  });

  it("continues after a chunk that rows fill exactly", () => {
    const cache = new RowCache(MIB);
    const rowBytes = 16 * 1024 - 4 - 64 - 1; // a sixteenth of a chunk, with length field and name
    for (const name of "abcdefghijklmnopqrstuvwxyz") cache.set(name, row(rowBytes, name.charCodeAt(0)));

    for (const name of "abcdefghijklmnopqrstuvwxyz") expect(cache.get(name)?.[0]).toBe(name.charCodeAt(0));
  });

  it.each([
    { name: 1, value: CACHED_ROW_BYTES_MAX - 1 },
    { name: CACHED_ROW_BYTES_MAX, value: 0 },
    { name: CACHED_ROW_BYTES_MAX / 2, value: CACHED_ROW_BYTES_MAX / 2 },
  ])("keeps the largest row allowed ($name bytes of key, $value of value), and no larger one", (bytes) => {
    const cache = new RowCache(MIB);
    const name = "k".repeat(bytes.name);
    const value = row(bytes.value, 7);
    // More than a chunk, so that all cases at its end occur.
    for (let copy = 0; copy < 40; copy += 1) cache.set(name.slice(1) + String.fromCharCode(copy), value);

    expect(cache.get(name.slice(1) + String.fromCharCode(39))).toEqual(value);
    cache.set(name.slice(1) + String.fromCharCode(39), row(bytes.value + 1, 7));
    expect(cache.get(name.slice(1) + String.fromCharCode(39))).toBeUndefined();
    cache.set(`${name}k`, value);
    expect(cache.get(`${name}k`)).toBeUndefined();
  });

  it.each([256 * 1024 - 69, 256 * 1024 - 68, 256 * 1024 - 67, 300_000])(
    "ignores a row with a key of %i bytes",
    (length) => {
      const cache = new RowCache(MIB);
      cache.set("before", row(10, 1));
      cache.set("k".repeat(length), row(0, 0));
      cache.set("after", row(10, 2));

      expect(cache.get("k".repeat(length))).toBeUndefined();
      expect(cache.get("before")).toEqual(row(10, 1));
      expect(cache.get("after")).toEqual(row(10, 2));
    },
  );

  it("keeps nothing without memory", () => {
    const cache = new RowCache(0);
    cache.set("a", row(1, 1));

    expect(cache.get("a")).toBeUndefined();
  });
});
