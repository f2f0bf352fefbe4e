import { utf8 } from "@quorate/base";
import { deferred } from "../calls/deferred";
import { checkOptions } from "../calls/options";
import { repeat } from "../calls/repeat";
import { SAMPLED } from "../calls/traces";
import { invalidArgument, QuorateError } from "../errors";
import type { Condition, Operation } from "../kv/transaction";
import { ClaimLostError } from "../recipes/claim";
import { RepeatingStore } from "../recipes/repeating-store";
import type { TransactOptions } from "../transact/transact";
import type { Transaction } from "../transact/transaction-scope";
import { showTexts, TEXT, type KeyValue } from "../values/key-value";
import type { QueueContext } from "./queue-context";
import { shownIdOf } from "./job-ids";
import { attemptsOf, isExhausted, isExhaustedForNow } from "./queue-keys";
import { jsonOf } from "../json";
import type { WorkerLease } from "./worker-lease";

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

/**
 * A job that this worker has taken, until it is finished, given back or lost. Disposing of it gives it back.
 *
 * It is finished once, but it may be worked on more than once. So its result belongs into the transaction of `finish`. Give
 * other systems `id` or `fencingToken`, so that they can refuse a repetition.
 */
export class Job extends StoredJob implements AsyncDisposable {
  /** How often the job was taken, this time included. */
  readonly attempt: number;
  /** The revision at which the job was taken. Every later attempt has a higher one. */
  readonly fencingToken: number;
  /** The W3C trace context of a sampled `add`, in the first attempt. `work` continues it; after `take`, use `inTraceOf`. */
  declare readonly traceparent?: string | undefined;
  /** The id in the job's keys. */
  readonly #storedId: string;
  readonly #lease: WorkerLease;
  readonly #use: Disposable;
  readonly #context: QueueContext;
  readonly #lost = new AbortController();
  readonly #timedOut = deferred<void>();
  #state: "held" | "finished" | "given back" | "lost" = "held";
  /** A handler may catch the failure of its `finish`. The job must not be finished without its result then. */
  #hasTriedToFinish = false;
  /** See {@link waitForRoomUntil}. */
  #waitEnds: AbortSignal | undefined;
  #waitsForRoom = false;
  /** The last call of `finish` or `giveBack`. They take turns, so that none mistakes the effect of another for a loss. */
  #last: Promise<unknown> = Promise.resolve();

  /** @internal */
  constructor(stored: KeyValue, lease: WorkerLease, context: QueueContext, trace = "") {
    const storedId = context.keys.idOf("jobs", stored)!;
    super(shownIdOf(storedId), stored);
    this.#storedId = storedId;
    this.attempt = attemptsOf(stored);
    this.fencingToken = stored.modRevision;
    if (SAMPLED.test(trace)) this.traceparent = trace;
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

  /** A condition that is true as long as the job is held, for writes before it is finished: `client.txn().if(job.guard)`. */
  get guard(): Condition {
    return this.#context.keys.isTaken(this.#storedId, this.fencingToken);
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
  async finish(
    run: (tx: Transaction) => unknown = () => undefined,
    options?: TransactOptions,
  ): Promise<unknown> {
    if (typeof run !== "function")
      throw invalidArgument(
        "finish needs a function that writes the result: finish((tx) => tx.put(key, value))",
      );
    if (options !== undefined) checkOptions("transact", options);
    const { client, keys } = this.#context;
    const claim = keys.of("taken", this.#storedId);
    // Only a refused commit waits for room. An error of `run` goes to the caller, also if its reason is a full store.
    let isCommitting = true;
    const finish = async (tx: Transaction): Promise<unknown> => {
      this.#mustBeHeld();
      isCommitting = false;
      // The transaction depends on this read, so it fails if the job is lost before it commits.
      if ((await tx.get(claim))?.modRevision !== this.fencingToken) throw this.#lose("its key was deleted");
      // A function that hangs must not keep the job from its next attempt.
      const result = await Promise.race([run(tx), this.#timedOut.promise]);
      tx.delete(claim);
      tx.delete(keys.of("jobs", this.#storedId));
      isCommitting = true;
      return result;
    };
    const hasOwnLimit = (options?.attemptsMax ?? options?.timeoutMs) !== undefined;
    return this.#inTurn(async () => {
      this.#hasTriedToFinish = true;
      const commit = (): Promise<unknown> => client.transact(finish, options);
      const result = await this.#whenRoom(commit, () => isCommitting && !hasOwnLimit);
      this.#end("finished");
      return result;
    });
  }

  /**
   * Lets the job wait again at its old place, or moves it to the dead jobs if this was its last attempt. Does nothing if it
   * isn't held any more. While the cluster is unavailable, it tries until the lease ends, which gives the job back as well.
   */
  giveBack(): Promise<void> {
    return this.fail("the job was given back", 0).then(() => undefined);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.giveBack();
  }

  /**
   * @internal Lets the writes of this job wait while the store has no room. Otherwise a full store would use up the job's attempts.
   * @param signal Ends the wait.
   */
  waitForRoomUntil(signal: AbortSignal): void {
    this.#waitEnds = signal;
  }

  /** @internal True while a write waits for room in the store. It stays true if the signal has ended that wait. */
  get waitsForRoom(): boolean {
    return this.#waitsForRoom;
  }

  /** @internal Finishes the job unless the caller has finished it or given it back. */
  async finishIfOpen(): Promise<void> {
    await this.#last;
    if (this.#state === "held" && this.#hasTriedToFinish)
      throw new QuorateError("ABORTED", `the job ${this.id} could not be finished`, "definite");
    if (this.#state === "held" || this.#state === "lost") await this.finish();
  }

  /**
   * @internal Ends this attempt. The job is dead if that was its last, and else waits for the delay.
   * @returns False if the cluster has no room for the delay. The job is still held then.
   */
  fail(reason: string, delayMs: number): Promise<boolean> {
    const { keys, died, attemptsMax, wallClock } = this.#context;
    const id = this.#storedId;
    if (this.attempt < attemptsMax)
      return delayMs > 0 ? this.#release([keys.toDelayed(id, wallClock() + delayMs)], true) : this.release();
    const cause = { reason, time: new Date(wallClock()).toISOString(), attempts: this.attempt };
    const ways = [keys.toDead(id, this.value, cause), keys.toDead(id, this.value)];
    return this.#release(ways, false, () => died(id, this.attempt));
  }

  /** @internal Lets the job wait again, also after its last attempt. */
  release(): Promise<boolean> {
    return this.#release([this.#context.keys.toReady(this.#storedId)], false);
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

  /**
   * @param ways Each is tried if the cluster has no room for the one before.
   * @param mayKeep If it has room for none, the job stays held.
   */
  #release(ways: readonly Operation[][], mayKeep: boolean, released?: () => void): Promise<boolean> {
    return this.#inTurn(async () => {
      if (this.#state !== "held") return true;
      this.#state = "given back";
      const store = new RepeatingStore(this.#lease.over, this.#context);
      for (const then of ways) {
        try {
          const plan = { conditions: [this.guard], then, otherwise: [] };
          if ((await this.#whenRoom(() => store.write(plan))).succeeded) released?.();
          break;
        } catch (error) {
          if (isExhausted(error) && then !== ways.at(-1)) continue;
          if (isExhausted(error) && mayKeep && this.#lease.isAlive) {
            this.#state = "held";
            return false;
          }
          // Otherwise the lease would hold the job for ever.
          this.#lease.end(error);
          break;
        }
      }
      this.#end("given back");
      return true;
    });
  }

  /** Repeats a write of `work` while the store has no room for it. */
  async #whenRoom<T>(write: () => Promise<T>, mayWait = (): boolean => true): Promise<T> {
    const signal = this.#waitEnds;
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

  readonly #leaseEnded = (): void => void this.#lose("its lease has ended", this.#lease.over.reason);

  #lose(why: string, cause?: unknown): ClaimLostError {
    const error = new ClaimLostError(this.#claimKey, why, cause === undefined ? {} : { cause });
    if (this.#state === "held") {
      this.#end("lost");
      this.#lost.abort(error);
    }
    return error;
  }

  #end(state: "finished" | "given back" | "lost"): void {
    const wasLost = this.#state === "lost";
    this.#state = state;
    if (wasLost) return;
    this.#lease.over.removeEventListener("abort", this.#leaseEnded);
    this.#use[Symbol.dispose]();
  }
}
