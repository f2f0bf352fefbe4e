import { type Clock, EMPTY_BYTES, equalBytes, pause, type Timer, BytePacer } from "@quorate/base";
import type { MemberId } from "@quorate/raft";
import type { Transport } from "@quorate/transport";
import {
  chainChunk,
  decodeSnapshotRows,
  encodeBackupRequest,
  type ColumnRows,
  type SnapshotSummary,
  type Subjects,
} from "@quorate/wire";
import { ChunkFetcher, type ChunkOutcome } from "./chunk-fetcher";

export interface StateChunksOptions {
  readonly member: MemberId;
  /** A random id of this transfer. */
  readonly transfer: number;
  /** Reads only the changes after this revision. 0 reads the whole state. */
  readonly since: number;
  /** Used together with `since`: reads only the leases that have changed after this log index. */
  readonly sinceIndex?: number | undefined;
  /** Maximum bytes requested per second. */
  readonly bytesPerSecondMax: number;
  /** Maximum number of chunks that are requested at once. */
  readonly windowChunks: number;
  /** The delay before a request without a response is repeated. See {@link ChunkFetcher}. */
  readonly retryAfterMs: number;
  /** The member counts as unresponsive after this many milliseconds in which nothing has arrived. */
  readonly giveUpMs: number;
}

/** The rate limiter skips pauses shorter than this, because they would cost more than they help. */
const PAUSE_MS_MIN = 5;
/**
 * The timeout for the first response, as a multiple of the ordinary response timeout. It is longer because
 * the member must first create a view of its state, and may be busy.
 */
const OPEN_TIMEOUT_FACTOR = 3;
/** The interval between keepalive requests. A member closes a view of its state that isn't read for 30 s. */
const KEEPALIVE_MS = 10_000;
/**
 * The maximum number of keepalives in a row. After that the member may close its view of the state, because
 * an open view keeps old data on the member's disk.
 */
const KEEPALIVES_MAX = 60;
/**
 * The sequence number that a keepalive request asks for. No chunk has this number, so the response is short.
 */
const KEEPALIVE_SEQUENCE = 2 ** 31 - 1;

/** One chunk of a member's state: some database rows, both encoded and decoded. */
export interface StateChunk {
  /** The rows as the member encoded them. The buffer isn't reused, so the receiver may keep it. */
  readonly encoded: Uint8Array;
  readonly columns: readonly ColumnRows[];
}

/**
 * Reads the state of one member at one applied index, chunk by chunk. Requests chunks only as fast as they
 * are used. Must be closed, because the member keeps its view until then.
 */
export class StateChunks implements Disposable {
  readonly #fetcher: ChunkFetcher;
  #firstChunk: Promise<ChunkOutcome> | undefined;
  #closed = false;
  #keepaliveTimer: Timer | undefined;
  #summary: SnapshotSummary | undefined;

  constructor(
    private readonly options: StateChunksOptions,
    private readonly dependencies: {
      readonly transport: Transport;
      readonly subjects: Subjects;
      readonly clock: Clock;
    },
  ) {
    const { transfer, since, sinceIndex, retryAfterMs: responseTimeoutMs, giveUpMs } = options;
    this.#fetcher = new ChunkFetcher(
      {
        subject: this.#subject,
        request: (sequence, part) =>
          encodeBackupRequest({ kind: "read", transfer, sequence, since, sinceIndex, part }),
        retryAfterMs: responseTimeoutMs,
        giveUpMs,
        firstResponseTimeoutMs: OPEN_TIMEOUT_FACTOR * responseTimeoutMs,
      },
      dependencies,
    );
  }

  /**
   * Asks the member to open a view of its present state. Resolves to "busy" if the member has too many open
   * views, and to "silent" if the member doesn't respond.
   */
  async open(): Promise<"open" | "busy" | "silent"> {
    this.#firstChunk = this.#fetchChunk(0);
    const response = await this.#firstChunk;
    if (response === "silent") return response;
    return typeof response === "string" ? "busy" : "open";
  }

  /** The totals and the position of the state; `undefined` until the last chunk was read. */
  get summary(): SnapshotSummary | undefined {
    return this.#summary;
  }

  /**
   * Yields all rows of the state, ordered by column and key. `open` must have returned "open".
   *
   * @throws {StateLostError} The remaining chunks can't be read or are corrupt.
   */
  async *chunks(): AsyncGenerator<StateChunk> {
    const { windowChunks } = this.options;
    const { clock } = this.dependencies;
    const rateLimiter = new BytePacer(this.options.bytesPerSecondMax, clock.now());
    const requestedChunks = [this.#firstChunk ?? this.#fetchChunk(0)];
    let chainHash = EMPTY_BYTES;
    let rowCount = 0;
    for (let sequence = 0; ; sequence += 1) {
      const chunk = await requestedChunks.shift()!;
      if (typeof chunk === "string") throw new StateLostError(this.options.member, chunk);
      while (requestedChunks.length < windowChunks)
        requestedChunks.push(this.#fetchChunk(sequence + requestedChunks.length + 1));
      chainHash = chainChunk(chainHash, chunk.rows);
      if (!equalBytes(chainHash, chunk.chain))
        throw new StateLostError(this.options.member, "corrupted on its way");
      const columns = decodeSnapshotRows(chunk.rows);
      for (const { keys } of columns) rowCount += keys.length;
      const rowCountMatches = chunk.summary === undefined || chunk.summary.rows === rowCount;
      if (!rowCountMatches) throw new StateLostError(this.options.member, "not complete");
      this.#summary = chunk.summary;
      this.#keepaliveTimer = this.#startKeepalive();
      try {
        yield { encoded: chunk.rows, columns }; // the consumer may take arbitrarily long
        if (chunk.summary !== undefined) return;
        rateLimiter.charge(chunk.rows.length, clock.now());
        // The next chunks are requested only after the pause.
        const waitMs = rateLimiter.waitMs(clock.now());
        if (waitMs >= PAUSE_MS_MIN) await pause(waitMs, clock);
      } finally {
        this.#keepaliveTimer.cancel();
      }
    }
  }

  /** Keeps the member's view open while no chunk is requested. */
  #startKeepalive(): Timer {
    const { transport, clock } = this.dependencies;
    const { transfer, since, retryAfterMs: responseTimeoutMs } = this.options;
    const request = encodeBackupRequest({ kind: "read", transfer, sequence: KEEPALIVE_SEQUENCE, since });
    let sentCount = 0;
    const sendKeepalive = (): void => {
      if (this.#closed || sentCount === KEEPALIVES_MAX) return;
      sentCount += 1;
      transport.request(this.#subject, request, { timeoutMs: responseTimeoutMs }, () => undefined);
      timer = clock.setTimer(KEEPALIVE_MS, sendKeepalive);
    };
    let timer = clock.setTimer(KEEPALIVE_MS, sendKeepalive);
    return { cancel: () => timer.cancel() };
  }

  /** Tells the member to close its view of the state. Idempotent. */
  [Symbol.dispose](): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#keepaliveTimer?.cancel();
    this.#fetcher.giveUp();
    const { transport } = this.dependencies;
    const request = encodeBackupRequest({ kind: "close", transfer: this.options.transfer });
    if (transport.status === "connected") transport.publish(this.#subject, request);
  }

  get #subject(): string {
    return this.dependencies.subjects.node(this.options.member, "backup");
  }

  #fetchChunk(sequence: number): Promise<ChunkOutcome> {
    if (this.#closed) return Promise.resolve("silent");
    return new Promise((resolve) => this.#fetcher.fetch(sequence, resolve));
  }
}

/** The transfer of a member's state broke off: the remaining chunks can't be read. */
export class StateLostError extends Error {
  override readonly name = "StateLostError";
  readonly code = "state-lost";

  constructor(member: MemberId, reason: string) {
    super(`Cannot read the state of member ${member}: ${reason}`);
  }
}
