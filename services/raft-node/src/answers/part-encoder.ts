import type { ActorRef, Clock } from "@quorate/base";
import { UnreadRanges, type LeaseId, type ResponseOp, type Revision } from "@quorate/mvcc";
import type { StateMachine } from "@quorate/state-machine";
import {
  heldBytesOf,
  leaseKeyParts,
  PART_BYTES,
  responseParts,
  type ResponseParts,
  type Result,
} from "@quorate/wire";
import type { AnswerFailedReport, AnswerPartsMessage, AnswerPartsReport } from "../messages/applier-messages";
import { answerFailed } from "./answer-failure";

export interface PartEncoderOptions {
  /** The id of the first response. Must differ between starts, or a gateway could mix up two responses. */
  readonly firstAnswerId: bigint;
  /** See `MemoryBudget`. Default: no limit. */
  readonly wholeAnswerBytes?: number;
}

export interface PartEncoderDependencies {
  /** Read again at each step, because a snapshot replaces the state machine. */
  readonly state: {
    readonly stateMachine: Pick<StateMachine, "current" | "hasRowsAt" | "fewLeaseKeys" | "scanLeaseKeys">;
  };
  readonly reports: ActorRef<AnswerPartsReport | AnswerFailedReport>;
  readonly clock: Clock;
}

interface OpenAnswer {
  readonly id: bigint;
  readonly parts: ResponseParts;
  /** The oldest revision that it reads; Infinity if all its key-values are in memory. */
  readonly revision: Revision;
  /** The key-values that were read before the response was opened. */
  readonly heldBytes: number;
  readonly begunAt: number;
  /** Until then the compaction waits for it. */
  heldUntil: number;
  totalBytes: number;
  encoded: number;
  wanted: number;
  wantsSize: boolean;
}

/** A client delays the physical compaction for this long after its last part, and in all. Then a compaction ends its response. */
export const ANSWER_HISTORY_MS = { idle: 60_000, all: 300_000 };
/** A gateway that has got the header of a response says so within a second. After this long it has probably missed the header. */
const UNASKED_MS = 3000;
/** The keys of a lease are sent in parts if they have more bytes. */
const FEW_KEYS_BYTES_MAX = 256 * 1024;
/** An open scan keeps RocksDB from freeing memory and files. So a client gets this long to read the keys of a lease. */
export const SCAN_MS_MAX = 300_000;
const NO_REVISION = Infinity as Revision;
/** How often one step resumes the generator of a response. A step takes a few milliseconds. */
const STEP_RESUMES = 4;
const STEP_PAUSE_MS = 1;

/**
 * Encodes the parts of large responses when a gateway asks for them, so that a response that waits takes little memory. The responses take
 * turns, and between two steps the applier does its other work.
 */
export class PartEncoder {
  #nextId: bigint;
  readonly #open = new Map<bigint, OpenAnswer>();
  /** The responses of which a part was asked for. They share the memory for sorting. */
  readonly #begun = new Set<OpenAnswer>();
  /** The responses of which more parts are wanted, in the order of their turns. */
  readonly #due = new Set<OpenAnswer>();
  /** Each ends a response that holds scans of the state open. */
  readonly #scanEnds = new Set<() => void>();
  readonly #ranges: UnreadRanges;
  #heldBytes = 0;
  #isScheduled = false;
  #isPaused = false;

  constructor(
    options: PartEncoderOptions,
    private readonly dependencies: PartEncoderDependencies,
  ) {
    this.#nextId = options.firstAnswerId;
    const { wholeAnswerBytes = Infinity } = options;
    const sortedBytes = (): number => wholeAnswerBytes / this.#begun.size;
    this.#ranges = new UnreadRanges(() => dependencies.state.stateMachine.current, { sortedBytes });
  }

  /** The revision beyond which the physical compaction must wait; Infinity if there is none. */
  get neededRevision(): number {
    const now = this.dependencies.clock.now();
    let oldest = Infinity;
    for (const { revision, heldUntil } of this.#open.values())
      if (now < heldUntil) oldest = Math.min(oldest, revision);
    return oldest;
  }

  /** The bytes of the key-values that open answers keep in memory. */
  get heldBytes(): number {
    return this.#heldBytes;
  }

  /** @returns The id of the response. */
  openResponse(response: ResponseOp): bigint {
    return this.#add(
      responseParts(response, this.#ranges),
      oldestRevisionOf(response),
      heldBytesOf(response),
    );
  }

  /** Encodes the `keys` fields of a LeaseTimeToLiveResponse, as a result without a header. */
  leaseKeys(lease: LeaseId): Extract<Result, { readonly ok: true }> {
    const few = this.dependencies.state.stateMachine.fewLeaseKeys(lease, FEW_KEYS_BYTES_MAX);
    if (few?.length === 0) return { ok: true, bytes: new Uint8Array(0) };
    if (few !== undefined) {
      const parts = [...leaseKeyParts([few], [few])].filter((part) => typeof part === "object");
      return { ok: true, bytes: parts.length === 1 ? parts[0]! : Buffer.concat(parts) };
    }
    const parts: ResponseParts = this.#scanLeaseKeys(lease, () => void parts.return());
    // The header is a new array, because its buffer moves to another thread. The buffer of `EMPTY_BYTES` could move only once.
    return { ok: true, bytes: new Uint8Array(0), large: this.#add(parts, NO_REVISION) };
  }

  /**
   * The store has no history of a lease's keys, so two scans keep them as they are when the gateway asks for the first part.
   *
   * @param end Ends this generator, which closes the scans.
   */
  *#scanLeaseKeys(lease: LeaseId, end: () => void): ResponseParts {
    const { state, clock } = this.dependencies;
    using measured = state.stateMachine.scanLeaseKeys(lease);
    using written = state.stateMachine.scanLeaseKeys(lease);
    const timer = clock.setTimer(SCAN_MS_MAX, end);
    this.#scanEnds.add(end);
    try {
      yield* leaseKeyParts(measured, written);
    } finally {
      timer.cancel();
      this.#scanEnds.delete(end);
    }
  }

  /** @returns The id of the response. */
  #add(parts: ResponseParts, revision: Revision, heldBytes = 0): bigint {
    const { reports, clock } = this.dependencies;
    const id = this.#nextId;
    this.#nextId += 1n;
    this.#heldBytes += heldBytes;
    this.#open.set(id, {
      id,
      parts,
      revision,
      heldBytes,
      begunAt: clock.now(),
      heldUntil: clock.now() + UNASKED_MS,
      totalBytes: 0,
      encoded: 0,
      wanted: 0,
      wantsSize: false,
    });
    // Reported before the result, so that `LargeAnswers` knows the response when the gateway asks for its first part.
    reports.tell({ kind: "answer-parts", id, parts: [], totalBytes: 0, complete: false });
    return id;
  }

  ask({ id, wanted, wantsSize }: AnswerPartsMessage): void {
    const answer = this.#open.get(id);
    if (answer === undefined) return;
    if (wanted === undefined) return this.#close(answer);
    const { idle, all } = ANSWER_HISTORY_MS;
    const movedAt = wanted > answer.wanted ? this.dependencies.clock.now() : answer.begunAt;
    answer.heldUntil = Math.min(answer.begunAt + all, Math.max(answer.heldUntil, movedAt + idle));
    answer.wanted = wanted;
    answer.wantsSize ||= wantsSize === true;
    if (wanted > 0 || answer.wantsSize) this.#begun.add(answer);
    if (isDue(answer)) this.#due.add(answer);
    this.#schedule();
  }

  /** Called before the state is closed or replaced. */
  pause(): void {
    this.#isPaused = true;
    for (const end of this.#scanEnds) end();
  }

  resume(): void {
    this.#isPaused = false;
    this.#schedule();
  }

  #close(answer: OpenAnswer): void {
    answer.parts.return();
    this.#heldBytes -= answer.heldBytes;
    this.#open.delete(answer.id);
    this.#begun.delete(answer);
    this.#due.delete(answer);
  }

  #schedule(): void {
    if (this.#isScheduled || this.#due.size === 0) return;
    this.#isScheduled = true;
    this.dependencies.clock.setTimer(STEP_PAUSE_MS, () => this.#step());
  }

  #step(): void {
    this.#isScheduled = false;
    const [answer] = this.#due;
    if (answer === undefined || this.#isPaused) return;
    // The pause runs during the work, so that a response alone doesn't wait for it.
    this.#schedule();
    this.#due.delete(answer);
    const parts: Uint8Array[] = [];
    const complete = this.#encode(answer, parts);
    const { id, totalBytes } = answer;
    if (complete) this.#close(answer);
    else if (isDue(answer)) this.#due.add(answer);
    if (parts.length > 0 || complete || (answer.wantsSize && !isDue(answer)))
      this.dependencies.reports.tell({ kind: "answer-parts", id, parts, totalBytes, complete });
  }

  /** Adds the next parts of the response to `parts`. @returns True if no more will follow. */
  #encode(answer: OpenAnswer, parts: Uint8Array[]): boolean {
    const { state, reports } = this.dependencies;
    if (!state.stateMachine.hasRowsAt(answer.revision)) return true;
    try {
      for (let left = STEP_RESUMES; left > 0 && isDue(answer); left -= 1) {
        const { done, value } = answer.parts.next();
        if (done === true) return true;
        if (typeof value === "number") answer.totalBytes = value;
        if (typeof value !== "object") continue;
        parts.push(value);
        answer.encoded += 1;
        if (answer.encoded * PART_BYTES >= answer.totalBytes) return true;
      }
      return false;
    } catch (error) {
      answerFailed(reports, "a large answer", error);
      return true;
    }
  }
}

function isDue({ encoded, wanted, wantsSize, totalBytes }: OpenAnswer): boolean {
  return encoded < wanted || (wantsSize && totalBytes === 0);
}

function oldestRevisionOf(op: ResponseOp): Revision {
  if (op.kind !== "txn") return op.response.unread?.request.revision ?? NO_REVISION;
  return op.response.responses.reduce(
    (oldest, inner) => Math.min(oldest, oldestRevisionOf(inner)) as Revision,
    NO_REVISION,
  );
}
