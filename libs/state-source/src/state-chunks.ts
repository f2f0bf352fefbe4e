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
  /** Only changes after this revision; 0: everything. */
  readonly since: number;
  /** With `since`: only the leases that have changed after this entry. */
  readonly sinceIndex?: number | undefined;
  /** Maximum bytes requested per second. */
  readonly bytesPerSecondMax: number;
  /** Maximum number of chunks that are requested at once. */
  readonly windowChunks: number;
  /** See {@link ChunkFetcher}. */
  readonly retryAfterMs: number;
  readonly giveUpMs: number;
}

/** Shorter pauses would cost more than they help. */
const PAUSE_MS_MIN = 5;
/**
 * The first response may take this many times longer, because the member must create a view of its state and
 * may be busy.
 */
const OPEN_TIMEOUT_FACTOR = 3;
/** A member closes a view that isn't read for 30 s. This interval in milliseconds keeps it open. */
const KEEPALIVE_MS = 10_000;
/**
 * After this many intervals without a chunk the member may close the view, because an open view keeps old
 * data on its disk.
 */
const KEEPALIVES_MAX = 60;
/** The sequence number for keepalives. No chunk has it, so the response is short. */
const NO_SEQUENCE = 2 ** 31 - 1;

/** Some rows, decoded and as the member encoded them. */
export interface StateChunk {
  /** The receiver may keep these bytes. */
  readonly encoded: Uint8Array;
  readonly columns: readonly ColumnRows[];
}

/**
 * Reads the state of one member at one applied index, chunk by chunk. Requests chunks only as fast as they
 * are used. Must be closed, because the member keeps its view until then.
 */
export class StateChunks implements Disposable {
  readonly #fetcher: ChunkFetcher;
  #first: Promise<ChunkOutcome> | undefined;
  #closed = false;
  #keepalive: Timer | undefined;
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
   * Asks the member to open a view of its present state. "busy": it has too many views already; "silent": it
   * doesn't answer.
   */
  async open(): Promise<"open" | "busy" | "silent"> {
    this.#first = this.#fetchChunk(0);
    const response = await this.#first;
    if (response === "silent") return response;
    return typeof response === "string" ? "busy" : "open";
  }

  /** The totals and the position of the state; `undefined` until the last chunk was read. */
  get summary(): SnapshotSummary | undefined {
    return this.#summary;
  }

  /**
   * All rows, ordered by column and key. `open` must have returned "open".
   *
   * @throws {StateLostError} The rest can't be read or is corrupt.
   */
  async *chunks(): AsyncGenerator<StateChunk> {
    const { windowChunks } = this.options;
    const { clock } = this.dependencies;
    const pacer = new BytePacer(this.options.bytesPerSecondMax, clock.now());
    const requested = [this.#first ?? this.#fetchChunk(0)];
    let chain = EMPTY_BYTES;
    let rows = 0;
    for (let sequence = 0; ; sequence += 1) {
      const chunk = await requested.shift()!;
      if (typeof chunk === "string") throw new StateLostError(this.options.member, chunk);
      while (requested.length < windowChunks)
        requested.push(this.#fetchChunk(sequence + requested.length + 1));
      chain = chainChunk(chain, chunk.rows);
      if (!equalBytes(chain, chunk.chain))
        throw new StateLostError(this.options.member, "corrupted on its way");
      const columns = decodeSnapshotRows(chunk.rows);
      for (const { keys } of columns) rows += keys.length;
      const rowCountMatches = chunk.summary === undefined || chunk.summary.rows === rows;
      if (!rowCountMatches) throw new StateLostError(this.options.member, "not complete");
      this.#summary = chunk.summary;
      this.#keepalive = this.#startKeepalive();
      try {
        yield { encoded: chunk.rows, columns }; // the reader may take any time
        if (chunk.summary !== undefined) return;
        pacer.charge(chunk.rows.length, clock.now());
        // The next chunks are requested only after the pause.
        const waitMs = pacer.waitMs(clock.now());
        if (waitMs >= PAUSE_MS_MIN) await pause(waitMs, clock);
      } finally {
        this.#keepalive.cancel();
      }
    }
  }

  /** Keeps the member's view open while no chunk is requested. */
  #startKeepalive(): Timer {
    const { transport, clock } = this.dependencies;
    const { transfer, since, retryAfterMs: responseTimeoutMs } = this.options;
    const request = encodeBackupRequest({ kind: "read", transfer, sequence: NO_SEQUENCE, since });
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

  /** Lets the member close the view. May be called twice. */
  [Symbol.dispose](): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#keepalive?.cancel();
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

/** The rest of a member's state can't be read. */
export class StateLostError extends Error {
  override readonly name = "StateLostError";
  readonly code = "state-lost";

  constructor(member: MemberId, why: string) {
    super(`Cannot read the state of member ${member}: ${why}`);
  }
}
