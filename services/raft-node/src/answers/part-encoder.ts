import type { ActorRef, Clock } from "@quorate/base";
import { UnreadRanges, type ResponseOp, type Revision } from "@quorate/mvcc";
import type { StateMachine } from "@quorate/state-machine";
import { PART_BYTES, responseParts, type ResponseParts } from "@quorate/wire";
import type { AnswerFailedReport, AnswerPartsMessage, AnswerPartsReport } from "../messages/applier-messages";
import { answerFailed } from "./answer-failure";

export interface PartEncoderOptions {
  /** The id of the first answer. Must differ between starts, or a gateway could mix up two answers. */
  readonly firstAnswerId: bigint;
  /** See `MemoryBudget`. Default: no limit. */
  readonly wholeAnswerBytes?: number;
}

export interface PartEncoderDependencies {
  /** Read again at each step, because a snapshot replaces the state machine. */
  readonly state: { readonly stateMachine: Pick<StateMachine, "current" | "hasRowsAt"> };
  readonly reports: ActorRef<AnswerPartsReport | AnswerFailedReport>;
  readonly clock: Clock;
}

interface OpenAnswer {
  readonly id: bigint;
  readonly parts: ResponseParts;
  /** The oldest revision that it reads; Infinity if all its key-values are in memory. */
  readonly revision: Revision;
  readonly begunAt: number;
  isAwaited: boolean;
  totalBytes: number;
  encoded: number;
  wanted: number;
}

/** A slow client delays the physical compaction by this many milliseconds at most. Then a compaction ends its answer. */
export const ANSWER_HISTORY_MS = 30_000;
/** A gateway that has got the header of an answer says so within a second. After this long it has probably missed the header. */
const UNASKED_MS = 3000;
const NO_REVISION = Infinity as Revision;
/** How often one step resumes the generator of an answer. A step takes a few milliseconds. */
const STEP_RESUMES = 4;
const STEP_PAUSE_MS = 1;

/**
 * Encodes the parts of large answers when a gateway asks for them, so that an answer that waits takes little memory. The answers take
 * turns, and between two steps the applier does its other work.
 */
export class PartEncoder {
  #nextId: bigint;
  readonly #open = new Map<bigint, OpenAnswer>();
  /** The answers of which a part was asked for. They share the memory for sorting. */
  readonly #begun = new Set<OpenAnswer>();
  /** The answers of which more parts are wanted, in the order of their turns. */
  readonly #due = new Set<OpenAnswer>();
  readonly #ranges: UnreadRanges;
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
    for (const { revision, begunAt, isAwaited } of this.#open.values())
      if (now - begunAt < (isAwaited ? ANSWER_HISTORY_MS : UNASKED_MS)) oldest = Math.min(oldest, revision);
    return oldest;
  }

  /** @returns The id of the answer. */
  openResponse(response: ResponseOp): bigint {
    return this.open(responseParts(response, this.#ranges), oldestRevisionOf(response));
  }

  /** @returns The id of the answer. */
  open(parts: ResponseParts, revision = NO_REVISION): bigint {
    const { reports, clock } = this.dependencies;
    const id = this.#nextId;
    this.#nextId += 1n;
    this.#open.set(id, {
      id,
      parts,
      revision,
      begunAt: clock.now(),
      isAwaited: false,
      totalBytes: 0,
      encoded: 0,
      wanted: 0,
    });
    // Reported before the result, so that `LargeAnswers` knows the answer when the gateway asks for its first part.
    reports.tell({ kind: "answer-parts", id, parts: [], totalBytes: 0, complete: false });
    return id;
  }

  ask({ id, wanted }: AnswerPartsMessage): void {
    const answer = this.#open.get(id);
    if (answer === undefined) return;
    if (wanted === undefined) return this.#close(answer);
    answer.isAwaited = true;
    answer.wanted = wanted;
    if (wanted > 0) this.#begun.add(answer);
    if (wanted > answer.encoded) this.#due.add(answer);
    this.#schedule();
  }

  /** Called before the state is closed or replaced. */
  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.#schedule();
  }

  #close(answer: OpenAnswer): void {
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
    // The pause runs during the work, so that an answer alone doesn't wait for it.
    this.#schedule();
    this.#due.delete(answer);
    const parts: Uint8Array[] = [];
    const complete = this.#encode(answer, parts);
    const { id, totalBytes } = answer;
    if (complete) this.#close(answer);
    else if (answer.encoded < answer.wanted) this.#due.add(answer);
    if (parts.length > 0 || complete)
      this.dependencies.reports.tell({ kind: "answer-parts", id, parts, totalBytes, complete });
  }

  /** Adds the next parts of the answer to `parts`. @returns True if no more will follow. */
  #encode(answer: OpenAnswer, parts: Uint8Array[]): boolean {
    const { state, reports } = this.dependencies;
    if (!state.stateMachine.hasRowsAt(answer.revision)) return true;
    try {
      for (let left = STEP_RESUMES; left > 0 && answer.encoded < answer.wanted; left -= 1) {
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

function oldestRevisionOf(op: ResponseOp): Revision {
  if (op.kind !== "txn") return op.response.unread?.request.revision ?? NO_REVISION;
  return op.response.responses.reduce(
    (oldest, inner) => Math.min(oldest, oldestRevisionOf(inner)) as Revision,
    NO_REVISION,
  );
}
