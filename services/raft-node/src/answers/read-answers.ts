import { Deque, EMPTY_BYTES, type ActorRef, type Clock } from "@quorate/base";
import { isSingleKey, type RangeBudget } from "@quorate/mvcc";
import { DecodeError, offerRequestOf } from "@quorate/protocol";
import { JobOffers, type ReadCommand, type ReadOutcome, type StateMachine } from "@quorate/state-machine";
import {
  decodeRead,
  decodeReadRequest,
  encodeReadResults,
  failureOf,
  type RangeResult,
  type RawRead,
  type ReadRequest,
  type Result,
} from "@quorate/wire";
import type { AnswerEncoder, AnswerFor } from "./answer-encoder";
import { answerFailed } from "./answer-failure";
import type { AnswerMemory } from "./answer-memory";
import type { ApplierMessage, ApplierReport } from "../messages/applier-messages";
import { internalFailure, TOO_LATE } from "../messages/node-answers";

export interface ReadAnswersOptions {
  /**
   * Limits for the ranges of one ReadRequest: bytes of responses, and rows read or counted. They keep reads from delaying
   * the applier.
   */
  readonly sliceBytesMax: number;
  readonly sliceRowsMax: number;
  /** The limit of bytes for a gateway that would only join the slices. */
  readonly largeSliceBytesMax: number;
}

export interface ReadAnswersDependencies {
  /** Read again at each step, because a snapshot replaces the state machine. */
  readonly state: { readonly stateMachine: Pick<StateMachine, "read" | "mayReadAndWrite" | "position"> };
  readonly encoder: AnswerEncoder;
  readonly reports: ActorRef<Extract<ApplierReport, { kind: "read-answer" | "answer-failed" }>>;
  readonly clock: Clock;
  /** Default: new memory for each response. */
  readonly memory?: AnswerMemory;
  /** Hears when no slice is in use. */
  readonly cache?: { tidy(): void };
}

type ReadMessage = Extract<ApplierMessage, { kind: "read" }>;

/** A request that has arrived. */
interface Asked {
  readonly message: ReadMessage;
  readonly request: ReadRequest;
  /** The end of the time for a read in steps. Set when it begins, or begins to wait. */
  deadline?: number;
}

interface ReadJob {
  readonly asked: Asked;
  readonly to: AnswerFor;
  /** The last entry that the state includes. */
  readonly index: number;
}

type Unfinished = Extract<ReadOutcome, { readonly run: unknown }>;

/** A sorted range or a transaction that takes several steps. */
interface SteppedRead extends ReadJob {
  readonly unfinished: Unfinished;
}

/** Reads in steps that run at the same time. Each may hold a large response. Further ones wait. */
const STEPPED_MAX = 4;
const FEW_READS = 8;
/** Turns after a short read or an entry in which more of them are expected. */
const SHARED_TURNS = 16;
/** A step reads this share of the rows for one request. */
const STEP_PART = 1 / 4;
/** Lets other messages in between two turns. */
const TURN_PAUSE_MS = 1;
/** Gateways give up an attempt after four seconds at most, so a later response is of no use. */
const STEPPED_MS_MAX = 10_000;
/** The result of a transaction that was put off. The gateway only looks whether there is a `next`. */
const PUT_OFF: Result = { ok: true, bytes: EMPTY_BYTES, next: Uint8Array.of(0) };

/**
 * Answers reads from the applied state. Short ones are answered at once. Long ones take turns, and between two turns short reads are
 * answered and entries applied. A sorted range or a transaction that is too large for one turn is read in steps, and shows the state at
 * its beginning.
 */
export class ReadAnswers {
  /** Long requests, and the reads in steps. The gateways have put them in a fair order, and each sends only a few at a time. */
  readonly #turns = new Deque<Asked | SteppedRead>();
  #stepped = 0;
  /** Reads that begin their steps when another one has ended. */
  readonly #waiting = new Deque<Asked>();
  /** What long reads have used in this turn, as a share of the limits for one request. */
  #spent = 0;
  /** The other work since the last turn: whether there were short reads, and the entry that was applied then. */
  #hasShortReads = false;
  #indexAtTurn = 0;
  /** While this is above 0, there was other work in one of the last turns. */
  #sharedTurns = 0;
  #isScheduled = false;
  #isPaused = false;
  readonly #offers = new JobOffers();

  constructor(
    private readonly options: ReadAnswersOptions,
    private readonly dependencies: ReadAnswersDependencies,
  ) {}

  answer(message: ReadMessage): void {
    const asked = { message, request: decodeReadRequest(message.request) };
    if (asked.request.length === undefined) {
      this.#hasShortReads = true;
      return void this.#answer(asked);
    }
    this.#schedule();
    if (this.#turns.size > 0 || this.#spent >= STEP_PART) this.#turns.push(asked);
    else this.#spent += this.#answer(asked);
  }

  /** Called before a snapshot replaces the state. Reads in steps start again on the new state. */
  pause(): void {
    this.#isPaused = true;
    for (const next of this.#turns.drain()) {
      if ("unfinished" in next) next.unfinished.run[Symbol.dispose]();
      this.#turns.push("unfinished" in next ? next.asked : next);
    }
    this.#stepped = 0;
  }

  resume(): void {
    this.#isPaused = false;
    this.#schedule();
  }

  /** @returns The share of the limits for one request that it has used. */
  #answer(asked: Asked): number {
    const { reads, answerAs, takesLarge = false, length } = asked.request;
    const to = { answerAs, raftTerm: asked.message.raftTerm };
    const { sliceBytesMax, largeSliceBytesMax, sliceRowsMax } = this.options;
    const bytes = takesLarge ? largeSliceBytesMax : sliceBytesMax;
    // Small slices cost more requests. They are worth it if long reads fill every turn, and other work waits for each.
    const isCrowded = length === "long" && this.#turns.size > 0 && this.#sharedTurns > 0;
    const rows = length === "steps" || isCrowded ? this.#stepRows : sliceRowsMax;
    const budget: RangeBudget = { bytes, rows };
    const job = { asked, to, index: this.dependencies.state.stateMachine.position.index };
    const results: (Result | RangeResult)[] = [];
    // Each of a few long reads gets rows. Otherwise the last one might be sent again and again without progress.
    const rowsMin =
      length === "long" && reads.length <= FEW_READS ? Math.floor(rows / reads.length) : -Infinity;
    let addedRows = 0;
    for (const read of reads) {
      addedRows += Math.max(0, rowsMin - budget.rows);
      budget.rows = Math.max(budget.rows, rowsMin);
      const result = this.#read(read, job, budget);
      if (result === undefined) return STEP_PART;
      results.push(result);
    }
    this.#tell(job, results);
    return (rows + addedRows - budget.rows) / sliceRowsMax + (bytes - budget.bytes) / sliceBytesMax;
  }

  get #stepRows(): number {
    return Math.ceil(this.options.sliceRowsMax * STEP_PART);
  }

  /** @returns `undefined` for a read that is answered after its steps. It is alone in its request. */
  #read(read: RawRead, job: ReadJob, budget: RangeBudget): Result | RangeResult | undefined {
    try {
      const command = decodeRead(read);
      // A lookup takes less time than asking for it again, so it is done even if ranges have used all rows.
      if (budget.rows <= 0 && command.kind === "slice" && isSingleKey(command.request)) budget.rows = 1;
      const { stateMachine } = this.dependencies.state;
      const { reads, length, inParts } = job.asked.request;
      const isUnread = inParts === true && command.kind === "slice";
      const outcome = isUnread
        ? stateMachine.read({ ...command, kind: "unread" }, budget)
        : (this.#offered(command, read.bytes, budget) ?? stateMachine.read(command, budget));
      if (!("run" in outcome)) return this.dependencies.encoder.read(outcome, job.to);
      if (reads.length === 1 && length !== "long") return this.#begin({ ...job, unfinished: outcome });
      // The other reads must not wait for this one. It gets an empty response, and the gateway asks again.
      outcome.run[Symbol.dispose]();
      if (outcome.kind === "sorted-range") return this.#read(read, job, { bytes: 0, rows: 0 });
      // A transaction of single keys comes as a short read, and for those the gateway doesn't ask again.
      return length === "long"
        ? PUT_OFF
        : this.#read(read, job, { bytes: this.options.sliceBytesMax, rows: Infinity });
    } catch (error) {
      const isMalformed = error instanceof DecodeError;
      const detail = isMalformed
        ? error.message
        : answerFailed(this.dependencies.reports, `a ${read.kind}`, error);
      return internalFailure(detail);
    }
  }

  #offered(command: ReadCommand, bytes: Uint8Array, budget: RangeBudget): ReadOutcome | undefined {
    if (command.kind !== "slice") return undefined;
    const { state, clock } = this.dependencies;
    const asked = offerRequestOf(bytes);
    return (
      asked && this.#offers.answer(command, asked, { store: state.stateMachine, budget, now: clock.now() })
    );
  }

  #begin(read: SteppedRead): undefined {
    read.asked.deadline ??= this.dependencies.clock.now() + STEPPED_MS_MAX;
    if (this.#stepped < STEPPED_MAX) {
      this.#stepped += 1;
      this.#turns.push(read);
      this.#schedule();
      return;
    }
    read.unfinished.run[Symbol.dispose]();
    this.#waiting.push(read.asked);
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.dependencies.clock.setTimer(TURN_PAUSE_MS, () => this.#turn());
  }

  #turn(): void {
    this.#isScheduled = false;
    this.#spent = 0;
    if (this.#isPaused) return;
    const { index } = this.dependencies.state.stateMachine.position;
    this.#sharedTurns =
      this.#hasShortReads || index !== this.#indexAtTurn ? SHARED_TURNS : this.#sharedTurns - 1;
    this.#hasShortReads = false;
    this.#indexAtTurn = index;
    if (this.#stepped < STEPPED_MAX && this.#waiting.size > 0) this.#turns.push(this.#waiting.shift()!);
    if (this.#turns.size === 0) return;
    // The pause runs during the work, so that a client alone doesn't wait for it.
    this.#schedule();
    while (this.#spent < STEP_PART) {
      const next = this.#turns.shift();
      if (next === undefined) return;
      try {
        this.#spent += "unfinished" in next ? this.#step(next) : this.#answer(next);
      } catch (error) {
        answerFailed(this.dependencies.reports, "a read request", error); // the gateway asks again
      }
    }
  }

  #step(read: SteppedRead): number {
    const isLate = this.dependencies.clock.now() >= read.asked.deadline!;
    const result = isLate ? TOO_LATE : this.#resultOfStep(read);
    if (result === undefined) this.#turns.push(read);
    else {
      read.unfinished.run[Symbol.dispose]();
      this.#stepped -= 1;
      this.#tell(read, [result]);
    }
    return STEP_PART;
  }

  #resultOfStep({ unfinished, to }: SteppedRead): Result | RangeResult | undefined {
    const { kind, run } = unfinished;
    try {
      const found = run.step({ bytes: this.options.sliceBytesMax, rows: this.#stepRows });
      if (found === undefined) return undefined;
      if ("error" in found) return { ok: false, failure: failureOf(found.error) };
      const { response } = found;
      return this.dependencies.encoder.read(
        "kvs" in response ? { ok: true, kind: "range", response } : { ok: true, kind: "txn", response },
        to,
      );
    } catch (error) {
      const what = kind === "long-txn" ? "a txn" : "a sorted range";
      const detail = answerFailed(this.dependencies.reports, what, error);
      return internalFailure(detail);
    }
  }

  #tell({ asked, index }: ReadJob, results: readonly (Result | RangeResult)[]): void {
    const bytes = encodeReadResults(results, this.dependencies.memory?.take);
    this.dependencies.reports.tell({ kind: "read-answer", id: asked.message.id, bytes, index });
    this.dependencies.cache?.tidy();
  }
}
