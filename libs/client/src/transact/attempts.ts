import { binaryString, type Timer, backOffMs } from "@quorate/base";
import { cancelledError, QuorateError } from "../errors";
import { exactly, type KeyRange } from "../values/key-range";
import type { RangeResult, ResponseHeader } from "../values/results";
import type { CallOptions } from "../calls/pending-call";
import { untilAborted } from "../calls/abort";
import { isRefusal } from "../calls/refusals";
import { isTemporary, retryWithBackoff } from "../calls/retry-with-backoff";
import type { Admission } from "../policy/admission";
import { stepOptions } from "../policy/retries";
import { mayBeDueToLease, type ExpiringLeases } from "../kv/expiring-leases";
import type { KeySpace } from "../kv/key-space";
import type { RangeOptions } from "../kv/requests";
import {
  commitWithKnownOutcome,
  type CommitDependencies,
  type Decision,
  type PlanBuilder,
} from "./commit-with-known-outcome";
import type { Contention } from "./contention";
import type { KeyQueues, KeyTicket } from "./key-queues";
import { Reservation, type ReservationKeys } from "./reservation";
import { SpeculativeRead, InFlightWrite } from "./speculative-read";
import type { Sharing } from "./shared-commits";
import { TransactionScope, type Transaction } from "./transaction-scope";

export interface TransactDependencies extends CommitDependencies {
  /** The root client, which owns the connection and sees the keys of all namespaces. */
  readonly root: {
    range(range: KeyRange, options?: RangeOptions & CallOptions): Promise<RangeResult>;
  };
  /** The namespace of `client`. */
  readonly keys: KeySpace;
  /**
   * Checks that `client` is still open.
   *
   * @throws {QuorateError} CANCELLED: `client` was closed.
   */
  readonly mustBeOpen: () => void;
  readonly keyQueues: KeyQueues;
  /** Estimates how much transactions conflict with other clients, to choose their backoff. */
  readonly contention: Contention;
  /** Provides the leases that are shared by keys with the same TTL. */
  readonly expiring: Pick<ExpiringLeases, "leaseFor" | "forget">;
  /** Limits how many transactions run at once. Default: every transaction begins at once. */
  readonly admission?: Admission | undefined;
}

export type TransactionFunction<T> = (tx: Transaction) => T | Promise<T>;

/** An attempt of a transaction that has had no effect. The next attempt should start after `pauseMs`. */
export type FailedAttempt =
  | { readonly kind: "conflict"; readonly pauseMs: number; readonly keys: readonly string[] }
  | { readonly kind: "failed"; readonly pauseMs: number; readonly error: QuorateError };

type AttemptResult<T> =
  | {
      readonly kind: "done";
      readonly value: T;
      readonly header: ResponseHeader | undefined;
      readonly hasWritten: boolean;
    }
  | FailedAttempt;

interface AttemptOptions {
  readonly signal: AbortSignal | undefined;
  /** This call's position in the per-key queues of the client. The ticket also holds the call's deadline. */
  readonly ticket: KeyTicket;
  /** Set if the first commit may be combined with other calls' commits into one transaction. */
  readonly sharing: Sharing | undefined;
  /**
   * True if the caller has limited the number of attempts. Such a call has no attempt to spare, so it backs
   * off after every conflict.
   */
  readonly hasAttemptsMax: boolean;
}

/** The backoff after attempts that failed with an error. */
const ERROR_BACK_OFF = { firstMs: 8, maxMs: 500 };
/**
 * The backoff times after successive conflicts with other clients, in multiples of a commit's duration. So
 * the backoffs are short on an idle machine and long on a busy machine.
 */
const CONFLICT_BACKOFF_COMMITS = [16, 48, 64];
const CONFLICT_BACKOFF_MS_MAX = 2000;
/**
 * A transaction function that runs longer than this loses its position in the per-key queues, because it may
 * be waiting for a call that is queued behind it.
 */
const HEAD_OF_QUEUE_MS_MAX = 1000;
/**
 * The number of calls for which speculation on a key is turned off. With speculation, a transaction function
 * runs on the predicted result of a commit that is still in flight. That fails if the function reads the
 * key's revision, which isn't known yet. The next functions probably read the revision too, hence the pause.
 */
const SPECULATION_PAUSE_CALLS = 32;

/** The attempts of one call of `transact`. */
export class TransactionAttempts<T> {
  /**
   * Lets this call make competing calls wait if it keeps losing conflicts. `undefined` if the transaction is
   * too large for the extra operations that a reservation needs.
   */
  #reservation: Reservation | undefined = new Reservation();
  #attemptCount = 0;
  #conflictCount = 0;
  #backoffCount = 0;
  /** The TTLs that the transaction has put keys with. Keys with the same TTL share a lease. */
  #usedTtlSeconds: Set<number> | undefined;
  #hasRetriedWithNewLeases = false;
  #functionStartedAt = 0;
  /** How long the transaction function ran the last time, without its wait in the per-key queues. */
  #functionDurationMs = 0;
  /** The duration of the last commit that lost a conflict. `Contention.timeCommit` measures and caps it. */
  #commitDurationMs = 0;
  /** Gives up this call's position in the per-key queues if the transaction function runs too long. */
  #headOfQueueTimer: Timer | undefined;
  /** Set if a read of the current attempt failed because its revision was compacted. */
  #compactionError: QuorateError | undefined;
  /** Set if the function runs speculatively, on the result of a commit that was still in flight. */
  #speculation: SpeculativeRead | undefined;

  constructor(
    private readonly run: TransactionFunction<T>,
    private readonly options: AttemptOptions,
    private readonly dependencies: TransactDependencies,
  ) {}

  /**
   * Makes the next attempt of the transaction.
   *
   * @param isLastAttempt The last attempt ignores other calls' key reservations: it fails only if the data
   *   has changed.
   */
  async next(isLastAttempt: boolean): Promise<AttemptResult<T>> {
    const { keyQueues, clock } = this.dependencies;
    const { signal, ticket } = this.options;
    this.#attemptCount += 1;
    for (;;) {
      this.#speculation = undefined;
      const result = await this.#attempt(isLastAttempt);
      if (result !== undefined) return result;
      // The function ran on a wrongly predicted value. That is no conflict with another client, so the call
      // neither backs off nor loses its position in the queue.
      const { queueKey, keyValue, wasRevisionNeeded } = this.#speculation!;
      keyQueues.pausePipelining(queueKey, wasRevisionNeeded ? SPECULATION_PAUSE_CALLS : 1);
      if (signal?.aborted === true) throw cancelledError(signal);
      if (clock.now() >= ticket.deadline) return { kind: "conflict", pauseMs: 0, keys: [keyValue.keyText] };
    }
  }

  /**
   * Runs the transaction function once, and commits its writes.
   *
   * @returns `undefined` if the function ran on a speculative read that was wrong. Such a run has had no
   *   effect.
   */
  async #attempt(isLastAttempt: boolean): Promise<AttemptResult<T> | undefined> {
    const scope: TransactionScope = new TransactionScope({
      read: (...args) => this.#queuedRead(scope, ...args),
      root: this.dependencies.root,
    });
    let value: T;
    this.#compactionError = undefined;
    this.#startFunctionTimer();
    try {
      try {
        value = await this.run(scope.in(this.dependencies.keys));
        scope.finish();
      } finally {
        scope.end();
        this.#headOfQueueTimer?.cancel();
        this.#functionDurationMs = this.dependencies.clock.now() - this.#functionStartedAt;
      }
      if (scope.hasExpiries) await scope.keepLeases();
    } catch (error) {
      if (!(await this.#isSpeculationValid(scope))) return undefined;
      // The revision of the reads was compacted, so the transaction must start over.
      if (this.#compactionError !== undefined) return this.#toFailedAttempt(this.#compactionError);
      throw error;
    }
    if (this.#speculation?.isWrong === true) return undefined;
    if (this.#compactionError !== undefined) return this.#toFailedAttempt(this.#compactionError);
    if (!scope.hasWrites)
      return (await this.#isSpeculationValid(scope))
        ? { kind: "done", value, header: scope.header, hasWritten: false }
        : undefined;
    try {
      return await this.#queuedCommit(scope, value, isLastAttempt);
    } catch (error) {
      if (!(error instanceof QuorateError) || error.outcome === "unknown") throw error;
      if (isTemporary(error)) return this.#toFailedAttempt(error);
      if (mayBeDueToLease(error) && this.#usedTtlSeconds !== undefined && !this.#hasRetriedWithNewLeases) {
        // Keys with the same TTL share a lease, and that lease may be gone. So retry once with new leases. If
        // that doesn't help, the cause is one of the caller's keys or leases.
        this.#hasRetriedWithNewLeases = true;
        for (const seconds of this.#usedTtlSeconds) this.dependencies.expiring.forget(seconds);
        return this.#toFailedAttempt(error);
      }
      // The rejection may be due to the speculation or its extra conditions, so run the function again.
      if (this.#speculation !== undefined) return undefined;
      throw isRefusal(error, "too-many-operations") ? tooManyOperationsError(scope, error) : error;
    }
  }

  /**
   * Checks that the predicted value on which the function ran was correct. A commit normally checks that, so
   * this method is for calls that end without a write. The success of the preceding write is not enough,
   * because another client may have changed the key again before this call began.
   */
  async #isSpeculationValid(scope: TransactionScope): Promise<boolean> {
    const speculation = this.#speculation;
    if (speculation === undefined) return true;
    if (!(await this.#confirmSpeculation(scope, speculation))) return false;
    const validation = this.dependencies.client.txn().if(...scope.plan.conditions);
    const response = await validation
      .commit({ ...stepOptions(), signal: this.options.signal })
      .catch(() => undefined);
    if (response?.succeeded === true) scope.header = response.header;
    return response?.succeeded === true;
  }

  /**
   * Waits for the write that a speculative read depends on, and returns whether that write succeeded. The
   * function's further reads use the revision of that write.
   */
  async #confirmSpeculation(scope: TransactionScope, speculation: SpeculativeRead): Promise<boolean> {
    scope.header = await speculation.confirmed(this.options.signal);
    return scope.header !== undefined;
  }

  #startFunctionTimer(): void {
    const { clock } = this.dependencies;
    const { ticket } = this.options;
    this.#functionStartedAt = clock.now();
    if (!ticket.isQueued) return;
    this.#headOfQueueTimer = clock.setTimer(HEAD_OF_QUEUE_MS_MAX + 2 * this.#functionDurationMs, () =>
      ticket.release(),
    );
  }

  /**
   * Performs a read for the transaction function. This client's transactions on the same key wait in a queue,
   * so that they don't conflict. A transaction waits there only at the first read of its first attempt. Later
   * reads don't join a queue, because the values already read would become stale during the wait.
   */
  async #queuedRead(
    scope: TransactionScope,
    range: KeyRange,
    revision: number,
    limit: number,
  ): Promise<RangeResult> {
    if (this.#speculation !== undefined) {
      if (!(await this.#confirmSpeculation(scope, this.#speculation))) throw SpeculativeRead.abortError();
      return this.#read(range, scope.header!.revision, limit);
    }
    if (revision !== 0 || this.#attemptCount > 1 || scope.hasEnded) return this.#read(range, revision, limit);
    const { keyQueues } = this.dependencies;
    const queueKey = this.#rangeId(range);
    if (!keyQueues.isBusy(queueKey)) {
      const result = await this.#read(range, revision, limit);
      await keyQueues.letFirstReaderRun(queueKey);
      // If the function has thrown meanwhile, don't join the queue, because nothing would remove this call
      // from it.
      if (!keyQueues.isBusy(queueKey) || scope.hasEnded) return result;
    }
    this.#headOfQueueTimer?.cancel();
    const inFlightWrite = await this.options.ticket.waitToRead(queueKey);
    if (scope.hasEnded) return this.#read(range, revision, limit);
    this.#startFunctionTimer();
    if (inFlightWrite === undefined) return this.#read(range, revision, limit);
    this.#speculation = new SpeculativeRead(queueKey, range.start, inFlightWrite);
    return this.#speculation.result;
  }

  async #read(range: KeyRange, revision: number, limit: number): Promise<RangeResult> {
    const { root, clock, mustBeOpen } = this.dependencies;
    mustBeOpen();
    const { signal, ticket } = this.options;
    // The read gets the call's whole remaining time: on a slow link a large range takes long, and only the
    // caller knows what is too long.
    const readOnce = (attemptNumber: number): Promise<RangeResult> =>
      root.range(range, {
        revision,
        limit: limit === 0 ? Infinity : limit,
        signal,
        ...stepOptions(attemptNumber, ticket.deadline - clock.now()),
      });
    try {
      return await retryWithBackoff(readOnce, { clock, signal, retryForMs: ticket.deadline - clock.now() });
    } catch (error) {
      if (error instanceof QuorateError && error.code === "OUT_OF_RANGE") this.#compactionError = error;
      throw error;
    }
  }

  async #queuedCommit(
    scope: TransactionScope,
    value: T,
    isLastAttempt: boolean,
  ): Promise<AttemptResult<T> | undefined> {
    const { contention } = this.dependencies;
    const { read: readRanges, changed: changedRanges } = scope.reads;
    const toRangeIds = (ranges: readonly KeyRange[]): string[] => ranges.map((range) => this.#rangeId(range));
    const rangeIds = { read: toRangeIds(readRanges), changed: toRangeIds(changedRanges) };
    const speculation = this.#speculation;
    const isPipelined =
      speculation !== undefined &&
      rangeIds.changed.length === 1 &&
      rangeIds.changed[0] === speculation.queueKey;
    if (speculation !== undefined && !isPipelined && !(await this.#confirmSpeculation(scope, speculation)))
      return undefined;
    const othersWentFirst = !isPipelined && (await this.options.ticket.waitToWrite(rangeIds.changed));
    // Attach leases only once this call is at the head of the key's queue. Otherwise the other calls on the
    // key would all read the key while this call waits for a lease grant.
    if (scope.hasExpiries)
      await untilAborted(
        scope.attachLeases((seconds) => this.#leaseFor(seconds)),
        this.options.signal,
      );
    if (isLastAttempt) this.#reservation = undefined;
    const stopCommitTimer = contention.timeCommit();
    const outcome =
      (await this.#tryGroupCommit(scope)) ?? (await this.#commit(scope, rangeIds, changedRanges));
    const commitMs = stopCommitTimer();
    const header = headerIfApplied(outcome);
    if (header !== undefined) {
      if (this.#backoffCount === 0) contention.isLow = true;
      if (speculation !== undefined) await this.#findRevision(speculation, header).catch(() => undefined);
      return { kind: "done", value, header, hasWritten: true };
    }
    if (isPipelined) return undefined;
    if (outcome.kind !== "answered")
      return { kind: "conflict", pauseMs: this.#failurePauseMs(), keys: scope.keysRead };
    for (const key of rangeIds.changed) this.dependencies.keyQueues.pausePipelining(key, 1);
    const reservationWaitMs = this.#reservation?.onConflict(outcome.result) ?? 0;
    if (reservationWaitMs > 0) contention.isLow = false;
    // If the function read nothing, the failed condition is one that was added with `assume`. A backoff
    // doesn't help with that.
    const skipsBackoff = othersWentFirst || readRanges.length === 0 || this.#reservation?.isHeld === true;
    const pauseMs = Math.max(reservationWaitMs, skipsBackoff ? 0 : this.#backoffAfterConflict(commitMs));
    return { kind: "conflict", pauseMs, keys: scope.keysRead };
  }

  #leaseFor(ttlSeconds: number): Promise<bigint> {
    (this.#usedTtlSeconds ??= new Set()).add(ttlSeconds);
    return this.dependencies.expiring.leaseFor(ttlSeconds);
  }

  /**
   * Finds the revision of a key that was read speculatively, because the function may have returned that
   * key-value to its caller. The call that wrote the key may have ended without learning the revision.
   */
  async #findRevision(speculation: SpeculativeRead, { revision }: ResponseHeader): Promise<void> {
    if ((await speculation.confirmed(this.options.signal)) !== undefined) return;
    const { keyValues } = await this.#read(exactly(speculation.keyValue.key), revision - 1, 0);
    speculation.readBackRevision = keyValues[0]?.modRevision;
  }

  #tryGroupCommit(scope: TransactionScope): Promise<Decision | undefined> | undefined {
    const { sharing, signal } = this.options;
    if (sharing === undefined || this.#attemptCount > 1 || this.#speculation !== undefined) return undefined;
    const { plan, keysWritten: keys } = scope;
    return plan.conditions.length > sharing.ownConditionsMax
      ? undefined
      : sharing.commits?.commit({ plan, keys, signal });
  }

  async #commit(
    scope: TransactionScope,
    rangeIds: ReservationKeys,
    changedRanges: readonly KeyRange[],
  ): Promise<Decision> {
    const reservation = this.#reservation;
    const { signal, ticket } = this.options;
    // A call reserves its keys after several conflicts. If it lost even with a reservation, it is losing to
    // plain writes, which ignore reservations. Such a call must not make the other calls wait again.
    const shouldReserve =
      this.#conflictCount >= CONFLICT_BACKOFF_COMMITS.length && reservation?.isHeld === false;
    const reserveMs = shouldReserve ? 2 * (this.#functionDurationMs + this.#commitDurationMs) : undefined;
    const [firstChangedRange, ...otherChangedRanges] = changedRanges;
    const singleKeyChange =
      firstChangedRange && firstChangedRange.end === undefined && otherChangedRanges.length === 0
        ? scope.changeOf(firstChangedRange.start)
        : undefined;
    let inFlightWrite: InFlightWrite | undefined;
    const buildPlan: PlanBuilder = (marker, appliedCondition) => {
      const conditions = this.#speculation?.conditions;
      const plan = conditions === undefined ? scope.plan : scope.writesIf(conditions);
      inFlightWrite?.ended(undefined);
      inFlightWrite = singleKeyChange && new InFlightWrite(singleKeyChange, appliedCondition);
      if (inFlightWrite !== undefined) ticket.setInFlightWrite(rangeIds.changed[0]!, inFlightWrite);
      return reservation?.wrapPlan(plan, rangeIds, marker, reserveMs) ?? plan;
    };
    let header: ResponseHeader | undefined;
    try {
      const outcome = await commitWithKnownOutcome(
        buildPlan,
        { attempts: this.#attemptCount, signal },
        this.dependencies,
      );
      header = headerIfApplied(outcome);
      return outcome;
    } catch (error) {
      if (reservation === undefined || !isRefusal(error, "too-many-operations")) throw error;
      this.#reservation = undefined;
    } finally {
      inFlightWrite?.ended(header);
      if (inFlightWrite !== undefined && header === undefined)
        ticket.setInFlightWrite(rangeIds.changed[0]!, undefined);
    }
    return this.#commit(scope, rangeIds, changedRanges);
  }

  /**
   * Counts a conflict with another client, and returns the backoff in milliseconds. The backoff is 0 after a
   * first conflict while contention is low.
   */
  #backoffAfterConflict(commitMs: number): number {
    const { contention } = this.dependencies;
    this.#commitDurationMs = commitMs;
    this.#conflictCount += 1;
    if (this.#conflictCount === 1 && contention.isLow && !this.options.hasAttemptsMax) return 0;
    contention.isLow = false;
    const backoffInCommits = CONFLICT_BACKOFF_COMMITS[this.#backoffCount] ?? CONFLICT_BACKOFF_COMMITS.at(-1)!;
    this.#backoffCount += 1;
    const remainingMs = this.options.ticket.deadline - this.dependencies.clock.now();
    return (
      Math.max(
        0,
        Math.min(backoffInCommits * this.#commitDurationMs, CONFLICT_BACKOFF_MS_MAX, remainingMs / 4),
      ) * this.#jitter()
    );
  }

  #toFailedAttempt(error: QuorateError): FailedAttempt {
    return { kind: "failed", error, pauseMs: this.#failurePauseMs() };
  }

  #failurePauseMs(): number {
    return backOffMs(ERROR_BACK_OFF, this.#attemptCount) * this.#jitter();
  }

  /**
   * Returns a random factor from 0.25 to 1 for a backoff, so that calls which conflicted don't collide again.
   */
  #jitter(): number {
    return 0.25 + (0.75 * Number(this.dependencies.randomId() & 0xffffn)) / 0xffff;
  }

  /** Returns a name for a key or a range that is the same in all namespaces and clients. */
  #rangeId({ start, end }: KeyRange): string {
    return `${start.length}:${binaryString(start)}${end === undefined ? "" : `:${binaryString(end)}`}`;
  }
}

function headerIfApplied(outcome: Decision): ResponseHeader | undefined {
  if (outcome.kind === "answered") return outcome.result.succeeded ? outcome.result.header : undefined;
  return outcome.kind === "applied" ? outcome.header : undefined;
}

function tooManyOperationsError({ plan }: TransactionScope, cause: QuorateError): QuorateError {
  const sizeText = `it depends on ${plan.conditions.length} keys and ranges and writes ${plan.then.length} keys`;
  const limitText = "At most 127 of each are allowed, or one less than the cluster's --max-txn-ops";
  return new QuorateError(cause.code, `${cause.message}: ${sizeText}. ${limitText}`, "definite", {
    cause,
    failure: cause.failure,
  });
}
