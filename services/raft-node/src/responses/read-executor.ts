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
   * The maximum total size of the range results for one ReadRequest. This limit and `sliceRowsMax` keep reads
   * from delaying the applier. A larger range is read in several slices.
   */
  readonly sliceBytesMax: number;
  /** The maximum number of rows that the ranges of one ReadRequest may read or count. */
  readonly sliceRowsMax: number;
  /**
   * A higher limit than `sliceBytesMax`. It applies if the gateway only concatenates the slices of the range.
   */
  readonly largeSliceBytesMax: number;
}

export interface ReadExecutorDependencies {
  /**
   * Holds the state machine. `stateMachine` must not be cached, because installing a snapshot replaces it.
   */
  readonly state: { readonly stateMachine: Pick<StateMachine, "read" | "mayReadAndWrite" | "position"> };
  readonly encoder: ResultEncoder;
  /** The outbox to the main thread. It gets the response to each read, and failures to build a response. */
  readonly reports: ActorRef<Extract<ApplierReport, { kind: "read-answer" | "answer-failed" }>>;
  readonly clock: Clock;
  /** A pool of reusable response buffers. Default: a new buffer is allocated for each response. */
  readonly memory?: ResponseBufferPool;
  /**
   * The key-value cache. `trim` is called when no range result refers to cached rows any more, so that the
   * cache may evict rows.
   */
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

/** A read request that is being executed. */
interface ReadJob {
  readonly pending: PendingRead;
  readonly context: ResponseContext;
  /** The index of the last log entry that was applied when the read started. */
  readonly index: number;
}

/** The outcome of a read that needs further steps. Its `run` performs these steps. */
type UnfinishedOutcome = Extract<ReadOutcome, { readonly run: unknown }>;

/** A sorted range or a transaction that takes several steps. */
interface SteppedRead extends ReadJob {
  readonly unfinished: UnfinishedOutcome;
}

/**
 * The maximum number of multi-step reads that run concurrently, since each may buffer a large response.
 * Further multi-step reads wait.
 */
const STEPPED_READS_MAX = 4;
/**
 * A request that the gateway has marked as long may contain several reads. If it has at most this many, each
 * read is guaranteed an equal share of the request's row limit.
 */
const ROW_SHARING_READS_MAX = 8;
/**
 * For this many scheduling turns after a short read or an applied entry, the executor counts as contended. It
 * then gives long reads smaller slices, so that they delay other work less.
 */
const CONTENDED_TURNS = 16;
/** One step of a multi-step read may read this fraction of the row limit of a request (`sliceRowsMax`). */
const ROW_LIMIT_FRACTION_PER_STEP = 1 / 4;
/** The pause between two turns, in which the applier handles other messages. */
const TURN_PAUSE_MS = 1;
/**
 * The time limit of a multi-step read. Gateways give up an attempt after four seconds at most, so a later
 * response is of no use.
 */
const STEPPED_READ_TIMEOUT_MS = 10_000;
/**
 * The result for a transaction that was deferred and not run. The content of `next` is a dummy: the gateway
 * only checks that `next` is present, and then sends the transaction again.
 */
const DEFERRED_RESULT: Result = { ok: true, bytes: EMPTY_BYTES, next: Uint8Array.of(0) };

/**
 * Serves reads from the applied state. Short reads are answered at once. Long reads are queued and run in
 * scheduling turns; between two turns, short reads are answered and entries are applied. A sorted range or a
 * transaction that is too large for one turn is read in several steps, and sees the state as of its first
 * step.
 */
export class ReadExecutor {
  /**
   * The queue of long requests and multi-step reads. FIFO order is enough, because the gateways already order
   * their requests fairly, and each gateway sends only a few at a time.
   */
  readonly #queue = new Deque<PendingRead | SteppedRead>();
  #activeSteppedReadCount = 0;
  /** Multi-step reads that wait because `STEPPED_READS_MAX` others are running. */
  readonly #waitingSteppedReads = new Deque<PendingRead>();
  /** The budget that long reads have used in this turn, as a fraction of the limits for one request. */
  #spentBudgetFraction = 0;
  /** Whether a short read was served since the last turn. */
  #hasServedShortRead = false;
  /** The applied index at the last turn. If it has changed, entries were applied since. */
  #appliedIndexAtLastTurn = 0;
  /**
   * Counts down the turns since the last short read or applied entry. Above 0, long reads compete with other
   * work.
   */
  #contendedTurnsLeft = 0;
  #isTurnScheduled = false;
  #isPaused = false;
  /** Tracks which jobs of the work queues were offered to workers. */
  readonly #jobOffers = new JobOffers();

  constructor(
    private readonly options: ReadExecutorOptions,
    private readonly dependencies: ReadExecutorDependencies,
  ) {}

  respond(message: ReadMessage): void {
    const pendingRead = { message, request: decodeReadRequest(message.request) };
    if (pendingRead.request.length === undefined) {
      this.#hasServedShortRead = true;
      return void this.#execute(pendingRead);
    }
    this.#scheduleTurn();
    if (this.#queue.size > 0 || this.#spentBudgetFraction >= ROW_LIMIT_FRACTION_PER_STEP)
      this.#queue.push(pendingRead);
    else this.#spentBudgetFraction += this.#execute(pendingRead);
  }

  /**
   * Suspends the queued reads before a snapshot replaces the state. Multi-step reads later restart on the new
   * state.
   */
  pause(): void {
    this.#isPaused = true;
    for (const queuedRead of this.#queue.drain()) {
      if ("unfinished" in queuedRead) queuedRead.unfinished.run[Symbol.dispose]();
      this.#queue.push("unfinished" in queuedRead ? queuedRead.pending : queuedRead);
    }
    this.#activeSteppedReadCount = 0;
  }

  resume(): void {
    this.#isPaused = false;
    this.#scheduleTurn();
  }

  /**
   * Runs the reads of a request, and reports their results.
   *
   * @returns The budget that the reads have used, as a fraction of the limits for one request.
   */
  #execute(pendingRead: PendingRead): number {
    const { reads, answerAs, takesLarge = false, length } = pendingRead.request;
    const context = { answerAs, raftTerm: pendingRead.message.raftTerm };
    const { sliceBytesMax, largeSliceBytesMax, sliceRowsMax } = this.options;
    const byteLimit = takesLarge ? largeSliceBytesMax : sliceBytesMax;
    // Use smaller slices only if long reads are queued while other work competes with them. Smaller slices
    // are costly, because a range then needs more requests.
    const isContended = length === "long" && this.#queue.size > 0 && this.#contendedTurnsLeft > 0;
    const rowLimit = length === "steps" || isContended ? this.#rowsPerStep : sliceRowsMax;
    const remainingBudget: RangeBudget = { bytes: byteLimit, rows: rowLimit };
    const readJob = {
      pending: pendingRead,
      context,
      index: this.dependencies.state.stateMachine.position.index,
    };
    const results: (Result | RangeResult)[] = [];
    // If the request has only a few long reads, each read is guaranteed some rows. Otherwise the gateway
    // might resend the last read again and again without progress.
    const rowsPerReadMin =
      length === "long" && reads.length <= ROW_SHARING_READS_MAX
        ? Math.floor(rowLimit / reads.length)
        : -Infinity;
    let extraRowsGranted = 0;
    for (const read of reads) {
      extraRowsGranted += Math.max(0, rowsPerReadMin - remainingBudget.rows);
      remainingBudget.rows = Math.max(remainingBudget.rows, rowsPerReadMin);
      const result = this.#read(read, readJob, remainingBudget);
      if (result === undefined) return ROW_LIMIT_FRACTION_PER_STEP;
      results.push(result);
    }
    this.#reportResults(readJob, results);
    return (
      (rowLimit + extraRowsGranted - remainingBudget.rows) / sliceRowsMax +
      (byteLimit - remainingBudget.bytes) / sliceBytesMax
    );
  }

  get #rowsPerStep(): number {
    return Math.ceil(this.options.sliceRowsMax * ROW_LIMIT_FRACTION_PER_STEP);
  }

  /**
   * Runs one read of a request.
   *
   * @returns `undefined` if the read continues in steps and is answered later. Such a read is the only one in
   *   its request.
   */
  #read(read: RawRead, job: ReadJob, budget: RangeBudget): Result | RangeResult | undefined {
    try {
      const command = decodeRead(read);
      // A single-key lookup runs even if ranges have used up the row budget. The lookup costs less than
      // another request from the gateway would.
      if (budget.rows <= 0 && command.kind === "slice" && isSingleKey(command.request)) budget.rows = 1;
      const { stateMachine } = this.dependencies.state;
      const { reads, length, inParts } = job.pending.request;
      const isReadLazily = inParts === true && command.kind === "slice";
      const outcome = isReadLazily
        ? stateMachine.read({ ...command, kind: "unread" }, budget)
        : (this.#readOfferedJobs(command, read.bytes, budget) ?? stateMachine.read(command, budget));
      if (!("run" in outcome)) return this.dependencies.encoder.encodeRead(outcome, job.context);
      if (reads.length === 1 && length !== "long")
        return this.#startSteppedRead({ ...job, unfinished: outcome });
      // The other reads of the request must not wait for this multi-step read. So this read gets an empty
      // response, and the gateway requests it again.
      outcome.run[Symbol.dispose]();
      if (outcome.kind === "sorted-range") return this.#read(read, job, { bytes: 0, rows: 0 });
      // A transaction that reads only single keys is sent as a short read, and the gateway doesn't resend
      // short reads. So such a transaction can't be deferred, and is run without a row limit.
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

  /**
   * If the read asks for jobs of a work queue, picks the jobs to offer to the worker. Returns `undefined` for
   * any other read.
   */
  #readOfferedJobs(command: ReadCommand, bytes: Uint8Array, budget: RangeBudget): ReadOutcome | undefined {
    if (command.kind !== "slice") return undefined;
    const { state, clock } = this.dependencies;
    const offerRequest = decodeOfferRequest(bytes);
    return (
      offerRequest &&
      this.#jobOffers.offerJobs(command, offerRequest, {
        store: state.stateMachine,
        budget,
        now: clock.now(),
      })
    );
  }

  #startSteppedRead(read: SteppedRead): undefined {
    read.pending.deadline ??= this.dependencies.clock.now() + STEPPED_READ_TIMEOUT_MS;
    if (this.#activeSteppedReadCount < STEPPED_READS_MAX) {
      this.#activeSteppedReadCount += 1;
      this.#queue.push(read);
      this.#scheduleTurn();
      return;
    }
    read.unfinished.run[Symbol.dispose]();
    this.#waitingSteppedReads.push(read.pending);
  }

  #scheduleTurn(): void {
    if (this.#isTurnScheduled) return;
    this.#isTurnScheduled = true;
    this.dependencies.clock.setTimer(TURN_PAUSE_MS, () => this.#runTurn());
  }

  #runTurn(): void {
    this.#isTurnScheduled = false;
    this.#spentBudgetFraction = 0;
    if (this.#isPaused) return;
    const { index } = this.dependencies.state.stateMachine.position;
    this.#contendedTurnsLeft =
      this.#hasServedShortRead || index !== this.#appliedIndexAtLastTurn
        ? CONTENDED_TURNS
        : this.#contendedTurnsLeft - 1;
    this.#hasServedShortRead = false;
    this.#appliedIndexAtLastTurn = index;
    if (this.#activeSteppedReadCount < STEPPED_READS_MAX && this.#waitingSteppedReads.size > 0)
      this.#queue.push(this.#waitingSteppedReads.shift()!);
    if (this.#queue.size === 0) return;
    // Start the timer for the next turn before reading. The pause then runs during the work, so it doesn't
    // slow down a client that reads alone.
    this.#scheduleTurn();
    while (this.#spentBudgetFraction < ROW_LIMIT_FRACTION_PER_STEP) {
      const queuedRead = this.#queue.shift();
      if (queuedRead === undefined) return;
      try {
        this.#spentBudgetFraction +=
          "unfinished" in queuedRead ? this.#step(queuedRead) : this.#execute(queuedRead);
      } catch (error) {
        reportResponseFailure(this.dependencies.reports, "a read request", error); // the gateway asks again
      }
    }
  }

  #step(read: SteppedRead): number {
    const isPastDeadline = this.dependencies.clock.now() >= read.pending.deadline!;
    const result = isPastDeadline ? TIMED_OUT_RESULT : this.#runStep(read);
    if (result === undefined) this.#queue.push(read);
    else {
      read.unfinished.run[Symbol.dispose]();
      this.#activeSteppedReadCount -= 1;
      this.#reportResults(read, [result]);
    }
    return ROW_LIMIT_FRACTION_PER_STEP;
  }

  #runStep({ unfinished, context }: SteppedRead): Result | RangeResult | undefined {
    const { kind, run } = unfinished;
    try {
      const stepResult = run.step({ bytes: this.options.sliceBytesMax, rows: this.#rowsPerStep });
      if (stepResult === undefined) return undefined;
      if ("error" in stepResult) return { ok: false, failure: failureOf(stepResult.error) };
      const { response } = stepResult;
      return this.dependencies.encoder.encodeRead(
        "kvs" in response ? { ok: true, kind: "range", response } : { ok: true, kind: "txn", response },
        context,
      );
    } catch (error) {
      const description = kind === "long-txn" ? "a txn" : "a sorted range";
      const detail = reportResponseFailure(this.dependencies.reports, description, error);
      return internalFailure(detail);
    }
  }

  #reportResults({ pending, index }: ReadJob, results: readonly (Result | RangeResult)[]): void {
    const bytes = encodeReadResults(results, this.dependencies.memory?.take);
    this.dependencies.reports.tell({ kind: "read-answer", id: pending.message.id, bytes, index });
    this.dependencies.cache?.trim();
  }
}
