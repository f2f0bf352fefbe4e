import { createHash } from "node:crypto";
import { zstdCompressSync } from "node:zlib";
import * as fc from "fast-check";
import { BackupKey } from "./backup-key";
import { decodeData, encodeData } from "./data-file";
import { BackupCorruptError, BackupFormatError, BackupKeyError } from "./errors";

const KEY = new BackupKey(Buffer.alloc(32, 1));
const ID = "20261123t120000z-10-full-00000001";
const OTHER_ID = "20261123t120000z-10-full-00000002";
const HEAD_BYTES = 9 + 2 + 32 + 1 + ID.length;
const FRAME_HEAD_BYTES = 9;
/** Each chunk fills a frame, so a file has five frames and the end. */
const CHUNKS = Array.from({ length: 5 }, (_, at) => Buffer.alloc(1024 * 1024, `chunk ${at} `));

async function* streamOf(pieces: readonly Uint8Array[]): AsyncGenerator<Uint8Array> {
  yield* pieces;
}

async function gathered(pieces: AsyncIterable<Uint8Array>): Promise<Buffer[]> {
  const all: Buffer[] = [];
  for await (const piece of pieces) all.push(Buffer.from(piece));
  return all;
}

async function encoded(id: string, key: BackupKey | undefined, chunks = CHUNKS): Promise<Buffer> {
  return Buffer.concat(await gathered(encodeData({ id, key }, streamOf(chunks))));
}

function decoded(file: Uint8Array, key: BackupKey | undefined): Promise<Buffer[]> {
  return gathered(decodeData({ id: ID, key }, streamOf([file])));
}

/** The head, and each frame. */
function partsOf(file: Buffer): Buffer[] {
  const parts = [file.subarray(0, HEAD_BYTES)];
  for (let at = HEAD_BYTES; at < file.length;) {
    const end = at + FRAME_HEAD_BYTES + file.readUInt32BE(at + 5) + 32;
    parts.push(file.subarray(at, end));
    at = end;
  }
  return parts;
}

/** Computes a correct chain again, like somebody who knows the format but not the key. */
function rechained([head, ...frames]: readonly Buffer[]): Buffer {
  let chain = createHash("sha256").update(head!).digest();
  const parts = [head!];
  for (const frame of frames) {
    const content = frame.subarray(0, -32);
    chain = createHash("sha256").update(chain).update(content).digest();
    parts.push(content, chain);
  }
  return Buffer.concat(parts);
}

/** A frame with any given sizes. {@link rechained} computes its chain. */
function frame(kind: number, plainBytes: number, sealed: Uint8Array, sealedBytes = sealed.length): Buffer {
  const head = Buffer.alloc(FRAME_HEAD_BYTES);
  head[0] = kind;
  head.writeUInt32BE(plainBytes, 1);
  head.writeUInt32BE(sealedBytes, 5);
  return Buffer.concat([head, sealed, Buffer.alloc(32)]);
}

describe.each([
  ["without a key", undefined],
  ["with a key", KEY],
])("the data of a backup, %s", (_, key) => {
  it("is returned unchanged, with any division into chunks and pieces", async () => {
    const chunks = fc.array(fc.uint8Array({ maxLength: 3000 }), { maxLength: 20 });
    await fc.assert(
      fc.property(chunks, fc.integer({ min: 1, max: 5000 }), async (wanted, pieceBytes) => {
        const file = await encoded(
          ID,
          key,
          wanted.map((chunk) => Buffer.from(chunk)),
        );
        const pieces: Buffer[] = [];
        for (let at = 0; at < file.length; at += pieceBytes) pieces.push(file.subarray(at, at + pieceBytes));
        const found = await gathered(decodeData({ id: ID, key }, streamOf(pieces)));
        expect(found.map((chunk) => chunk.toString("hex"))).toEqual(
          wanted.map((chunk) => Buffer.from(chunk).toString("hex")),
        );
      }),
      { numRuns: 50 },
    );
  });

  it.each<[string, (parts: Buffer[], others: Buffer[]) => Buffer[]]>([
    ["two frames swapped", ([head, a, b, ...rest]) => [head!, b!, a!, ...rest]],
    ["a missing frame", ([head, , ...rest]) => [head!, ...rest]],
    ["a frame twice", ([head, a, ...rest]) => [head!, a!, a!, ...rest]],
    ["a frame of another backup", ([head, a, , ...rest], others) => [head!, a!, others[2]!, ...rest]],
    ["the end of another backup", (parts, others) => [...parts.slice(0, -1), others.at(-1)!]],
    ["frames after the end", (parts) => [...parts, parts[1]!]],
    ["another kind of end", (parts) => parts.with(-1, Buffer.from(parts.at(-1)!).fill(1, 0, 1))],
  ])("is refused with %s", async (__, corrupted) => {
    const parts = partsOf(await encoded(ID, key));
    const others = partsOf(await encoded(OTHER_ID, key));
    expect(parts).toHaveLength(7);
    const corrupt = corrupted(parts, others);
    await expect(decoded(Buffer.concat(corrupt), key)).rejects.toThrow(BackupCorruptError);
  });

  it("is refused if it ends after any frame", async () => {
    const parts = partsOf(await encoded(ID, key));
    for (let count = 0; count < parts.length; count += 1)
      await expect(decoded(Buffer.concat(parts.slice(0, count)), key)).rejects.toThrow(/cut short/);
  });

  it("is encoded with at most three frames in memory", async () => {
    let taken = 0;
    let mostWaiting = 0;
    let left = 0;
    const chunkBytes = 64 * 1024;
    async function* many(): AsyncGenerator<Uint8Array> {
      for (; taken < 1000; taken += 1) {
        mostWaiting = Math.max(mostWaiting, taken * chunkBytes - left);
        yield Buffer.alloc(chunkBytes, taken);
      }
    }
    const file: Buffer[] = [];
    for await (const piece of encodeData({ id: ID, key }, many())) {
      file.push(Buffer.from(piece));
      left = (file.length - 1) * 16 * chunkBytes;
    }
    expect(mostWaiting).toBeLessThanOrEqual(3 * 1024 * 1024);

    let read = 0;
    async function* counted(): AsyncGenerator<Uint8Array> {
      for (const piece of file) {
        read += 1;
        yield piece;
      }
    }
    let chunks = 0;
    for await (const __ of decodeData({ id: ID, key }, counted())) {
      chunks += 1;
      // 16 chunks fill a frame. At most the head, the current frame and two more are read in advance.
      expect(read).toBeLessThanOrEqual(3 + Math.ceil(chunks / 16));
    }
    expect(chunks).toBe(1000);
  });

  it("closes its source at the end, after corruption, and if the reader stops", async () => {
    const file = await encoded(ID, key);
    let closed = 0;
    async function* source(content: Buffer): AsyncGenerator<Uint8Array> {
      try {
        for (let at = 0; at < content.length; at += 1000) yield content.subarray(at, at + 1000);
      } finally {
        closed += 1;
      }
    }
    await gathered(decodeData({ id: ID, key }, source(file)));
    expect(closed).toBe(1);
    const changed = Buffer.from(file);
    changed[HEAD_BYTES + 20]! ^= 1;
    await expect(gathered(decodeData({ id: ID, key }, source(changed)))).rejects.toThrow(BackupCorruptError);
    expect(closed).toBe(2);
    for await (const __ of decodeData({ id: ID, key }, source(file))) break;
    expect(closed).toBe(3);
  });
});

describe("the data of a backup", () => {
  it("is refused without its key, with another key, and with an unexpected key", async () => {
    const file = await encoded(ID, KEY);
    await expect(decoded(file, undefined)).rejects.toThrow(/it is encrypted/);
    await expect(decoded(file, new BackupKey(Buffer.alloc(32, 2)))).rejects.toThrow(BackupKeyError);
    await expect(decoded(await encoded(ID, undefined), KEY)).rejects.toThrow(/not encrypted, and a key/);
  });

  it("is refused with a typed error after any change", async () => {
    const parts = partsOf(await encoded(ID, undefined, [Buffer.alloc(3000, "abc"), Buffer.alloc(100)]));
    const whole = Buffer.concat(parts);
    const change = fc.tuple(fc.nat(), fc.nat(), fc.integer({ min: 0, max: 255 }));
    await fc.assert(
      fc.property(
        fc.array(change, { minLength: 1, maxLength: 4 }),
        fc.boolean(),
        async (changes, isChained) => {
          const changed = parts.map((part) => Buffer.from(part));
          for (const [number, at, byte] of changes) {
            const part = changed[number % changed.length]!;
            part[at % part.length] = byte;
          }
          // Half of them get a correct chain, because random changes would never pass that check.
          const file = isChained ? rechained(changed) : Buffer.concat(changed);
          const failure: unknown = await decoded(file, undefined).then(
            () => undefined,
            (error: unknown) => error,
          );
          const isDeclared = [BackupCorruptError, BackupFormatError, BackupKeyError].some(
            (declared) => failure instanceof declared,
          );
          if (failure !== undefined || (!isChained && !file.equals(whole))) expect(isDeclared).toBe(true);
        },
      ),
      { numRuns: 1000 },
    );
  });

  it("is refused if a newer build wrote it", async () => {
    const file = await encoded(ID, undefined);
    file[9] = 2;
    await expect(decoded(file, undefined)).rejects.toThrow(BackupFormatError);
  });

  it.each<[string, (parts: Buffer[], others: Buffer[]) => Buffer[]]>([
    ["in another order", ([head, a, b, ...rest]) => [head!, b!, a!, ...rest]],
    ["with one missing", ([head, , ...rest]) => [head!, ...rest]],
    ["with one of another backup", ([head, , ...rest], others) => [head!, others[1]!, ...rest]],
    ["with another salt", ([head, ...rest]) => [Buffer.from(head!).fill(7, 11, 43), ...rest]],
    ["of another kind", (parts) => parts.with(-1, Buffer.from(parts.at(-1)!).fill(1, 0, 1))],
  ])("is refused by its encryption with frames %s, even if the chain is correct", async (_, change) => {
    const parts = partsOf(await encoded(ID, KEY));
    const others = partsOf(await encoded(OTHER_ID, KEY));
    // Checks the test itself: unchanged parts with a new chain are accepted.
    expect(await decoded(rechained(parts), KEY)).toHaveLength(CHUNKS.length);
    await expect(decoded(rechained(change(parts, others)), KEY)).rejects.toThrow(BackupKeyError);
  });

  it.each<[string, Buffer, RegExp]>([
    [
      "unpacks to more bytes than it says",
      frame(1, 100, zstdCompressSync(Buffer.alloc(10_000_000))),
      /unpacked/,
    ],
    [
      "unpacks to fewer bytes than it says",
      frame(1, 5000, zstdCompressSync(Buffer.alloc(100))),
      /another size/,
    ],
    ["claims a huge size", frame(1, 0xffffffff, zstdCompressSync(Buffer.alloc(10))), /is invalid/],
    ["has more sealed than plain bytes", frame(1, 100, Buffer.alloc(10), 0xffffffff), /is invalid/],
    ["is not compressed", frame(1, 100, Buffer.alloc(100, 1)), /unpacked/],
    ["has an incomplete chunk", frame(1, 8, zstdCompressSync(Buffer.alloc(8, 1))), /is invalid/],
    ["has half a length field", frame(1, 2, zstdCompressSync(Buffer.alloc(2))), /is invalid/],
    ["has an unknown kind", frame(3, 8, zstdCompressSync(Buffer.alloc(8))), /is invalid/],
    [
      "is an end with a wrong number of frames",
      frame(2, 16, zstdCompressSync(endOf(1, 0))),
      /their end says/,
    ],
    ["is an end with a wrong number of bytes", frame(2, 16, zstdCompressSync(endOf(0, 1))), /their end says/],
    ["is an end with a wrong size", frame(2, 4, zstdCompressSync(Buffer.alloc(4))), /their end says/],
  ])("is refused with a frame that %s", async (_, bad, why) => {
    const [head] = partsOf(await encoded(ID, undefined));
    const reading = decoded(rechained([head!, bad]), undefined);
    await expect(reading).rejects.toThrow(BackupCorruptError);
    await expect(reading).rejects.toThrow(why);
  });
});

function endOf(frames: number, bytes: number): Buffer {
  const end = Buffer.alloc(16);
  end.writeBigUInt64BE(BigInt(frames), 0);
  end.writeBigUInt64BE(BigInt(bytes), 8);
  return end;
}
