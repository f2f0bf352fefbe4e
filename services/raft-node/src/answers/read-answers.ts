import type { ActorRef, Clock } from "@quorate/base";
import type { RangeBudget, SortedRange, SortedRangeResult } from "@quorate/mvcc";
import type { StateMachine } from "@quorate/state-machine";
import {
  decodeRead,
  DecodeError,
  decodeReadRequest,
  encodeReadResults,
  failureOf,
  type RangeResult,
  type RawRead,
  type Result,
} from "@quorate/wire";
import type { AnswerEncoder, ResultEncoder } from "./answer-encoder";
import { answerFailed } from "./answer-failure";
import type { AnswerMemory } from "./answer-memory";
import type { ApplierMessage, ApplierReport } from "../messages/applier-messages";

export interface ReadAnswersOptions {
  /**
   * Limits for the ranges of one ReadRequest: bytes of answers, and rows read or counted. They keep reads from delaying
   * the applier.
   */
  readonly sliceBytesMax: number;
  readonly sliceRowsMax: number;
  /** The limit of bytes for a gateway that would only join the slices. */
  readonly largeSliceBytesMax: number;
  /** See `MemoryBudget`. */
  readonly wholeAnswerBytes?: number;
}

export interface ReadAnswersDependencies {
  /** Read again at each step, because a snapshot replaces the state machine. */
  readonly state: { readonly stateMachine: Pick<StateMachine, "read" | "position"> };
  readonly encoder: AnswerEncoder;
  readonly reports: ActorRef<Extract<ApplierReport, { kind: "read-answer" | "answer-failed" }>>;
  readonly clock: Clock;
  /** Default: new memory for each answer. */
  readonly memory?: AnswerMemory;
}

type ReadMessage = Extract<ApplierMessage, { kind: "read" }>;

interface ReadJob {
  readonly message: ReadMessage;
  readonly encoder: ResultEncoder;
  /** The last entry that the state includes. */
  readonly index: number;
}

/** A sorted range that takes several steps. */
interface SortedRead extends ReadJob {
  readonly run: SortedRange;
  readonly deadline: number;
}

/** Sorted ranges that run at the same time. Each may hold an answer of 32 MiB. Further ones wait. */
const SORTED_MAX = 4;
/** A step of a sorted range reads this share of the limit for one request. */
const STEP_PART = 1 / 4;
/** Lets other messages in between two steps. */
const STEP_PAUSE_MS = 1;
/** Gateways give up an attempt after four seconds at most, so a later answer is of no use. */
const SORTED_MS_MAX = 10_000;
const TOO_LATE: Result = { ok: false, failure: { code: "internal", detail: "not done in time" } };

/**
 * Answers reads from the applied state, usually at once. A sorted range that is too large for that is read in steps.
 * Between the steps other requests are answered and entries applied. The range shows the state at its beginning.
 */
export class ReadAnswers {
  /** The first one takes the next step. */
  #sorted: SortedRead[] = [];
  /** Sorted ranges that start when another one has ended. */
  #waiting: ReadMessage[] = [];
  #isScheduled = false;
  #isPaused = false;

  constructor(
    private readonly options: ReadAnswersOptions,
    private readonly dependencies: ReadAnswersDependencies,
  ) {}

  answer(message: ReadMessage): void {
    const { reads, answerAs, takesLarge = false } = decodeReadRequest(message.request);
    const { raftTerm } = message;
    const encoder = this.dependencies.encoder.begin({ answerAs, raftTerm });
    const { sliceBytesMax, largeSliceBytesMax, sliceRowsMax: rows } = this.options;
    const budget: RangeBudget = { bytes: takesLarge ? largeSliceBytesMax : sliceBytesMax, rows };
    const job = { message, encoder, index: this.dependencies.state.stateMachine.position.index };
    const results: (Result | RangeResult)[] = [];
    for (const read of reads) {
      const result = this.#read(read, job, budget, reads.length === 1);
      if (result === undefined) return;
      results.push(result);
    }
    this.#tell(job, results);
  }

  /** Called before a snapshot replaces the state. Sorted ranges start again on the new state. */
  pause(): void {
    this.#isPaused = true;
    for (const { run, message } of this.#sorted) {
      run[Symbol.dispose]();
      this.#waiting.push(message);
    }
    this.#sorted = [];
  }

  resume(): void {
    this.#isPaused = false;
    this.#answerWaiting();
  }

  /** @returns `undefined` for a sorted range that is answered later. This happens only if the read `isAlone` in its request. */
  #read(
    read: RawRead,
    job: ReadJob,
    budget: RangeBudget,
    isAlone: boolean,
  ): Result | RangeResult | undefined {
    try {
      const outcome = this.dependencies.state.stateMachine.read(
        decodeRead(read),
        budget,
        this.options.wholeAnswerBytes,
      );
      if (!outcome.ok || outcome.kind !== "sorted-range") {
        return job.encoder.read(outcome);
      }
      if (isAlone) return this.#begin({ ...job, run: outcome.run });
      outcome.run[Symbol.dispose]();
      // The other reads of the request must not wait for this one. With a budget of 0 its answer is empty, and the
      // gateway asks again.
      return this.#read(read, job, { bytes: 0, rows: 0 }, isAlone);
    } catch (error) {
      const isMalformed = error instanceof DecodeError;
      const detail = isMalformed
        ? error.message
        : answerFailed(this.dependencies.reports, `a ${read.kind}`, error);
      return { ok: false, failure: { code: "internal", detail } };
    }
  }

  #begin(read: Omit<SortedRead, "deadline">): undefined {
    if (this.#sorted.length < SORTED_MAX) {
      this.#sorted.push({ ...read, deadline: this.dependencies.clock.now() + SORTED_MS_MAX });
      this.#schedule();
      return;
    }
    read.run[Symbol.dispose]();
    this.#waiting.push(read.message);
  }

  #schedule(): void {
    if (this.#isScheduled || this.#sorted.length === 0) return;
    this.#isScheduled = true;
    this.dependencies.clock.setTimer(STEP_PAUSE_MS, () => this.#step());
  }

  /** Does one step of the first sorted range, which then goes to the end of the queue. */
  #step(): void {
    this.#isScheduled = false;
    const read = this.#sorted.shift();
    if (read === undefined) return;
    const { run, deadline } = read;
    const { sliceBytesMax, sliceRowsMax } = this.options;
    const budget = { bytes: sliceBytesMax, rows: Math.ceil(sliceRowsMax * STEP_PART) };
    const result = this.dependencies.clock.now() >= deadline ? TOO_LATE : this.#resultOf(run, budget, read);
    if (result === undefined) this.#sorted.push(read);
    else {
      run[Symbol.dispose]();
      this.#tell(read, [result]);
      this.#answerWaiting();
    }
    this.#schedule();
  }

  #resultOf(run: SortedRange, budget: RangeBudget, read: ReadJob): Result | RangeResult | undefined {
    try {
      return resultOf(run.step(budget), read);
    } catch (error) {
      const detail = answerFailed(this.dependencies.reports, "a sorted range", error);
      return { ok: false, failure: { code: "internal", detail } };
    }
  }

  #answerWaiting(): void {
    while (!this.#isPaused && this.#sorted.length < SORTED_MAX) {
      const message = this.#waiting.shift();
      if (message === undefined) return;
      this.answer(message);
    }
  }

  #tell({ message: { id }, index }: ReadJob, results: readonly (Result | RangeResult)[]): void {
    const bytes = encodeReadResults(results, this.dependencies.memory?.take);
    this.dependencies.reports.tell({ kind: "read-answer", id, bytes, index });
  }
}

function resultOf(
  found: SortedRangeResult | undefined,
  { encoder }: ReadJob,
): Result | RangeResult | undefined {
  if (found === undefined) return undefined;
  if ("error" in found) return { ok: false, failure: failureOf(found.error) };
  return encoder.read({ ok: true, kind: "range", response: found.response });
}
