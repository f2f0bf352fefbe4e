import { EMPTY_BYTES, seededPrng, VirtualTime } from "@quorate/base";
import { parseClusterName } from "@quorate/protocol";
import type { MemberId } from "@quorate/raft";
import { MemoryNetwork } from "../../transport/testing/memory-network";
import {
  chainChunk,
  decodeBackupRequest,
  encodeSnapshotChunk,
  encodeSnapshotGone,
  encodeSnapshotRows,
  Subjects,
} from "@quorate/wire";
import { StateChunks } from "./state-chunks";

const SUBJECTS = new Subjects(parseClusterName("c"));
const MEMBER = 1n as MemberId;
const CHUNKS = 20;
const CHUNK_BYTES = 10_000;
const STEP_MS = 10;

/** Longer than all other pauses in the tests. */
const MEMBER_IDLE_MS = 30_000;

interface Reading {
  readonly bytesPerSecondMax?: number;
  /** The time that the member needs for each response, in milliseconds. */
  readonly responseTimeoutMs?: number;
  /** The time that the reader needs for each chunk, in milliseconds. */
  readonly storeMs?: number;
  /** The reader closes the transfer after the first chunk. */
  readonly leaves?: boolean;
}

/** Reads the whole state of a member. Returns when each chunk was first requested, in milliseconds. */
async function timesAsked({
  bytesPerSecondMax = Infinity,
  responseTimeoutMs = 0,
  storeMs = 0,
  leaves = false,
}: Reading): Promise<readonly number[]> {
  const time = new VirtualTime();
  const network = new MemoryNetwork({}, { clock: time, scheduler: time, prng: seededPrng(1) });
  const member = network.connect("n1");
  const rows = encodeSnapshotRows([
    { column: "latest", keys: [Buffer.from("k")], values: [Buffer.alloc(CHUNK_BYTES)] },
  ]);
  const asked: number[] = [];
  let readAt = 0;
  member.subscribe(SUBJECTS.node(MEMBER, "backup"), ({ payload, reply }) => {
    const request = decodeBackupRequest(Uint8Array.from(payload));
    if (request.kind === "close") return;
    const { transfer, sequence } = request;
    const isForgotten = time.now() - readAt > MEMBER_IDLE_MS;
    if (!isForgotten) readAt = time.now();
    if (isForgotten || sequence >= CHUNKS)
      return void member.publish(reply!, encodeSnapshotGone(transfer, sequence));
    asked[sequence] ??= time.now();
    let chain: Uint8Array = EMPTY_BYTES;
    for (let at = 0; at <= sequence; at += 1) chain = chainChunk(chain, rows);
    const total = { rows: CHUNKS, bytes: 0, index: 10, term: 1, revision: 5, effectHash: 0 };
    const summary = sequence === CHUNKS - 1 ? total : undefined;
    const response = encodeSnapshotChunk({ transfer, sequence, rows, chain, summary });
    time.setTimer(responseTimeoutMs, () => member.publish(reply!, response));
  });
  const options = { transfer: 7, since: 0, windowChunks: 4, retryAfterMs: 1000, giveUpMs: 5000 };
  using chunks = new StateChunks(
    { ...options, member: MEMBER, bytesPerSecondMax },
    { transport: network.connect("agent"), subjects: SUBJECTS, clock: time },
  );
  let isDone = false;
  const reading = (async () => {
    expect(await chunks.open()).toBe("open");
    if (leaves) return void (await chunks.chunks().next());
    for await (const _chunk of chunks.chunks())
      if (storeMs > 0) await new Promise<void>((resolve) => void time.setTimer(storeMs, resolve));
  })().finally(() => (isDone = true));
  while (!isDone) {
    time.advance(STEP_MS);
    for (let turns = 0; turns < 20; turns += 1) await Promise.resolve();
  }
  await reading;
  chunks[Symbol.dispose]();
  time.advance(options.giveUpMs);
  expect({ hasTimers: leaves && time.step() }).toEqual({ hasTimers: false });
  return asked;
}

describe("StateChunks", () => {
  it("requests at most the allowed bytes per second, evenly", async () => {
    const rate = 100_000;
    const asked = await timesAsked({ bytesPerSecondMax: rate });
    expect(asked).toHaveLength(CHUNKS);
    const windowMs = (4 * CHUNK_BYTES * 1000) / rate;
    for (const [sequence, at] of asked.entries())
      expect(at).toBeGreaterThanOrEqual((sequence * CHUNK_BYTES * 1000) / rate - windowMs);
    const pauses = asked.slice(5).map((at, index) => at - asked[index + 4]!);
    expect(Math.max(...pauses)).toBeLessThanOrEqual((CHUNK_BYTES * 1000) / rate + 2 * STEP_MS);
  });

  it("requests as fast as the member answers if there is no limit", async () => {
    expect((await timesAsked({})).at(-1)).toBeLessThan(CHUNKS * 2 * STEP_MS);
  });

  it("keeps the member's view open if the reader needs longer than the member waits", async () => {
    expect(await timesAsked({ storeMs: 40_000 })).toHaveLength(CHUNKS);
  });

  it("leaves no timer that would keep a command from ending if the reader stops early", async () => {
    expect(await timesAsked({ leaves: true })).toHaveLength(5);
  });

  it("uses late responses", async () => {
    expect(await timesAsked({ responseTimeoutMs: 2500 })).toHaveLength(CHUNKS);
  });
});
