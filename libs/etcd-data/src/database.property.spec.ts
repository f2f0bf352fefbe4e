import { binaryString, binaryStringToBytes, compareBytes } from "@quorate/base";
import * as fc from "fast-check";
import { DatabaseReader } from "./bbolt/database-reader";
import { CorruptDatabaseError } from "./file/errors";
import { readFromMemory } from "./file/read-at";
import { readRows, writtenDatabase, type Rows } from "../testing/written-database";

const bytes = (minLength: number, maxLength: number): fc.Arbitrary<Uint8Array> =>
  fc.uint8Array({ minLength, maxLength });

/** Up to hundreds of buckets, with keys and values from a few bytes to several pages. */
const buckets: fc.Arbitrary<Rows> = fc.dictionary(
  fc.string({ minLength: 1, maxLength: 12 }),
  fc
    .uniqueArray(
      fc.tuple(
        fc.oneof({ weight: 20, arbitrary: bytes(1, 20) }, { weight: 1, arbitrary: bytes(900, 3000) }),
        fc.oneof({ weight: 20, arbitrary: bytes(0, 40) }, { weight: 1, arbitrary: bytes(900, 5000) }),
      ),
      { selector: ([key]) => binaryString(key), maxLength: 120, size: "max" },
    )
    .map((rows) => rows.sort(([one], [other]) => compareBytes(one, other))),
  { maxKeys: 3 },
);

describe("a database", () => {
  it("is read as it was written", async () => {
    await fc.assert(
      fc.property(buckets, (rows) => {
        expect(readRows(writtenDatabase(rows))).toEqual(sorted(rows));
      }),
      { numRuns: 30, examples: [[Object.fromEntries([["__proto__", []]])]] },
    );
  });

  it("with many rows is a tree of several levels, and is read as it was written", () => {
    const row = (index: number): readonly [Uint8Array, Uint8Array] => {
      const key = new Uint8Array(200).fill(7);
      new DataView(key.buffer).setUint32(0, index);
      return [key, key.subarray(0, index % 30)];
    };
    const rows: Rows = { many: Array.from({ length: 3000 }, (_, index) => row(index)) };
    expect(readRows(writtenDatabase(rows))).toEqual(rows);
  });

  it("with corruption is read to the end, or refused with a clear error", async () => {
    const corruption = fc.array(
      fc.tuple(fc.nat(), fc.oneof(fc.nat(255), fc.constantFrom(0, 1, 2, 16, 255))),
      {
        minLength: 1,
        maxLength: 8,
      },
    );
    await fc.assert(
      fc.property(buckets, corruption, fc.nat(), (rows, bites, cut) => {
        const file = writtenDatabase(rows);
        // Only the meta pages have checksums, so the corruption is after them.
        for (const [at, byte] of bites) file[1024 + (at % (file.length - 1024))] = byte;
        const shortened = cut % 4 === 0 ? file.subarray(0, cut % file.length) : file;
        try {
          readRows(shortened);
        } catch (error) {
          expect(error).toBeInstanceOf(CorruptDatabaseError);
        }
      }),
      { numRuns: 60 },
    );
  });

  it("is read with its second meta page if the first is corrupt", () => {
    const rows: Rows = { bucket: [[Uint8Array.of(1), Uint8Array.of(2)]] };
    const file = writtenDatabase(rows);
    file[20] = 0;
    expect(readRows(file)).toEqual(rows);
  });

  it("without a valid meta page is refused", () => {
    expect(() => new DatabaseReader({ readAt: readFromMemory(new Uint8Array(8192)) })).toThrow(
      CorruptDatabaseError,
    );
    expect(() => new DatabaseReader({ readAt: readFromMemory(new Uint8Array(0)) })).toThrow(
      /both are invalid/,
    );
  });
});

function sorted(rows: Rows): Rows {
  const names = Object.keys(rows).sort((one, other) =>
    compareBytes(binaryStringToBytes(one), binaryStringToBytes(other)),
  );
  return Object.fromEntries(names.map((name) => [name, rows[name]!]));
}
