import { equalBytes, VirtualTime } from "@quorate/base";
import type { Transport } from "@quorate/transport";
import {
  decodeSnapshotChunkRequest,
  encodeChunkPart,
  encodeSnapshotChunk,
  encodeSnapshotChunkRequest,
  readTimeHeaders,
} from "@quorate/wire";
import { ChunkFetcher } from "./chunk-fetcher";

const CHUNK_BYTES = 448 * 1024;
const WINDOW_CHUNKS = 8;
const GIVE_UP_MS = 25_000;
/** Half an election timeout. */
const QUEUE_MS_MAX = 500;

interface Link {
  readonly megabits: (now: number) => number;
  readonly chunks?: number;
  readonly chunkBytes?: number;
  readonly roundTripMs?: number;
  /** The time that the sender needs for each response. */
  readonly readingMs?: number;
  readonly isLost?: (now: number, request: number) => boolean;
}

/** Fetches some chunks over a link with one queue, on virtual time. */
function fetchOver(link: Link) {
  const { chunks = 20, chunkBytes = CHUNK_BYTES, roundTripMs = 40, readingMs = 0 } = link;
  const time = new VirtualTime();
  const summary = { rows: 0, bytes: 0, index: 1, term: 1, revision: 1, effectHash: 0 };
  const encoded = Array.from({ length: chunks }, (_, sequence) => {
    const rows = Buffer.alloc(chunkBytes, `rows of chunk ${sequence},`);
    const last = sequence === chunks - 1 ? summary : undefined;
    return encodeSnapshotChunk({ transfer: 1, sequence, rows, chain: Uint8Array.of(1), summary: last });
  });
  const seen = { sentBytes: 0, queueMs: 0, requests: 0, arrived: 0, endedAt: NaN, failure: "" };
  let freeAt = 0;
  const request: Transport["request"] = (_subject, payload, _options, settled) => {
    const { sequence, part } = decodeSnapshotChunkRequest(payload);
    const chunk = encoded[sequence];
    if (link.isLost?.(time.now(), (seen.requests += 1)) === true || chunk === undefined) return;
    const response = encodeChunkPart(chunk, part, sequence === chunks - 1);
    time.setTimer(readingMs, () => {
      freeAt = Math.max(freeAt, time.now()) + response.length / (125 * link.megabits(time.now()));
      seen.sentBytes += response.length;
      seen.queueMs = Math.max(seen.queueMs, freeAt - time.now());
      time.setTimer(freeAt - time.now() + roundTripMs, () =>
        settled({ kind: "answer", payload: response, headers: readTimeHeaders(readingMs) }),
      );
    });
  };
  const fetcher = new ChunkFetcher(
    {
      subject: "s",
      request: (sequence, part) => encodeSnapshotChunkRequest({ clusterId: 1n, transfer: 1, sequence, part }),
      retryAfterMs: 2000,
      giveUpMs: GIVE_UP_MS,
    },
    { transport: { request }, clock: time },
  );
  let asked = 0;
  const fetchNext = (): void =>
    fetcher.fetch(asked++, (outcome) => {
      seen.endedAt = time.now();
      if (typeof outcome === "string") return void (seen.failure = outcome);
      if (equalBytes(outcome.encoded, encoded[outcome.sequence]!)) seen.arrived += 1;
      fetchNext();
    });
  while (asked < WINDOW_CHUNKS) fetchNext();
  time.advance(3_600_000);
  const bytes = chunks * chunkBytes;
  return { ...seen, overhead: seen.sentBytes / bytes, megabits: bytes / 125 / seen.endedAt };
}

describe("ChunkFetcher", () => {
  it.each([1, 4, 10, 100])("fills a link of %i Mbit/s, and leaves its queue short", (megabits) => {
    const seen = fetchOver({ megabits: () => megabits, chunks: 100 });
    expect(seen.arrived).toBe(100);
    expect(seen.overhead).toBeLessThan(1.01);
    expect(seen.megabits).toBeGreaterThan(0.9 * megabits);
    expect(seen.queueMs).toBeLessThan(QUEUE_MS_MAX);
  });

  it("does the same with rows that take longer than it waits for progress", () => {
    const seen = fetchOver({ megabits: () => 1, chunks: 3, chunkBytes: 4_000_000 });
    expect(seen).toMatchObject({ arrived: 3, failure: "" });
    expect(seen.queueMs).toBeLessThan(QUEUE_MS_MAX);
  });

  it("sends little twice over a link whose smallest window takes longer than a response should", () => {
    const seen = fetchOver({ megabits: () => 0.05, chunks: 3 });
    expect(seen.arrived).toBe(3);
    expect(seen.overhead).toBeLessThan(1.05);
  });

  it("follows a link that becomes slow", () => {
    const seen = fetchOver({ megabits: (now) => (now < 1000 ? 100 : 4), chunks: 100 });
    expect(seen.arrived).toBe(100);
    expect(seen.overhead).toBeLessThan(1.05);
  });

  it("doesn't take a slow sender for a full link", () => {
    const seen = fetchOver({ megabits: () => 1000, roundTripMs: 1, readingMs: 500, chunks: 100 });
    expect(seen.megabits).toBeGreaterThan(20);
  });

  it("repeats only the parts that are lost", () => {
    const seen = fetchOver({ megabits: () => 4, isLost: (_now, request) => request % 20 === 0 });
    expect(seen.arrived).toBe(20);
    expect(seen.overhead).toBeLessThan(1.01);
  });

  it("goes on after a cut where it was, and asks little meanwhile", () => {
    let unheard = 0;
    const isCut = (now: number): boolean => now > 5000 && now < 25_000 && (unheard += 1) > 0;
    const seen = fetchOver({ megabits: () => 4, isLost: isCut });
    expect(seen.arrived).toBe(20);
    expect(seen.overhead).toBeLessThan(1.01);
    expect(unheard).toBeLessThan(25);
  });

  it("fails if nothing arrives any more", () => {
    const seen = fetchOver({ megabits: () => 4, isLost: (now) => now > 5000 });
    expect(seen.failure).toBe("silent");
    expect(seen.endedAt - 5000).toBeGreaterThanOrEqual(GIVE_UP_MS);
    expect(seen.endedAt - 5000).toBeLessThan(GIVE_UP_MS + 3000);
  });
});
