import { Deque, EMPTY_BYTES, type ActorRef, type Clock } from "@quorate/base";
import { isSingleKey, type RangeBudget } from "@quorate/mvcc";
import { DecodeError, decodeOfferRequest } from "@quorate/protocol";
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
import type { ResultEncoder, ResponseContext } from "./result-encoder";
import { reportResponseFailure } from "./response-failure";
import type { ResponseBufferPool } from "./response-buffer-pool";
import type { ApplierMessage, ApplierReport } from "../messages/applier-messages";
import { internalFailure, TIMED_OUT_RESULT } from "../messages/node-responses";

export interface ReadExecutorOptions {
  /**
   * Limits for the ranges of one ReadRequest: bytes of responses, and rows read or counted. They keep reads
   * from delaying the applier.
   */
  readonly sliceBytesMax: number;
  readonly sliceRowsMax: number;
  /** The byte limit that applies instead if the gateway would only concatenate the slices. */
  readonly largeSliceBytesMax: number;
}

export interface ReadExecutorDependencies {
  /** Read again at each step, because a snapshot replaces the state machine. */
  readonly state: { readonly stateMachine: Pick<StateMachine, "read" | "mayReadAndWrite" | "position"> };
  readonly encoder: ResultEncoder;
  readonly reports: ActorRef<Extract<ApplierReport, { kind: "read-answer" | "answer-failed" }>>;
  readonly clock: Clock;
  /** Default: new memory for each response. */
  readonly memory?: ResponseBufferPool;
  /** The key-value cache. It is notified when no slice refers to its rows, so that it may evict some. */
  readonly cache?: { trim(): void };
}

type ReadMessage = Extract<ApplierMessage, { kind: "read" }>;

/** A decoded read request that waits for its response. */
interface PendingRead {
  readonly message: ReadMessage;
  readonly request: ReadRequest;
  /** The deadline of a read that takes several steps. It is set when the read starts or is queued. */
  deadline?: number;
}

interface ReadJob {
  readonly pending: PendingRead;
  readonly context: ResponseContext;
  /** The last entry that the state includes. */
  readonly index: number;
}

type UnfinishedOutcome = Extract<ReadOutcome, { readonly run: unknown }>;

/** A sorted range or a transaction that takes several steps. */
interface SteppedRead extends ReadJob {
  readonly unfinished: UnfinishedOutcome;
}

/**
 * How many multi-step reads may run at the same time, since each may buffer a large response. Further ones
 * wait.
 */
const STEPPED_READS_MAX = 4;
/** In a long request with at most this many reads, each read gets a minimum share of the rows. */
const FEW_READS = 8;
/** After a short read or an applied entry, more such work is expected for this many turns. */
const CONTENDED_TURNS = 16;
/** The fraction of one request's row limit that a step may read. */
const STEP_FRACTION = 1 / 4;
/** The pause between two turns, in which the applier handles other messages. */
const TURN_PAUSE_MS = 1;
/**
 * The time limit of a multi-step read. Gateways give up an attempt after four seconds at most, so a later
 * response is of no use.
 */
const STEPPED_READ_TIMEOUT_MS = 10_000;
/**
 * The result of a deferred transaction. The gateway only checks whether there is a `next`, and then sends the
 * transaction again.
 */
const DEFERRED_RESULT: Result = { ok: true, bytes: EMPTY_BYTES, next: Uint8Array.of(0) };

/**
 * Answers reads from the applied state. Short ones are answered at once. Long ones take turns, and between
 * two turns short reads are answered and entries applied. A sorted range or a transaction that is too large
 * for one turn is read in steps, and shows the state at its beginning.
 */
export class ReadExecutor {
  /**
   * The queue of long requests and multi-step reads. The gateways have put them in a fair order, and each
   * sends only a few at a time.
   */
  readonly #queue = new Deque<PendingRead | SteppedRead>();
  #steppedCount = 0;
  /** Reads that begin their steps when another one has ended. */
  readonly #waiting = new Deque<PendingRead>();
  /** What long reads have used in this turn, as a fraction of the limits for one request. */
  #spentFraction = 0;
  /** Whether a short read was served since the last turn. */
  #hasShortReads = false;
  /** The applied index at the last turn. If it has changed, entries were applied since. */
  #indexAtLastTurn = 0;
  /**
   * Counts down the turns since the last short read or applied entry. Above 0, long reads compete with other
   * work.
   */
  #contendedTurnsLeft = 0;
  #isScheduled = false;
  #isPaused = false;
  readonly #offers = new JobOffers();

  constructor(
    private readonly options: ReadExecutorOptions,
    private readonly dependencies: ReadExecutorDependencies,
  ) {}

  respond(message: ReadMessage): void {
    const pending = { message, request: decodeReadRequest(message.request) };
    if (pending.request.length === undefined) {
      this.#hasShortReads = true;
      return void this.#execute(pending);
    }
    this.#schedule();
    if (this.#queue.size > 0 || this.#spentFraction >= STEP_FRACTION) this.#queue.push(pending);
    else this.#spentFraction += this.#execute(pending);
  }

  /** Called before a snapshot replaces the state. Reads in steps start again on the new state. */
  pause(): void {
    this.#isPaused = true;
    for (const next of this.#queue.drain()) {
      if ("unfinished" in next) next.unfinished.run[Symbol.dispose]();
      this.#queue.push("unfinished" in next ? next.pending : next);
    }
    this.#steppedCount = 0;
  }

  resume(): void {
    this.#isPaused = false;
    this.#schedule();
  }

  /**
   * Runs the reads of a request, and reports their results.
   *
   * @returns The fraction of the limits for one request that it has used.
   */
  #execute(pending: PendingRead): number {
    const { reads, answerAs, takesLarge = false, length } = pending.request;
    const context = { answerAs, raftTerm: pending.message.raftTerm };
    const { sliceBytesMax, largeSliceBytesMax, sliceRowsMax } = this.options;
    const bytes = takesLarge ? largeSliceBytesMax : sliceBytesMax;
    // Small slices cost more requests. They are worth it if long reads fill every turn, and other work waits
    // for each.
    const isContended = length === "long" && this.#queue.size > 0 && this.#contendedTurnsLeft > 0;
    const rows = length === "steps" || isContended ? this.#stepRows : sliceRowsMax;
    const budget: RangeBudget = { bytes, rows };
    const job = { pending, context, index: this.dependencies.state.stateMachine.position.index };
    const results: (Result | RangeResult)[] = [];
    // If the request has only a few long reads, each gets some rows. Otherwise the last one might be sent
    // again and again without progress.
    const rowsMin =
      length === "long" && reads.length <= FEW_READS ? Math.floor(rows / reads.length) : -Infinity;
    let addedRows = 0;
    for (const read of reads) {
      addedRows += Math.max(0, rowsMin - budget.rows);
      budget.rows = Math.max(budget.rows, rowsMin);
      const result = this.#read(read, job, budget);
      if (result === undefined) return STEP_FRACTION;
      results.push(result);
    }
    this.#reportResults(job, results);
    return (rows + addedRows - budget.rows) / sliceRowsMax + (bytes - budget.bytes) / sliceBytesMax;
  }

  get #stepRows(): number {
    return Math.ceil(this.options.sliceRowsMax * STEP_FRACTION);
  }

  /** @returns `undefined` for a read that is answered after its steps. It is alone in its request. */
  #read(read: RawRead, job: ReadJob, budget: RangeBudget): Result | RangeResult | undefined {
    try {
      const command = decodeRead(read);
      // A single-key lookup is cheaper than a repeated request for it, so it runs even if ranges have used up
      // the row budget.
      if (budget.rows <= 0 && command.kind === "slice" && isSingleKey(command.request)) budget.rows = 1;
      const { stateMachine } = this.dependencies.state;
      const { reads, length, inParts } = job.pending.request;
      const isUnread = inParts === true && command.kind === "slice";
      const outcome = isUnread
        ? stateMachine.read({ ...command, kind: "unread" }, budget)
        : (this.#readOfferedJobs(command, read.bytes, budget) ?? stateMachine.read(command, budget));
      if (!("run" in outcome)) return this.dependencies.encoder.encodeRead(outcome, job.context);
      if (reads.length === 1 && length !== "long")
        return this.#startSteppedRead({ ...job, unfinished: outcome });
      // The other reads must not wait for this one. It gets an empty response, and the gateway asks again.
      outcome.run[Symbol.dispose]();
      if (outcome.kind === "sorted-range") return this.#read(read, job, { bytes: 0, rows: 0 });
      // A transaction of single keys comes as a short read, and for those the gateway doesn't ask again.
      return length === "long"
        ? DEFERRED_RESULT
        : this.#read(read, job, { bytes: this.options.sliceBytesMax, rows: Infinity });
    } catch (error) {
      const isMalformed = error instanceof DecodeError;
      const detail = isMalformed
        ? error.message
        : reportResponseFailure(this.dependencies.reports, `a ${read.kind}`, error);
      return internalFailure(detail);
    }
  }

  #readOfferedJobs(command: ReadCommand, bytes: Uint8Array, budget: RangeBudget): ReadOutcome | undefined {
    if (command.kind !== "slice") return undefined;
    const { state, clock } = this.dependencies;
    const offerRequest = decodeOfferRequest(bytes);
    return (
      offerRequest &&
      this.#offers.offerJobs(command, offerRequest, { store: state.stateMachine, budget, now: clock.now() })
    );
  }

  #startSteppedRead(read: SteppedRead): undefined {
    read.pending.deadline ??= this.dependencies.clock.now() + STEPPED_READ_TIMEOUT_MS;
    if (this.#steppedCount < STEPPED_READS_MAX) {
      this.#steppedCount += 1;
      this.#queue.push(read);
      this.#schedule();
      return;
    }
    read.unfinished.run[Symbol.dispose]();
    this.#waiting.push(read.pending);
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.dependencies.clock.setTimer(TURN_PAUSE_MS, () => this.#runTurn());
  }

  #runTurn(): void {
    this.#isScheduled = false;
    this.#spentFraction = 0;
    if (this.#isPaused) return;
    const { index } = this.dependencies.state.stateMachine.position;
    this.#contendedTurnsLeft =
      this.#hasShortReads || index !== this.#indexAtLastTurn ? CONTENDED_TURNS : this.#contendedTurnsLeft - 1;
    this.#hasShortReads = false;
    this.#indexAtLastTurn = index;
    if (this.#steppedCount < STEPPED_READS_MAX && this.#waiting.size > 0)
      this.#queue.push(this.#waiting.shift()!);
    if (this.#queue.size === 0) return;
    // Start the timer before the work, so that the pause overlaps it and a single client isn't slowed down.
    this.#schedule();
    while (this.#spentFraction < STEP_FRACTION) {
      const next = this.#queue.shift();
      if (next === undefined) return;
      try {
        this.#spentFraction += "unfinished" in next ? this.#step(next) : this.#execute(next);
      } catch (error) {
        reportResponseFailure(this.dependencies.reports, "a read request", error); // the gateway asks again
      }
    }
  }

  #step(read: SteppedRead): number {
    const isLate = this.dependencies.clock.now() >= read.pending.deadline!;
    const result = isLate ? TIMED_OUT_RESULT : this.#runStep(read);
    if (result === undefined) this.#queue.push(read);
    else {
      read.unfinished.run[Symbol.dispose]();
      this.#steppedCount -= 1;
      this.#reportResults(read, [result]);
    }
    return STEP_FRACTION;
  }

  #runStep({ unfinished, context: to }: SteppedRead): Result | RangeResult | undefined {
    const { kind, run } = unfinished;
    try {
      const stepResult = run.step({ bytes: this.options.sliceBytesMax, rows: this.#stepRows });
      if (stepResult === undefined) return undefined;
      if ("error" in stepResult) return { ok: false, failure: failureOf(stepResult.error) };
      const { response } = stepResult;
      return this.dependencies.encoder.encodeRead(
        "kvs" in response ? { ok: true, kind: "range", response } : { ok: true, kind: "txn", response },
        to,
      );
    } catch (error) {
      const description = kind === "long-txn" ? "a txn" : "a sorted range";
      const detail = reportResponseFailure(this.dependencies.reports, description, error);
      return internalFailure(detail);
    }
  }

  #reportResults({ pending: asked, index }: ReadJob, results: readonly (Result | RangeResult)[]): void {
    const bytes = encodeReadResults(results, this.dependencies.memory?.take);
    this.dependencies.reports.tell({ kind: "read-answer", id: asked.message.id, bytes, index });
    this.dependencies.cache?.trim();
  }
}
