import { utf8 } from "@quorate/base";
import { attemptsOf, excusedOf, shownIdOf, type Excused } from "@quorate/queue";
import { untilAborted } from "../calls/abort";
import { isBusy, isExhaustedForNow } from "../calls/refusals";
import { isTemporary, repeat } from "../calls/repeat";
import type { ClientSpan } from "../calls/client-spans";
import { isSampled } from "../calls/traces";
import { invalidArgument, QuorateError } from "../errors";
import { guardIn } from "../kv/guard";
import { compare, type Condition, type TransactionPlan } from "../kv/transaction";
import { ClaimLostError } from "../recipes/claim";
import { RepeatingStore } from "../recipes/repeating-store";
import { TRANSACT, type TransactOptions } from "../transact/transact";
import { SHARING } from "../transact/shared-commits";
import {
  assume,
  hasRoomFor,
  hasWritten,
  type Transaction,
  isReading,
  writtenValue,
} from "../transact/transaction-scope";
import { showTexts, TEXT, type KeyValue } from "../values/key-value";
import type { TransactionResult } from "../values/results";
import { endTake } from "./end-take";
import type { Ending } from "./ending";
import type { QueueContext } from "./queue-context";
import { jobFailureOf } from "./reason";
import { traceIn } from "./job-trace";
import { CRASH_SUSPECT } from "./queue-keys";
import { jsonOf } from "../json";
import type { WorkerLease } from "./worker-lease";
import { CallDeclaration, DELAY, withoutOptions } from "../calls/options";

const RELEASE = new CallDeclaration("job.release", { delayMs: DELAY });
const checkGiveBackOptions = withoutOptions("job.giveBack", { delayMs: "Give it to release." });

/** A job with its payload. */
export class StoredJob {
  /** The payload. */
  readonly value: Uint8Array;
  /** The payload read as UTF-8. */
  declare readonly text: string;
  readonly #stored: KeyValue;

  constructor(
    /** What `add` has returned. */
    readonly id: string,
    stored: KeyValue,
  ) {
    this.value = stored.value;
    this.#stored = stored;
    Object.defineProperty(this, "text", TEXT);
  }

  /** @throws {SyntaxError} The payload is not JSON. */
  json(): unknown {
    return this.#stored.json();
  }

  /** For `JSON.stringify`. */
  toJSON(): unknown {
    return jsonOf({ ...(this as object), text: undefined });
  }
}

showTexts(StoredJob.prototype);

/** For each transaction of `finish`, the job's key in `jobs`. That transaction may add the next job with the same id. */
export const FINISHED_BY = new WeakMap<Transaction, string>();

const NO_RESULT = (): undefined => undefined;

/** What a take has read. */
export interface TakenKeys {
  readonly job: KeyValue;
  readonly excused: KeyValue | undefined;
  /** The key in `names`. Also missing if the response of the take was lost. */
  readonly name?: KeyValue | undefined;
  /** The value of the job's key in `ready`. */
  readonly mark: string;
}

/**
 * A job that this worker has taken, until it is finished, given back or lost. Disposing of it gives it back.
 *
 * It is finished once, but it may be worked on more than once. So its result belongs into the transaction of `finish`. Give
 * other systems `id`, so that they can refuse a repetition, or `fencingToken`, so that they can refuse an earlier attempt.
 */
export class Job extends StoredJob implements AsyncDisposable {
  /** 1, plus the earlier attempts that have failed. A stop, an outage and `release` use up no attempt. */
  readonly attempt: number;
  /** The revision at which the job was taken. No other take has the same, and every later attempt has a higher one. */
  readonly fencingToken: number;
  /** The W3C trace context of a sampled `add`. `work` continues it; after `take`, use `inTraceOf`. */
  declare readonly traceparent?: string | undefined;
  /** The id in the job's keys. */
  readonly #storedId: string;
  /** True if the key in `names` led to this job when it was taken. A job that is added with the same id takes that key over. */
  readonly #wasNamed: boolean;
  readonly #excused: Excused;
  /** The trace context of the `add`, also if it is not sampled. */
  readonly #trace: string | undefined;
  /** The span of this attempt. */
  #span: ClientSpan | undefined;
  /** False if `work` ends the span, after the handler. */
  #endsSpan = false;
  readonly #isSuspect: boolean;
  readonly #lease: WorkerLease;
  readonly #use: Disposable;
  readonly #context: QueueContext;
  readonly #lost = new AbortController();
  readonly #timedOut = Promise.withResolvers<void>();
  #state: "held" | "finished" | "given back" | "lost" = "held";
  /** A handler may catch the failure of its `finish`. The job must not be finished without its result then. */
  #hasTriedToFinish = false;
  /** The error of the last `finish`, if an outage has caused it. */
  #outage: QuorateError | undefined;
  /** True once the application has got the job. */
  #isHandedOut = false;
  #isReleased = false;
  /** Set if the job is held although its attempt has failed. */
  #failure: Ending | undefined;
  /** See {@link workUntil}. */
  #stop: AbortSignal | undefined;
  #waitsForRoom = false;
  /** Set during `finish`: its transaction while the function of the caller runs, and else "cluster". */
  #finishWaitsFor: Transaction | "cluster" | undefined;
  /** The last call of `finish`, or of another end. They take turns, so that none mistakes the effect of another for a loss. */
  #last: Promise<unknown> = Promise.resolve();

  /** @internal */
  constructor({ job: stored, excused, name, mark }: TakenKeys, lease: WorkerLease, context: QueueContext) {
    const storedId = context.keys.idOf("jobs", stored)!;
    super(shownIdOf(storedId), stored);
    this.#storedId = storedId;
    this.#wasNamed = name?.text === storedId;
    this.attempt = Math.max(1, attemptsOf(stored, excused));
    this.#isSuspect = mark === CRASH_SUSPECT;
    this.#excused = excusedOf(stored, excused);
    this.fencingToken = stored.modRevision;
    this.#trace = traceIn(mark) ?? traceIn(this.#excused.traceparent);
    if (isSampled(this.#trace)) this.traceparent = this.#trace;
    this.#lease = lease;
    this.#use = lease.use();
    this.#context = context;
    lease.over.addEventListener("abort", this.#leaseEnded);
    if (lease.over.aborted) this.#leaseEnded();
  }

  /** Aborted with a {@link ClaimLostError} when the job is lost or its time is over, so that another worker gets it. Stop the work then. */
  get lost(): AbortSignal {
    return this.#lost.signal;
  }

  /** True until the job is finished, given back or lost. */
  get isHeld(): boolean {
    return this.#state === "held" && this.#lease.isAlive && !this.lost.aborted;
  }

  /** A condition that is true as long as the job is held, for writes before it is finished: `client.put(key, value, { guard: job.guard })`. */
  get guard(): Condition {
    const { keys, keySpace } = this.#context;
    return guardIn(keySpace, keys.isTaken(this.#storedId, this.fencingToken));
  }

  /**
   * Deletes the job, in one transaction with what `run` reads and writes: `job.finish((tx) => tx.put("done/7", result))`.
   * `run` is called as by `QuorateClient.transact`. If it throws, the job is still held.
   *
   * @throws {ClaimLostError} The job was lost. This call wrote nothing.
   * @throws {QuorateError} As for `transact`. FAILED_PRECONDITION: the job was finished or given back before.
   */
  finish(): Promise<void>;
  finish<T>(run: (tx: Transaction) => T | Promise<T>, options?: TransactOptions): Promise<T>;
  async finish(run: (tx: Transaction) => unknown = NO_RESULT, options?: TransactOptions): Promise<unknown> {
    if (typeof run !== "function")
      throw invalidArgument(
        "finish needs a function that writes the result: finish((tx) => tx.put(key, value))",
      );
    if (options !== undefined) TRANSACT.check(options);
    const { client, keys, commits } = this.#context;
    const claim = keys.of("taken", this.#storedId);
    // Only a refused commit waits for room. An error of `run` goes to the caller, also if its reason is a full store.
    let isCommitting = true;
    const name = keys.nameOf(this.#storedId);
    const notes = [keys.of("excused", this.#storedId), name ?? []].flat();
    const sharing = { commits, ownConditionsMax: 1 };
    // A wrong assumption costs an attempt.
    let isNameAssumed = this.#wasNamed && options?.attemptsMax === undefined;
    let deletesNotes = true;
    let isRunning = false;
    // A function of the caller must not run for a job that is lost. Without one, the first attempt needs no read.
    let isClaimAssumed = run === NO_RESULT && options === undefined;
    const finish = async (tx: Transaction): Promise<unknown> => {
      this.#mustBeHeld();
      isCommitting = isRunning = false;
      this.#finishWaitsFor = "cluster";
      // The transaction depends on the claim, so it fails if the job is lost before it commits.
      if (isClaimAssumed) assume(tx, keys.isTaken(this.#storedId, this.fencingToken));
      else if ((await tx.get(claim))?.modRevision !== this.fencingToken)
        throw this.#lose("its key was deleted");
      isClaimAssumed = false;
      isRunning = true;
      this.#finishWaitsFor = tx;
      FINISHED_BY.set(tx, keys.of("jobs", this.#storedId));
      // A function that hangs must not keep the job from its next attempt.
      const result = await Promise.race([run(tx), this.#timedOut.promise]);
      isRunning = false;
      this.#finishWaitsFor = "cluster";
      tx.delete(claim);
      tx.delete(keys.of("jobs", this.#storedId));
      // `run` has cancelled this job's successor, which gives the name back.
      if (name !== undefined && writtenValue(tx, name) === this.#storedId) tx.delete(name);
      const deletesName = name !== undefined && !hasWritten(tx, name);
      deletesNotes = (!deletesName || isNameAssumed) && hasRoomFor(tx, notes.length);
      isNameAssumed = false;
      if (deletesNotes && deletesName) {
        assume(tx, compare.value(name, "=", this.#storedId));
        sharing.ownConditionsMax = 2;
      }
      if (deletesNotes) for (const key of notes) if (!hasWritten(tx, key)) tx.delete(key);
      isCommitting = true;
      return result;
    };
    const hasOwnLimit = (options?.attemptsMax ?? options?.timeoutMs) !== undefined;
    return this.#inTurn(async () => {
      this.#hasTriedToFinish = true;
      this.#finishWaitsFor = "cluster";
      const commit = (): Promise<unknown> => client.transact(finish, { ...options, [SHARING]: sharing });
      const result = await this.#whenRoom(commit, () => isCommitting && !hasOwnLimit)
        .catch((error: unknown) => {
          // A timeout inside `run` is the job's own failure.
          this.#outage = isTemporary(error) && !isRunning ? (error as QuorateError) : undefined;
          throw error;
        })
        .finally(() => (this.#finishWaitsFor = undefined));
      this.#end("finished");
      // These keys mean nothing without their job, so it does no harm if they stay.
      if (!deletesNotes) await this.#deleteUnlessNewer(notes).catch(() => undefined);
      return result;
    });
  }

  /**
   * Ends this attempt as a failure. The job waits again at its old place, or is dead if this was its last attempt. While `work` is being
   * stopped, the call is free like `release`. Does nothing if the job isn't held any more.
   */
  giveBack(): Promise<void>;
  async giveBack(extra?: unknown): Promise<void> {
    checkGiveBackOptions(extra);
    if (this.#isTimedOut) return;
    await (this.#stop?.aborted === true ? this.excuse(0) : this.fail("the job was given back", 0));
  }

  /**
   * Lets the job wait again at its old place, and uses up no attempt. Does nothing if the job isn't held any more.
   *
   * @param options.delayMs Milliseconds before which no worker takes the job. Default: 0.
   * @throws {QuorateError} RESOURCE_EXHAUSTED: a quota has no room for the delay. The job is still held.
   */
  async release(options: { readonly delayMs?: number | undefined } = {}): Promise<void> {
    RELEASE.check(options);
    if (this.#isTimedOut) return;
    this.#isReleased = true;
    if (!(await this.excuse(options.delayMs ?? 0)))
      throw new QuorateError(
        "RESOURCE_EXHAUSTED",
        `there is no room for the delay of the job ${this.id}`,
        "definite",
      );
  }

  /** Makes the job dead now, whatever attempts it has left. Does nothing if the job isn't held any more. @param reason A text or an error. */
  async giveUp(reason: unknown = "the job was given up"): Promise<void> {
    if (this.#state === "held" && reason instanceof Error) this.#span?.recordError(reason);
    await this.#leave({ kind: "given-up", ...jobFailureOf(reason) });
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.giveBack();
  }

  /** @internal True if the job may have crashed an earlier worker. */
  get isSuspect(): boolean {
    return this.#isSuspect;
  }

  /** @internal The job that must end before this one begins, and how often this one was put back without an attempt. */
  get predecessor(): { readonly id: string; readonly waits: number } | undefined {
    const { after, takes } = this.#excused;
    return after === undefined ? undefined : { id: after, waits: Math.max(0, takes) };
  }

  /** @internal */
  get isFinished(): boolean {
    return this.#state === "finished";
  }

  /** @internal The stored id, if the caller has released the job. */
  get releasedId(): string | undefined {
    return this.#isReleased ? this.#storedId : undefined;
  }

  /** @internal Starts the span of this attempt. */
  startRun(): ClientSpan | undefined {
    const { spans, keys } = this.#context;
    const span = spans.startRun(keys.name, this.#trace);
    spans.nameJob(span, this.#storedId, this.id);
    span?.set("quorate.job.attempt", this.attempt);
    return (this.#span = span);
  }

  /** @internal Without a handler, the attempt lasts as long as the job is held. */
  traceWhileHeld(): void {
    this.#endsSpan = true;
    if (this.#state === "held") this.startRun();
  }

  /** @internal How this attempt has failed, for its span. */
  get errorType(): string | undefined {
    return this.#state === "lost" ? "lost" : this.#failure?.kind;
  }

  /** @internal */
  handOut(): void {
    this.#isHandedOut = true;
  }

  /**
   * @internal Lets the writes of this job wait while the store has no room. Otherwise a full store would use up the job's attempts.
   * @param stop Aborted when `work` is stopped. That ends the wait.
   */
  workUntil(stop: AbortSignal): void {
    this.#stop = stop;
  }

  /** @internal Whether this is the error of a `finish` that could not reach the cluster. */
  isOutage(error: unknown): boolean {
    return error !== undefined && error === this.#outage;
  }

  /** @internal True while a write waits for room in the store. It stays true if the signal has ended that wait. */
  get waitsForRoom(): boolean {
    return this.#waitsForRoom;
  }

  /** @internal True while `finish` waits for the cluster, also within the caller's function. */
  get waitsForCluster(): boolean {
    const waitsFor = this.#finishWaitsFor;
    return waitsFor === "cluster" || (waitsFor !== undefined && isReading(waitsFor));
  }

  /** @internal Finishes the job unless the caller has finished it or given it back. */
  async finishIfOpen(): Promise<void> {
    await this.#last;
    if (this.#state === "held" && this.#hasTriedToFinish)
      throw (
        this.#outage ?? new QuorateError("ABORTED", `the job ${this.id} could not be finished`, "definite")
      );
    if (this.#state === "held" || this.#state === "lost") await this.finish();
  }

  /**
   * @internal Ends this attempt. The job is dead if that was its last, and else waits for the delay.
   * @returns False if the cluster has no room for the delay. The job is still held then.
   */
  fail(thrown: unknown, delayMs: number): Promise<boolean> {
    return this.#leave({ kind: "failed", ...jobFailureOf(thrown), delayMs });
  }

  /** @internal Like {@link fail}, and uses up no attempt. */
  excuse(delayMs: number): Promise<boolean> {
    return this.#leave({ kind: "excused", delayMs, isSuspect: this.#isSuspect });
  }

  /** @internal Settles after `timeOut`, and rejects unless the job was finished. */
  get timedOut(): Promise<void> {
    return this.#timedOut.promise;
  }

  /** @internal Tells the handler that its time is over. It can't finish the job any more. */
  timeOut(timeoutMs: number): void {
    if (this.#state === "finished") return this.#timedOut.resolve();
    const error = new ClaimLostError(this.#claimKey, `its handler took more than ${timeoutMs} ms`);
    if (this.#state === "held") this.#lost.abort(error);
    this.#timedOut.reject(error);
  }

  /** `work` then ends the attempt as a failure, even if the handler hands the job back in response to `lost`. */
  get #isTimedOut(): boolean {
    return this.#state === "held" && this.lost.aborted;
  }

  /** Waits until the ending is written, or the lease is over. The write goes on after that. */
  #leave(ending: Ending): Promise<boolean> {
    if (this.#state === "held" && ending.kind !== "excused") this.#failure = ending;
    return this.#inTurn(async () => {
      if (this.#state !== "held") return true;
      this.#state = "given back";
      if (await untilAborted(this.#write(ending), this.#lease.over).catch(() => true)) {
        this.#end("given back");
        return true;
      }
      this.#state = "held";
      if (this.#lease.over.aborted) this.#leaseEnded();
      return false;
    });
  }

  /** @returns False if there is no room for the delay. */
  #write(ending: Ending): Promise<boolean> {
    const { looseEnds, closingClient: client, clock, spans, ttlSeconds } = this.#context;
    const store = new RepeatingStore(looseEnds.closed, { client, clock });
    // Also a worker that is being stopped waits for a rate limit, because its job would count as crashed otherwise.
    const patience = { clock, signal: looseEnds.closed, forMs: ttlSeconds * 1000, after: isBusy };
    const options = {
      commit: (plan: TransactionPlan): Promise<TransactionResult> =>
        this.#whenRoom(() => repeat(() => store.write(plan), patience)),
      mayKeep: () => this.#lease.isAlive,
    };
    const take = { id: this.#storedId, revision: this.fencingToken, traceparent: this.#trace };
    const end = (): Promise<boolean> => endTake(ending, take, options, this.#context);
    return looseEnds
      .add(() => this.#span?.around(end) ?? spans.inBackground(end))
      .catch((error: unknown) => {
        // Otherwise the lease would hold the job for ever.
        this.#lease.end(error);
        return true;
      });
  }

  async #deleteUnlessNewer(notes: readonly string[]): Promise<void> {
    await this.#context.client.transact(async (tx) => {
      const [excused = "", name] = notes;
      tx.delete(excused);
      if (name !== undefined && (await tx.get(name))?.text === this.#storedId) tx.delete(name);
    });
  }

  /** Repeats a write of `work` while the store has no room for it. */
  async #whenRoom<T>(write: () => Promise<T>, mayWait = (): boolean => true): Promise<T> {
    const signal = this.#stop;
    const after = (error: unknown): boolean => {
      this.#waitsForRoom = signal !== undefined && mayWait() && isExhaustedForNow(error);
      return this.#waitsForRoom && !signal!.aborted;
    };
    const result = await repeat(write, { clock: this.#context.clock, signal, after });
    this.#waitsForRoom = false;
    return result;
  }

  get #claimKey(): Uint8Array {
    return utf8(this.#context.keys.of("taken", this.#storedId));
  }

  #inTurn<T>(step: () => Promise<T>): Promise<T> {
    const result = this.#last.then(step);
    this.#last = result.catch(() => undefined);
    return result;
  }

  #mustBeHeld(): void {
    if (this.#state === "held" && !this.#lease.isAlive) this.#leaseEnded();
    this.lost.throwIfAborted();
    if (this.#state !== "held")
      throw new QuorateError(
        "FAILED_PRECONDITION",
        `the job ${this.id} was ${this.#state} before`,
        "definite",
      );
  }

  readonly #leaseEnded = (): void =>
    void this.#lose(
      this.#lease.hasEndedWithClient ? "its client was closed" : "its lease has ended",
      this.#lease.over.reason,
    );

  #lose(why: string, cause?: unknown): ClaimLostError {
    const error = new ClaimLostError(this.#claimKey, why, cause === undefined ? {} : { cause });
    if (this.#state === "held") {
      this.#end("lost");
      const isClose = this.#isHandedOut && this.#mayHaveCausedClose;
      const isToBlame =
        (isClose && this.#excused.wasClosed === true) || (this.#isHandedOut && this.#lease.hasFrozen);
      const excused = { kind: "excused", delayMs: 0, isSuspect: this.#isSuspect, isClose } as const;
      if (this.#failure !== undefined || !isToBlame) void this.#write(this.#failure ?? excused);
      this.#lost.abort(error);
    }
    return error;
  }

  /**
   * A program closes its client at a shutdown, but also after an exception. If that were always free, a job that causes the exception would
   * be retried for ever. So it is free once, unless `work` was stopped before.
   */
  get #mayHaveCausedClose(): boolean {
    return this.#lease.hasEndedWithClient && !this.#isReleased && this.#stop?.aborted !== true;
  }

  #end(state: "finished" | "given back" | "lost"): void {
    const wasLost = this.#state === "lost";
    this.#state = state;
    if (wasLost) return;
    if (this.#endsSpan) this.#span?.end(this.errorType);
    this.#lease.over.removeEventListener("abort", this.#leaseEnded);
    this.#use[Symbol.dispose]();
  }
}

/** A job of a queue with a schema. */
export interface TypedJob<Data> extends Job {
  /** What the schema has made of the payload. */
  readonly data: Data;
}
