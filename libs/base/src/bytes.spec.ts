import * as fc from "fast-check";
import {
  afterPrefix,
  binaryString,
  binaryStringToBytes,
  compactLastChunk,
  compareBytes,
  concatBytes,
  copyBytes,
  equalBytes,
  successorOf,
  decodeUtf8,
  utf8,
} from "./bytes";

const anyBytes = fc.uint8Array({ maxLength: 12 });

describe("bytes", () => {
  it("are ordered as unsigned bytes, a prefix before longer strings", () => {
    const sorted = [[], [0], [0, 255], [1], [127], [128], [255], [255, 0]].map((bytes) =>
      Uint8Array.from(bytes),
    );
    const shuffled = [...sorted].reverse().sort(compareBytes);
    expect(shuffled).toEqual(sorted);
  });

  it.each([
    ["a Buffer", Buffer.from("kept")],
    ["a Uint8Array", utf8("kept")],
  ])("are copied from %s", (_, bytes) => {
    const copy = copyBytes(bytes);
    bytes.fill(0);

    expect(decodeUtf8(copy)).toBe("kept");
  });

  it("have a first key after all keys with a prefix, unless it is all 255", () => {
    const after = (...bytes: number[]): number[] | undefined => {
      const prefix = Buffer.from(bytes);
      const next = afterPrefix(prefix);
      expect([...prefix]).toEqual(bytes);
      return next && [...next];
    };
    expect(after(1, 2)).toEqual([1, 3]);
    expect(after(1, 255, 255)).toEqual([2]);
    expect(after(255)).toBeUndefined();
    expect(after()).toBeUndefined();
  });

  it("keep order and identity as binary strings", async () => {
    await fc.assert(
      fc.property(anyBytes, anyBytes, (a, b) => {
        const [left, right] = [binaryString(a), binaryString(b)];
        expect(Math.sign(compareBytes(a, b))).toBe(left < right ? -1 : left > right ? 1 : 0);
        expect(binaryStringToBytes(left)).toEqual(a);
      }),
    );
  });

  it.each([0, 1, 40, 41, 256, 200_000])("are a binary string of the same %i characters", (length) => {
    const bytes = Uint8Array.from({ length: length + 1 }, (_, at) => 256 - at).subarray(1);
    expect(binaryString(bytes)).toBe(Buffer.from(bytes).toString("latin1"));
  });

  it("have no key between a key and its successor", async () => {
    await fc.assert(
      fc.property(anyBytes, anyBytes, (key, other) => {
        const next = successorOf(key);
        expect(compareBytes(key, next)).toBe(-1);
        expect(compareBytes(key, other) < 0 && compareBytes(other, next) < 0).toBe(false);
      }),
    );
  });

  it("are joined into new memory", () => {
    const part = Uint8Array.of(1, 2);
    const joined = concatBytes([part, Uint8Array.of(), Uint8Array.of(3)]);
    part[0] = 9;
    expect(joined).toEqual(Uint8Array.of(1, 2, 3));
    expect(joined.buffer.byteLength).toBe(3);
  });

  it("compare for equality and convert to text", () => {
    expect(equalBytes(utf8("ä"), Uint8Array.of(0xc3, 0xa4))).toBe(true);
    expect(equalBytes(utf8("a"), utf8("ab"))).toBe(false);
    expect(decodeUtf8(utf8("grüße"))).toBe("grüße");
  });
});

describe("compactLastChunk", () => {
  it("keeps the bytes, in few pieces that hold little other memory", async () => {
    const chunk = new Uint8Array(65_536).map((_, at) => at % 251);
    await fc.assert(
      fc.property(fc.array(fc.oneof(fc.nat(3), fc.nat(20_000)), { maxLength: 300 }), (lengths) => {
        const sent = lengths.map((length) => chunk.subarray(length, 2 * length));
        const pieces: Uint8Array[] = [];
        for (const piece of sent) {
          pieces.push(piece);
          compactLastChunk(pieces);
        }
        const whole = Buffer.concat(pieces);
        expect(whole.equals(Buffer.concat(sent))).toBe(true);
        expect(pieces.length).toBeLessThanOrEqual(1 + whole.length / 512);
        expect(pieces.filter(({ buffer, length }) => buffer.byteLength > 8 * length)).toEqual([]);
      }),
    );
  });
});
