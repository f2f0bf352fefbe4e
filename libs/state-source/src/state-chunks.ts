import { type Clock, EMPTY_BYTES, equalBytes, pause, type Timer, BytePacer } from "@quorate/base";
import { tryDecode } from "@quorate/protocol";
import type { MemberId } from "@quorate/raft";
import type { Transport } from "@quorate/transport";
import {
  chainChunk,
  decodeSnapshotChunk,
  decodeSnapshotRows,
  encodeBackupRequest,
  type ColumnRows,
  type SnapshotChunk,
  type SnapshotSummary,
  type Subjects,
} from "@quorate/wire";

export interface StateChunksOptions {
  readonly member: MemberId;
  /** A random id of this transfer. */
  readonly transfer: number;
  /** Only changes after this revision; 0: everything. */
  readonly since: number;
  /** Maximum bytes requested per second. */
  readonly bytesPerSecondMax: number;
  /** Maximum number of open requests. */
  readonly windowChunks: number;
  /** Milliseconds until a lost request is repeated. */
  readonly answerMs: number;
  /** Milliseconds after which an unanswered chunk counts as lost. */
  readonly giveUpMs: number;
}

/** Shorter pauses would cost more than they help. */
const PAUSE_MS_MIN = 5;
/** The first chunk may take this many times longer, because the member must create a view of its state and may be busy. */
const OPEN_ANSWERS = 3;
/** A member closes a view that isn't read for 30 s. This interval in milliseconds keeps it open. */
const KEEP_MS = 10_000;
/** After this many intervals without a chunk the member may close the view, because an open view keeps old data on its disk. */
const KEEPS_MAX = 60;
/** No chunk has this number, so the answer is short. */
const NO_SEQUENCE = 2 ** 31 - 1;

/** Some rows, decoded and as the member encoded them. */
export interface StateChunk {
  /** The receiver may keep these bytes. */
  readonly encoded: Uint8Array;
  readonly columns: readonly ColumnRows[];
}

/** "gone": the member has no such view. "silent": it doesn't answer. */
type Answer = SnapshotChunk | "gone" | "silent";

/**
 * Reads the state of one member at one applied index, chunk by chunk. Requests chunks only as fast as they are used, and repeats lost
 * requests. Must be closed, because the member keeps its view until then.
 */
export class StateChunks implements Disposable {
  readonly #waiting = new Set<(answer: Answer) => void>();
  #first: Promise<Answer> | undefined;
  #closed = false;
  #summary: SnapshotSummary | undefined;

  constructor(
    private readonly options: StateChunksOptions,
    private readonly dependencies: {
      readonly transport: Transport;
      readonly subjects: Subjects;
      readonly clock: Clock;
    },
  ) {}

  /** Asks the member to open a view of its present state. "busy": it has too many views already; "silent": it doesn't answer. */
  async open(): Promise<"open" | "busy" | "silent"> {
    this.#first = this.#ask(0, OPEN_ANSWERS * this.options.answerMs, { mustBeThere: true });
    const answer = await this.#first;
    if (answer === "silent") return answer;
    return answer === "gone" ? "busy" : "open";
  }

  /** The totals and the position of the state; `undefined` until the last chunk was read. */
  get summary(): SnapshotSummary | undefined {
    return this.#summary;
  }

  /**
   * All rows, ordered by column and key. `open` must have returned "open".
   *
   * @throws {StateLostError} The rest can't be read or is damaged.
   */
  async *chunks(): AsyncGenerator<StateChunk> {
    const { windowChunks, giveUpMs } = this.options;
    const { clock } = this.dependencies;
    const pacer = new BytePacer(this.options.bytesPerSecondMax, clock.now());
    const asked = [this.#first ?? this.#ask(0, giveUpMs)];
    let chain = EMPTY_BYTES;
    let rows = 0;
    for (let sequence = 0; ; sequence += 1) {
      const chunk = await asked.shift()!;
      if (chunk === "gone" || chunk === "silent") throw new StateLostError(this.options.member, chunk);
      while (asked.length < windowChunks) asked.push(this.#ask(sequence + asked.length + 1, giveUpMs));
      chain = chainChunk(chain, chunk.rows);
      if (chunk.sequence !== sequence || !equalBytes(chain, chunk.chain))
        throw new StateLostError(this.options.member, "damaged on its way");
      const columns = decodeSnapshotRows(chunk.rows);
      for (const { keys } of columns) rows += keys.length;
      const isWhole = chunk.summary === undefined || chunk.summary.rows === rows;
      if (!isWhole) throw new StateLostError(this.options.member, "not complete");
      this.#summary = chunk.summary;
      const keeping = this.#keep();
      try {
        yield { encoded: chunk.rows, columns }; // the reader may take any time
        if (chunk.summary !== undefined) return;
        pacer.count(chunk.rows.length, clock.now());
        // The next chunks are requested only after the pause.
        const waitMs = pacer.waitMs(clock.now());
        if (waitMs >= PAUSE_MS_MIN) await pause(waitMs, clock);
      } finally {
        keeping.cancel();
      }
    }
  }

  /** Keeps the member's view open while no chunk is requested. */
  #keep(): Timer {
    const { transport, clock } = this.dependencies;
    const { transfer, since, answerMs } = this.options;
    const request = encodeBackupRequest({ kind: "read", transfer, sequence: NO_SEQUENCE, since });
    let kept = 0;
    const again = (): void => {
      if (this.#closed || kept === KEEPS_MAX) return;
      kept += 1;
      transport.request(this.#subject, request, { timeoutMs: answerMs }, () => undefined);
      timer = clock.setTimer(KEEP_MS, again);
    };
    let timer = clock.setTimer(KEEP_MS, again);
    return { cancel: () => timer.cancel() };
  }

  /** Lets the member close the view. May be called twice. */
  [Symbol.dispose](): void {
    if (this.#closed) return;
    this.#closed = true;
    for (const answer of this.#waiting) answer("silent");
    const { transport } = this.dependencies;
    const request = encodeBackupRequest({ kind: "close", transfer: this.options.transfer });
    if (transport.status === "connected") transport.publish(this.#subject, request);
  }

  get #subject(): string {
    return this.dependencies.subjects.node(this.options.member, "backup");
  }

  /** @param options.mustBeThere Fails at once if no member receives the request. */
  #ask(sequence: number, giveUpMs: number, options = { mustBeThere: false }): Promise<Answer> {
    const { transport, clock } = this.dependencies;
    const { transfer, answerMs, since } = this.options;
    const request = encodeBackupRequest({ kind: "read", transfer, sequence, since });
    const giveUpAt = clock.now() + giveUpMs;
    return new Promise((resolve) => {
      let timer: Timer | undefined;
      const settle = (answer: Answer): void => {
        this.#waiting.delete(settle);
        timer?.cancel();
        resolve(answer);
      };
      this.#waiting.add(settle);
      const attempt = (): void => {
        const leftMs = giveUpAt - clock.now();
        if (leftMs <= 0) return settle("silent");
        timer = clock.setTimer(Math.min(answerMs, leftMs), attempt);
        // A late answer still counts, because a busy member may need longer than the time between two requests.
        transport.request(this.#subject, request, { timeoutMs: leftMs }, (result) => {
          if (!this.#waiting.has(settle)) return;
          if (result.kind === "answer") settle(decoded(result.payload));
          if (result.kind === "no-responders" && options.mustBeThere) settle("silent");
        });
      };
      attempt();
    });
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

/** An answer in an unknown format counts as "gone", because the state can't be read from this member. */
function decoded(payload: Uint8Array): Answer {
  return tryDecode(decodeSnapshotChunk, Uint8Array.from(payload)) ?? "gone"; // the payload is reused after this call
}
