import { utf8 } from "@quorate/base";
import { countAttempts, parseExcused, toPublicId, type Excused } from "@quorate/queue";
import { untilAborted } from "../calls/abort";
import { isBusy, isTemporarilyExhausted } from "../calls/refusals";
import { isTemporary, retryWithBackoff, type RetryOptions } from "../calls/retry-with-backoff";
import type { ClientSpan } from "../calls/client-spans";
import { isSampled } from "../calls/traces";
import { invalidArgument, QuorateError } from "../errors";
import { bindGuardToNamespace } from "../kv/guard";
import { compare, type Condition, type TransactionPlan } from "../kv/transaction";
import { ClaimLostError } from "../recipes/claim";
import { RetryingStore } from "../recipes/retrying-store";
import { TRANSACT, type TransactOptions } from "../transact/transact";
import { SHARING } from "../transact/shared-commits";
import {
  assume,
  canWriteMore,
  hasWritten,
  type Transaction,
  isReading,
  writtenValue,
} from "../transact/transaction-scope";
import { inspectWithGetters, TEXT_GETTER, type KeyValue } from "../values/key-value";
import type { TransactionResult } from "../values/results";
import { endTake } from "./end-take";
import type { TakeOutcome } from "./take-outcome";
import type { QueueContext } from "./queue-context";
import { jobFailureOf } from "./reason";
import { asTraceparent } from "./job-trace";
import { CRASH_SUSPECT } from "./queue-keys";
import { toJsonValue } from "../json";
import type { WorkerLease } from "./worker-lease";
import { CallDeclaration, DELAY, rejectOptions } from "../calls/options";

const RELEASE_CALL = new CallDeclaration("job.release", { delayMs: DELAY });
const checkGiveBackOptions = rejectOptions("job.giveBack", { delayMs: "Give it to release." });

/** A job with its payload. */
export class StoredJob {
  /** The payload. */
  readonly value: Uint8Array;
  /** The payload read as UTF-8. */
  declare readonly text: string;
  readonly #keyValue: KeyValue;

  constructor(
    /** The id that `add` has returned. */
    readonly id: string,
    stored: KeyValue,
  ) {
    this.value = stored.value;
    this.#keyValue = stored;
    Object.defineProperty(this, "text", TEXT_GETTER);
  }

  /** @throws {SyntaxError} The payload is not JSON. */
  json(): unknown {
    return this.#keyValue.json();
  }

  /** Returns the form of this job that `JSON.stringify` writes. */
  toJSON(): unknown {
    return toJsonValue({ ...(this as object), text: undefined });
  }
}

inspectWithGetters(StoredJob.prototype);

/**
 * Maps the transaction of each `job.finish` to the key of the job that is being finished. That transaction
 * may add the next job with the same id, and the finishing job must not block it.
 */
export const JOB_KEY_BY_FINISH_TX = new WeakMap<Transaction, string>();

/** The default function of `finish`, which writes nothing. */
const WRITE_NO_RESULT = (): undefined => undefined;

/** The job's keys, as the transaction that took it has read them. */
export interface TakenKeys {
  /** The job's key in `jobs`, which holds the payload. */
  readonly job: KeyValue;
  /** The job's key in `excused`, which counts the takes that used up no attempt. */
  readonly excused: KeyValue | undefined;
  /**
   * The job's key in `names`, which maps a caller-chosen id to the stored id. Missing if the job has no
   * chosen id, or if the response to the transaction that took the job was lost.
   */
  readonly name?: KeyValue | undefined;
  /** The value of the job's key in `ready`: a trace context, `CRASH_SUSPECT`, or empty. */
  readonly mark: string;
}

/**
 * A job that this worker has taken. The worker holds the job until it is finished, given back or lost.
 * Disposing of the job gives it back.
 *
 * A job is finished once, but it may be worked on more than once. So write its result in the transaction of
 * `finish`. Give other systems `uniqueId`, so that they can reject a repetition, or `fencingToken`, so that
 * they can reject an earlier attempt.
 */
export class Job extends StoredJob implements AsyncDisposable {
  /**
   * The number of this attempt: 1, plus the number of earlier attempts that have failed. Stopping the worker,
   * an outage and `release` use up no attempt.
   */
  readonly attempt: number;
  /**
   * The revision at which the job was taken. No other taken job has the same token, and every later attempt
   * has a higher token.
   */
  readonly fencingToken: number;
  /**
   * The W3C trace context of the `add` call, if that trace was sampled. `work` continues the trace by itself.
   * After `take`, use `inTraceOf` to continue it.
   */
  declare readonly traceparent?: string | undefined;
  /** The job's internal id, which its keys contain. */
  readonly #storedId: string;
  /**
   * True if the key in `names`, which maps a caller-chosen id to a job, pointed to this job when the job was
   * taken. A later job that is added with the same id takes that key over.
   */
  readonly #ownedNameKey: boolean;
  /** The job's record in `excused`, which counts the takes that used up no attempt. */
  readonly #excusedRecord: Excused;
  /** The trace context of the `add`, also if it is not sampled. */
  readonly #addTraceparent: string | undefined;
  /** The span of this attempt. */
  #span: ClientSpan | undefined;
  /**
   * True if this object must end the attempt's span when the job is no longer held. False if `work` ends the
   * span, after the handler.
   */
  #endsSpan = false;
  readonly #isCrashSuspect: boolean;
  readonly #lease: WorkerLease;
  readonly #leaseReference: Disposable;
  readonly #context: QueueContext;
  readonly #lostController = new AbortController();
  readonly #timedOut = Promise.withResolvers<void>();
  #state: "held" | "finished" | "given back" | "lost" = "held";
  /**
   * True once `finish` was called. If that call fails and the handler catches the error, `work` must not
   * finish the job by itself, because the handler's result would be missing.
   */
  #hasTriedToFinish = false;
  /** The error of the last `finish`, if an outage has caused it. */
  #outageError: QuorateError | undefined;
  /** True once the application has got the job. */
  #isHandedOut = false;
  #wasReleaseCalled = false;
  /**
   * The outcome of this attempt, if it has failed. It is kept so that the failure is still recorded if the
   * job is lost.
   */
  #failure: TakeOutcome | undefined;
  /** Aborted when the `work` loop that runs this job is stopped. See {@link workUntil}. */
  #stopSignal: AbortSignal | undefined;
  /** True while a write of this job is being retried because the store is full or a rate limit is reached. */
  #waitsForSpace = false;
  /**
   * What `finish` is doing. While the caller's function runs, this is the transaction of that function. At
   * other times in `finish` it is "cluster". `undefined` outside `finish`.
   */
  #finishWaitsFor: Transaction | "cluster" | undefined;
  /**
   * The last call of `finish`, `fail` or a similar method. These calls run one after the other, so that no
   * call mistakes the effect of another for the loss of the job.
   */
  #lastOperation: Promise<unknown> = Promise.resolve();

  /** @internal */
  constructor(
    { job: stored, excused, name, mark: readyValue }: TakenKeys,
    lease: WorkerLease,
    context: QueueContext,
  ) {
    const storedId = context.keys.idOf("jobs", stored)!;
    super(toPublicId(storedId), stored);
    this.#storedId = storedId;
    this.#ownedNameKey = name?.text === storedId;
    this.attempt = Math.max(1, countAttempts(stored, excused));
    this.#isCrashSuspect = readyValue === CRASH_SUSPECT;
    this.#excusedRecord = parseExcused(stored, excused);
    this.fencingToken = stored.modRevision;
    this.#addTraceparent = asTraceparent(readyValue) ?? asTraceparent(this.#excusedRecord.traceparent);
    if (isSampled(this.#addTraceparent)) this.traceparent = this.#addTraceparent;
    this.#lease = lease;
    this.#leaseReference = lease.use();
    this.#context = context;
    lease.over.addEventListener("abort", this.#onLeaseEnded);
    if (lease.over.aborted) this.#onLeaseEnded();
  }

  /**
   * An id that identifies only this job, and is the same in all its attempts. Use it as an idempotency key.
   * In contrast, several jobs may have the same caller-chosen `id`.
   */
  get uniqueId(): string {
    return this.#storedId;
  }

  /**
   * A signal that is aborted with a {@link ClaimLostError} when this worker loses the job, or when the
   * handler's timeout has passed. Another worker will then get the job, so stop working on it.
   */
  get lost(): AbortSignal {
    return this.#lostController.signal;
  }

  /** True until the job is finished, given back or lost. */
  get isHeld(): boolean {
    return this.#state === "held" && this.#lease.isAlive && !this.lost.aborted;
  }

  /**
   * A condition that is true as long as the job is held, for writes before it is finished:
   * `client.put(key, value, { guard: job.guard })`.
   */
  get guard(): Condition {
    const { keys, keySpace } = this.#context;
    return bindGuardToNamespace(keySpace, keys.isTaken(this.#storedId, this.fencingToken));
  }

  /**
   * Deletes the job, in one transaction with what `run` reads and writes:
   * `job.finish((tx) => tx.put("done/7", result))`. `run` is called as by `QuorateClient.transact`. If it
   * throws, the job is still held.
   *
   * @throws {ClaimLostError} The job was lost. This call wrote nothing.
   * @throws {QuorateError} As for `transact`. FAILED_PRECONDITION: the job was finished or given back before.
   */
  finish(): Promise<void>;
  finish<T>(run: (tx: Transaction) => T | Promise<T>, options?: TransactOptions): Promise<T>;
  async finish(
    run: (tx: Transaction) => unknown = WRITE_NO_RESULT,
    options?: TransactOptions,
  ): Promise<unknown> {
    if (typeof run !== "function")
      throw invalidArgument(
        "finish needs a function that writes the result: finish((tx) => tx.put(key, value))",
      );
    if (options !== undefined) TRANSACT.check(options);
    const { client, keys, commits } = this.#context;
    const takenKey = keys.of("taken", this.#storedId);
    // If the store is full, only a rejected commit is retried. An error that `run` throws goes to the caller,
    // even if its cause is a full store.
    let isCommitting = true;
    const nameKey = keys.nameOf(this.#storedId);
    const metadataKeys = [keys.of("excused", this.#storedId), nameKey ?? []].flat();
    const sharing = { commits, ownConditionsMax: 1 };
    // The key in `names` maps a caller-chosen id to its job. To save a read, the transaction may assume that
    // the key still points to this job. A wrong assumption costs one retry, so it is made only if the caller
    // has set no `attemptsMax`.
    let isNameKeyAssumed = this.#ownedNameKey && options?.attemptsMax === undefined;
    let deletesMetadata = true;
    let isCallerFunctionRunning = false;
    // The caller's function must not run for a job that is lost, so the key in `taken` is read first. If the
    // caller gave no function, the first attempt can skip that read.
    let isTakenKeyAssumed = run === WRITE_NO_RESULT && options === undefined;
    const finishInTransaction = async (tx: Transaction): Promise<unknown> => {
      this.#assertHeld();
      isCommitting = isCallerFunctionRunning = false;
      this.#finishWaitsFor = "cluster";
      // The transaction depends on the key in `taken`, so it fails if the job is lost before the commit.
      if (isTakenKeyAssumed) assume(tx, keys.isTaken(this.#storedId, this.fencingToken));
      else if ((await tx.get(takenKey))?.modRevision !== this.fencingToken)
        throw this.#markLost("its key was deleted");
      isTakenKeyAssumed = false;
      isCallerFunctionRunning = true;
      this.#finishWaitsFor = tx;
      JOB_KEY_BY_FINISH_TX.set(tx, keys.of("jobs", this.#storedId));
      // A function that hangs must not keep the job from its next attempt.
      const result = await Promise.race([run(tx), this.#timedOut.promise]);
      isCallerFunctionRunning = false;
      this.#finishWaitsFor = "cluster";
      tx.delete(takenKey);
      tx.delete(keys.of("jobs", this.#storedId));
      // If `run` has cancelled the next job with this id, the key in `names` points to this job again, and
      // must be deleted with it.
      if (nameKey !== undefined && writtenValue(tx, nameKey) === this.#storedId) tx.delete(nameKey);
      const deletesNameKey = nameKey !== undefined && !hasWritten(tx, nameKey);
      deletesMetadata = (!deletesNameKey || isNameKeyAssumed) && canWriteMore(tx, metadataKeys.length);
      isNameKeyAssumed = false;
      if (deletesMetadata && deletesNameKey) {
        assume(tx, compare.value(nameKey, "=", this.#storedId));
        sharing.ownConditionsMax = 2;
      }
      if (deletesMetadata) for (const key of metadataKeys) if (!hasWritten(tx, key)) tx.delete(key);
      isCommitting = true;
      return result;
    };
    const hasCallerSetLimit = (options?.attemptsMax ?? options?.timeoutMs) !== undefined;
    return this.#serialize(async () => {
      this.#hasTriedToFinish = true;
      this.#finishWaitsFor = "cluster";
      const commit = (): Promise<unknown> =>
        client.transact(finishInTransaction, { ...options, [SHARING]: sharing });
      const result = await this.#retryUntilSpace(commit, () => isCommitting && !hasCallerSetLimit)
        .catch((error: unknown) => {
          // A timeout inside the caller's function `run` counts as a failure of the job, not as an outage.
          this.#outageError =
            isTemporary(error) && !isCallerFunctionRunning ? (error as QuorateError) : undefined;
          throw error;
        })
        .finally(() => (this.#finishWaitsFor = undefined));
      this.#end("finished");
      // The metadata keys mean nothing without their job, so a failure to delete them is harmless.
      if (!deletesMetadata) await this.#deleteMetadata(metadataKeys).catch(() => undefined);
      return result;
    });
  }

  /**
   * Ends this attempt as a failure. The job is requeued at its old position, or becomes dead if this was its
   * last attempt. While `work` is being stopped, the call uses up no attempt, like `release`. Does nothing if
   * the job isn't held any more.
   */
  giveBack(): Promise<void>;
  async giveBack(unexpectedOptions?: unknown): Promise<void> {
    checkGiveBackOptions(unexpectedOptions);
    if (this.#isTimedOut) return;
    await (this.#stopSignal?.aborted === true ? this.excuse(0) : this.fail("the job was given back", 0));
  }

  /**
   * Requeues the job at its old position, without using up an attempt. Does nothing if the job isn't held any
   * more.
   *
   * @param options.delayMs Milliseconds before which no worker takes the job. Default: 0.
   * @throws {QuorateError} RESOURCE_EXHAUSTED: a quota leaves no space to store the delay. The job is still
   *   held.
   */
  async release(options: { readonly delayMs?: number | undefined } = {}): Promise<void> {
    RELEASE_CALL.check(options);
    if (this.#isTimedOut) return;
    this.#wasReleaseCalled = true;
    if (!(await this.excuse(options.delayMs ?? 0)))
      throw new QuorateError(
        "RESOURCE_EXHAUSTED",
        `there is no room for the delay of the job ${this.id}`,
        "definite",
      );
  }

  /**
   * Moves the job to the dead jobs now, even if it has attempts left. Does nothing if the job isn't held any
   * more.
   *
   * @param reason A text or an error.
   */
  async giveUp(reason: unknown = "the job was given up"): Promise<void> {
    if (this.#state === "held" && reason instanceof Error) this.#span?.recordError(reason);
    await this.#endTake({ kind: "given-up", ...jobFailureOf(reason) });
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.giveBack();
  }

  /** @internal True if the job may have crashed an earlier worker. */
  get isSuspect(): boolean {
    return this.#isCrashSuspect;
  }

  /**
   * @internal `id` is the earlier job with the same caller-chosen id, which must end before this job starts.
   *   `waits` is how often this job was requeued without using an attempt.
   */
  get predecessor(): { readonly id: string; readonly waits: number } | undefined {
    const { after: precedingJobId, takes } = this.#excusedRecord;
    return precedingJobId === undefined ? undefined : { id: precedingJobId, waits: Math.max(0, takes) };
  }

  /** @internal */
  get isFinished(): boolean {
    return this.#state === "finished";
  }

  /**
   * @internal The id under which the job is stored in the queue, if the application has called `release` to
   *   give the job back. Otherwise `undefined`. The dispatcher uses it to notice a job that is released
   *   repeatedly.
   */
  get releasedId(): string | undefined {
    return this.#wasReleaseCalled ? this.#storedId : undefined;
  }

  /** @internal Starts the span of this attempt. */
  startRun(): ClientSpan | undefined {
    const { spans, keys } = this.#context;
    const span = spans.startRun(keys.name, this.#addTraceparent);
    spans.nameJob(span, this.#storedId, this.id);
    span?.set("quorate.job.attempt", this.attempt);
    return (this.#span = span);
  }

  /**
   * @internal Starts a span for a job from `take`. Without a handler, the span lasts as long as the job is
   *   held.
   */
  traceWhileHeld(): void {
    this.#endsSpan = true;
    if (this.#state === "held") this.startRun();
  }

  /** @internal The kind of failure of this attempt, for the error type of its tracing span. */
  get errorType(): string | undefined {
    return this.#state === "lost" ? "lost" : this.#failure?.kind;
  }

  /** @internal */
  handOut(): void {
    this.#isHandedOut = true;
  }

  /**
   * @internal Lets the writes of this job wait while the store is full. Otherwise a full store would use up
   *   the job's attempts.
   * @param stopSignal Aborted when `work` is stopped. That ends the wait.
   */
  workUntil(stopSignal: AbortSignal): void {
    this.#stopSignal = stopSignal;
  }

  /** @internal Whether this is the error of a `finish` that could not reach the cluster. */
  isOutage(error: unknown): boolean {
    return error !== undefined && error === this.#outageError;
  }

  /**
   * @internal True while a write waits for space in the store. It stays true if the wait was ended because
   *   `work` is being stopped.
   */
  get waitsForRoom(): boolean {
    return this.#waitsForSpace;
  }

  /** @internal True while `finish` waits for the cluster, also within the caller's function. */
  get waitsForCluster(): boolean {
    const waitsFor = this.#finishWaitsFor;
    return waitsFor === "cluster" || (waitsFor !== undefined && isReading(waitsFor));
  }

  /** @internal Finishes the job unless the caller has finished it or given it back. */
  async finishIfOpen(): Promise<void> {
    await this.#lastOperation;
    if (this.#state === "held" && this.#hasTriedToFinish)
      throw (
        this.#outageError ??
        new QuorateError("ABORTED", `the job ${this.id} could not be finished`, "definite")
      );
    if (this.#state === "held" || this.#state === "lost") await this.finish();
  }

  /**
   * @internal Ends this attempt as a failure. The job becomes dead if this was its last attempt, and is
   *   otherwise retried after the delay.
   * @returns False if the cluster has no space to store the delay. The job is then still held.
   */
  fail(thrown: unknown, delayMs: number): Promise<boolean> {
    return this.#endTake({ kind: "failed", ...jobFailureOf(thrown), delayMs });
  }

  /** @internal Requeues the job like {@link fail}, but without using up an attempt. */
  excuse(delayMs: number): Promise<boolean> {
    return this.#endTake({ kind: "excused", delayMs, isSuspect: this.#isCrashSuspect });
  }

  /** @internal Settles after `timeOut`, and rejects unless the job was finished. */
  get timedOut(): Promise<void> {
    return this.#timedOut.promise;
  }

  /** @internal Signals that the handler has timed out. The handler can't finish the job any more. */
  timeOut(timeoutMs: number): void {
    if (this.#state === "finished") return this.#timedOut.resolve();
    const error = new ClaimLostError(this.#takenKey, `its handler took more than ${timeoutMs} ms`);
    if (this.#state === "held") this.#lostController.abort(error);
    this.#timedOut.reject(error);
  }

  /**
   * True if the handler has timed out. `work` then ends the attempt as a failure, even if the handler gives
   * the job back in response to `lost`.
   */
  get #isTimedOut(): boolean {
    return this.#state === "held" && this.lost.aborted;
  }

  /**
   * Ends this worker's hold on the job without finishing the job. Waits until the outcome is written or the
   * lease has ended. If the lease ends first, the write continues in the background.
   */
  #endTake(outcome: TakeOutcome): Promise<boolean> {
    if (this.#state === "held" && outcome.kind !== "excused") this.#failure = outcome;
    return this.#serialize(async () => {
      if (this.#state !== "held") return true;
      this.#state = "given back";
      if (await untilAborted(this.#writeOutcome(outcome), this.#lease.over).catch(() => true)) {
        this.#end("given back");
        return true;
      }
      this.#state = "held";
      if (this.#lease.over.aborted) this.#onLeaseEnded();
      return false;
    });
  }

  /**
   * Stores the outcome of this worker's attempt.
   *
   * @returns False if there is no space to store the job's delay.
   */
  #writeOutcome(outcome: TakeOutcome): Promise<boolean> {
    const { looseEnds: pendingOperations, closingClient: client, clock, spans, ttlSeconds } = this.#context;
    const store = new RetryingStore(pendingOperations.closed, { client, clock });
    // Retry a write that a rate limit rejects, even if the worker is being stopped. Otherwise the job would
    // be suspected of having crashed its worker.
    const retryOptions: RetryOptions = {
      clock,
      signal: pendingOperations.closed,
      retryForMs: ttlSeconds * 1000,
      shouldRetry: isBusy,
    };
    const options = {
      commit: (plan: TransactionPlan): Promise<TransactionResult> =>
        this.#retryUntilSpace(() => retryWithBackoff(() => store.write(plan), retryOptions)),
      mayKeep: () => this.#lease.isAlive,
    };
    const take = { id: this.#storedId, revision: this.fencingToken, traceparent: this.#addTraceparent };
    const runEndTake = (): Promise<boolean> => endTake(outcome, take, options, this.#context);
    return pendingOperations
      .add(() => this.#span?.around(runEndTake) ?? spans.inBackground(runEndTake))
      .catch((error: unknown) => {
        // The outcome couldn't be stored, so end the lease. Otherwise the lease would hold the job forever.
        this.#lease.end(error);
        return true;
      });
  }

  async #deleteMetadata(metadataKeys: readonly string[]): Promise<void> {
    await this.#context.client.transact(async (tx) => {
      const [excusedKey = "", nameKey] = metadataKeys;
      tx.delete(excusedKey);
      if (nameKey !== undefined && (await tx.get(nameKey))?.text === this.#storedId) tx.delete(nameKey);
    });
  }

  /** Retries a write of `work` while the store has no space for it. */
  async #retryUntilSpace<T>(write: () => Promise<T>, mayWait = (): boolean => true): Promise<T> {
    const signal = this.#stopSignal;
    const shouldRetry = (error: unknown): boolean => {
      this.#waitsForSpace = signal !== undefined && mayWait() && isTemporarilyExhausted(error);
      return this.#waitsForSpace && !signal!.aborted;
    };
    const result = await retryWithBackoff(write, { clock: this.#context.clock, signal, shouldRetry });
    this.#waitsForSpace = false;
    return result;
  }

  get #takenKey(): Uint8Array {
    return utf8(this.#context.keys.of("taken", this.#storedId));
  }

  #serialize<T>(step: () => Promise<T>): Promise<T> {
    const result = this.#lastOperation.then(step);
    this.#lastOperation = result.catch(() => undefined);
    return result;
  }

  #assertHeld(): void {
    if (this.#state === "held" && !this.#lease.isAlive) this.#onLeaseEnded();
    this.lost.throwIfAborted();
    if (this.#state !== "held")
      throw new QuorateError(
        "FAILED_PRECONDITION",
        `the job ${this.id} was ${this.#state} before`,
        "definite",
      );
  }

  readonly #onLeaseEnded = (): void =>
    void this.#markLost(
      this.#lease.hasEndedWithClient ? "its client was closed" : "its lease has ended",
      this.#lease.over.reason,
    );

  #markLost(reason: string, cause?: unknown): ClaimLostError {
    const error = new ClaimLostError(this.#takenKey, reason, cause === undefined ? {} : { cause });
    if (this.#state === "held") {
      this.#end("lost");
      const mayHaveCausedClose = this.#isHandedOut && this.#mayHaveCausedClose;
      const isJobToBlame =
        (mayHaveCausedClose && this.#excusedRecord.wasClosed === true) ||
        (this.#isHandedOut && this.#lease.hasFrozen);
      const excusedOutcome = {
        kind: "excused",
        delayMs: 0,
        isSuspect: this.#isCrashSuspect,
        isClientClose: mayHaveCausedClose,
      } as const;
      if (this.#failure !== undefined || !isJobToBlame)
        void this.#writeOutcome(this.#failure ?? excusedOutcome);
      this.#lostController.abort(error);
    }
    return error;
  }

  /**
   * True if this job may be the reason why the client was closed. A program closes its client at a shutdown,
   * but also after an exception. A job that causes such an exception must use up attempts, or it would be
   * retried forever. So a job is excused for only one close. A close after `work` was stopped is never blamed
   * on the job.
   */
  get #mayHaveCausedClose(): boolean {
    return this.#lease.hasEndedWithClient && !this.#wasReleaseCalled && this.#stopSignal?.aborted !== true;
  }

  #end(state: "finished" | "given back" | "lost"): void {
    const wasLost = this.#state === "lost";
    this.#state = state;
    if (wasLost) return;
    if (this.#endsSpan) this.#span?.end(this.errorType);
    this.#lease.over.removeEventListener("abort", this.#onLeaseEnded);
    this.#leaseReference[Symbol.dispose]();
  }
}

/** A job of a queue with a schema. */
export interface TypedJob<Data> extends Job {
  /** The payload, as the schema has parsed it. */
  readonly data: Data;
}
