import { binaryString, type Timer, backOffMs } from "@quorate/base";
import { cancelled, QuorateError } from "../errors";
import { exactly, type KeyRange } from "../values/key-range";
import type { RangeResult, ResponseHeader } from "../values/results";
import type { CallOptions } from "../calls/pending-call";
import { untilAborted } from "../calls/abort";
import { isRefusal } from "../calls/refusals";
import { isTemporary, repeat } from "../calls/repeat";
import type { Admission } from "../policy/admission";
import { step } from "../policy/retries";
import { mayBeDueToLease, type ExpiringLeases } from "../kv/expiring-leases";
import type { KeySpace } from "../kv/key-space";
import type { RangeOptions } from "../kv/requests";
import { operation } from "../kv/transaction";
import {
  commitWithKnownOutcome,
  type CommitDependencies,
  type Decision,
  type PlanOf,
} from "./commit-with-known-outcome";
import type { Contention } from "./contention";
import type { KeyTurns, Turn } from "./key-turns";
import { Reservation, type ReservationKeys } from "./reservation";
import { Forecast, SentWrite } from "./sent-write";
import type { Sharing } from "./shared-commits";
import { outside, TransactionScope, type Transaction } from "./transaction-scope";

export interface TransactDependencies extends CommitDependencies {
  /** The client that has the connection. It sees the keys of all namespaces. */
  readonly root: {
    range(range: KeyRange, options?: RangeOptions & CallOptions): Promise<RangeResult>;
  };
  /** The namespace of `client`. */
  readonly keys: KeySpace;
  /** @throws {QuorateError} CANCELLED: `client` was closed. */
  readonly mustBeOpen: () => void;
  readonly turns: KeyTurns;
  readonly contention: Contention;
  readonly expiring: Pick<ExpiringLeases, "leaseFor" | "forget">;
  /** Default: every transaction begins at once. */
  readonly admission?: Admission | undefined;
}

export type TransactionFunction<T> = (tx: Transaction) => T | Promise<T>;

/** An attempt that has had no effect. A later one may succeed, after the pause. */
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
  readonly turn: Turn;
  readonly sharing: Sharing | undefined;
  /** A call with `attemptsMax` has no attempt to spare, so it backs off after each loss. */
  readonly hasAttemptsMax: boolean;
}

/** The pauses after failures. */
const BACK_OFF = { firstMs: 8, maxMs: 500 };
/** The backoffs after losses to other clients. They are counted in commits, so they are short on an idle machine and long on a busy one. */
const PAUSE_COMMITS = [16, 48, 64];
const LOSS_PAUSE_MS_MAX = 2000;
/** A function that runs longer loses its turn, since it may be waiting for a call that stands behind it. */
const TURN_MS = 1000;
/** If one function needs the revision of a key, the next ones probably do too. So many calls then wait for their reads. */
const REVISION_NEEDED_CALLS = 32;

/** The attempts of one call of `transact`. */
export class Attempts<T> {
  /** `undefined` if the transaction is too large for the steps of a reservation. */
  #reservation: Reservation | undefined = new Reservation();
  #count = 0;
  #losses = 0;
  #backoffs = 0;
  /** The TTLs whose shared leases it has used. */
  #ttls: Set<number> | undefined;
  #hasNewLeases = false;
  #startedAt = 0;
  /** How long the function ran the last time, without the wait for its turn. */
  #functionMs = 0;
  /** The time of the last lost commit, as `Contention` counts it. */
  #commitMs = 0;
  #turnTimer: Timer | undefined;
  #compacted: QuorateError | undefined;
  /** Set if the function runs on the result of a commit that was still on its way. */
  #forecast: Forecast | undefined;

  constructor(
    private readonly run: TransactionFunction<T>,
    private readonly options: AttemptOptions,
    private readonly dependencies: TransactDependencies,
  ) {}

  /** @param isLast The last attempt ignores reservations: it fails only if something has changed. */
  async next(isLast: boolean): Promise<AttemptResult<T>> {
    const { turns, clock } = this.dependencies;
    const { signal, turn } = this.options;
    this.#count += 1;
    for (;;) {
      this.#forecast = undefined;
      const result = await this.#attempt(isLast);
      if (result !== undefined) return result;
      // A wrong forecast is no loss to another client, so the call neither pauses nor gives up its place.
      const { line, keyValue, wasRevisionNeeded } = this.#forecast!;
      turns.slowDown(line, wasRevisionNeeded ? REVISION_NEEDED_CALLS : 1);
      if (signal?.aborted === true) throw cancelled(signal);
      if (clock.now() >= turn.end) return { kind: "conflict", pauseMs: 0, keys: [keyValue.keyText] };
    }
  }

  /** @returns `undefined` if the function has run on a wrong forecast. That has had no effect. */
  async #attempt(isLast: boolean): Promise<AttemptResult<T> | undefined> {
    const scope: TransactionScope = new TransactionScope({
      read: (...what) => this.#readInTurn(scope, ...what),
      root: this.dependencies.root,
    });
    let value: T;
    this.#compacted = undefined;
    this.#startClock();
    try {
      try {
        value = await this.run(scope.in(this.dependencies.keys));
        scope.finish();
      } finally {
        scope.end();
        this.#turnTimer?.cancel();
        this.#functionMs = this.dependencies.clock.now() - this.#startedAt;
      }
      if (scope.hasExpiries) await scope.keepLeases();
    } catch (error) {
      if (!(await this.#isForecastValid(scope))) return undefined;
      // The revision of the reads is gone, so they have to begin anew.
      if (this.#compacted !== undefined) return this.#failed(this.#compacted);
      throw error;
    }
    if (this.#forecast?.isWrong === true) return undefined;
    if (this.#compacted !== undefined) return this.#failed(this.#compacted);
    if (!scope.hasWrites)
      return (await this.#isForecastValid(scope))
        ? { kind: "done", value, header: scope.header, hasWritten: false }
        : undefined;
    try {
      return await this.#commitInTurn(scope, value, isLast);
    } catch (error) {
      if (!(error instanceof QuorateError) || error.outcome === "unknown") throw error;
      if (isTemporary(error)) return this.#failed(error);
      if (mayBeDueToLease(error) && this.#ttls !== undefined && !this.#hasNewLeases) {
        // If new leases don't help, the cause is a key or a lease of the caller.
        this.#hasNewLeases = true;
        for (const seconds of this.#ttls) this.dependencies.expiring.forget(seconds);
        return this.#failed(error);
      }
      // The refusal may be due to the forecast, or to its conditions.
      if (this.#forecast !== undefined) return undefined;
      throw isRefusal(error, "too-many-operations") ? tooLarge(scope, error) : error;
    }
  }

  /**
   * Checks a forecast for a call that ends without a write, and so without conditions. It isn't enough that the write has happened: another
   * client may have changed the key again before this call began.
   */
  async #isForecastValid(scope: TransactionScope): Promise<boolean> {
    const forecast = this.#forecast;
    if (forecast === undefined) return true;
    if (!(await this.#confirm(scope, forecast))) return false;
    // The read makes the transaction linearizable.
    const check = this.dependencies.client
      .txn()
      .if(...scope.plan.conditions)
      .then(outside(operation.get(forecast.keyValue.key, { countOnly: true })));
    const answer = await check.commit({ ...step(), signal: this.options.signal }).catch(() => undefined);
    if (answer?.succeeded === true) scope.header = answer.header;
    return answer?.succeeded === true;
  }

  /** Waits for the write that a forecast rests on. Its revision is then that of the function's reads. */
  async #confirm(scope: TransactionScope, forecast: Forecast): Promise<boolean> {
    scope.header = await forecast.confirmed(this.options.signal);
    return scope.header !== undefined;
  }

  #startClock(): void {
    const { clock } = this.dependencies;
    const { turn } = this.options;
    this.#startedAt = clock.now();
    if (!turn.isHeld) return;
    this.#turnTimer = clock.setTimer(TURN_MS + 2 * this.#functionMs, () => turn.pass());
  }

  /** Only the very first read waits for a turn: after it, the function has seen a state that waiting would make stale. */
  async #readInTurn(
    scope: TransactionScope,
    range: KeyRange,
    revision: number,
    limit: number,
  ): Promise<RangeResult> {
    if (this.#forecast !== undefined) {
      if (!(await this.#confirm(scope, this.#forecast))) throw Forecast.stop();
      return this.#read(range, scope.header!.revision, limit);
    }
    if (revision !== 0 || this.#count > 1 || scope.isOver) return this.#read(range, revision, limit);
    const { turns } = this.dependencies;
    const key = this.#nameOf(range);
    if (!turns.isBusy(key)) {
      const result = await this.#read(range, revision, limit);
      await turns.letFirstReaderRun(key);
      // The function may have thrown meanwhile. Nobody would give up the place of its read.
      if (!turns.isBusy(key) || scope.isOver) return result;
    }
    this.#turnTimer?.cancel();
    const sent = await this.options.turn.waitToRead(key);
    if (scope.isOver) return this.#read(range, revision, limit);
    this.#startClock();
    if (sent === undefined) return this.#read(range, revision, limit);
    this.#forecast = new Forecast(key, range.start, sent);
    return this.#forecast.result;
  }

  async #read(range: KeyRange, revision: number, limit: number): Promise<RangeResult> {
    const { root, clock, mustBeOpen } = this.dependencies;
    mustBeOpen();
    const { signal, turn } = this.options;
    // On a slow link a large range needs long, and only the caller knows how long is too long.
    const attempt = (attempts: number): Promise<RangeResult> =>
      root.range(range, {
        revision,
        limit: limit === 0 ? Infinity : limit,
        signal,
        ...step(attempts, turn.end - clock.now()),
      });
    try {
      return await repeat(attempt, { clock, signal, forMs: turn.end - clock.now() });
    } catch (error) {
      if (error instanceof QuorateError && error.code === "OUT_OF_RANGE") this.#compacted = error;
      throw error;
    }
  }

  async #commitInTurn(
    scope: TransactionScope,
    value: T,
    isLast: boolean,
  ): Promise<AttemptResult<T> | undefined> {
    const { contention } = this.dependencies;
    const { read, changed } = scope.reads;
    const names = (ranges: readonly KeyRange[]): string[] => ranges.map((range) => this.#nameOf(range));
    const keys = { read: names(read), changed: names(changed) };
    const forecast = this.#forecast;
    const follows = forecast !== undefined && keys.changed.length === 1 && keys.changed[0] === forecast.line;
    if (forecast !== undefined && !follows && !(await this.#confirm(scope, forecast))) return undefined;
    const othersWentFirst = !follows && (await this.options.turn.waitToWrite(keys.changed));
    // Only in its turn, or the other calls on the key would all read it while this one waits for a grant.
    if (scope.hasExpiries)
      await untilAborted(
        scope.attachLeases((seconds) => this.#leaseFor(seconds)),
        this.options.signal,
      );
    if (isLast) this.#reservation = undefined;
    const endCommit = contention.timeCommit();
    const decision = (await this.#commitShared(scope)) ?? (await this.#commit(scope, keys, changed));
    const commitMs = endCommit();
    const header = headerIfApplied(decision);
    if (header !== undefined) {
      if (this.#backoffs === 0) contention.isLow = true;
      if (forecast !== undefined) await this.#findRevision(forecast, header).catch(() => undefined);
      return { kind: "done", value, header, hasWritten: true };
    }
    if (follows) return undefined;
    if (decision.kind !== "answered")
      return { kind: "conflict", pauseMs: this.#failurePauseMs(), keys: scope.keysRead };
    for (const key of keys.changed) this.dependencies.turns.slowDown(key, 1);
    const reservedMs = this.#reservation?.failed(decision.result) ?? 0;
    if (reservedMs > 0) contention.isLow = false;
    // Without a read, only an assumed condition can have failed, and no pause helps with that.
    const isNext = othersWentFirst || read.length === 0 || this.#reservation?.isHeld === true;
    const pauseMs = Math.max(reservedMs, isNext ? 0 : this.#lost(commitMs));
    return { kind: "conflict", pauseMs, keys: scope.keysRead };
  }

  #leaseFor(ttlSeconds: number): Promise<bigint> {
    (this.#ttls ??= new Set()).add(ttlSeconds);
    return this.dependencies.expiring.leaseFor(ttlSeconds);
  }

  /** The function may have returned what it has read, which needs its revision. The call before may have left without learning that. */
  async #findRevision(forecast: Forecast, { revision }: ResponseHeader): Promise<void> {
    if ((await forecast.confirmed(this.options.signal)) !== undefined) return;
    const { keyValues } = await this.#read(exactly(forecast.keyValue.key), revision - 1, 0);
    forecast.foundRevision = keyValues[0]?.modRevision;
  }

  #commitShared(scope: TransactionScope): Promise<Decision | undefined> | undefined {
    const { sharing, signal } = this.options;
    if (sharing === undefined || this.#count > 1 || this.#forecast !== undefined) return undefined;
    const { plan, keysWritten: keys } = scope;
    return plan.conditions.length > sharing.ownConditionsMax
      ? undefined
      : sharing.commits?.commit({ plan, keys, signal });
  }

  async #commit(
    scope: TransactionScope,
    keys: ReservationKeys,
    ranges: readonly KeyRange[],
  ): Promise<Decision> {
    const reservation = this.#reservation;
    const { signal, turn } = this.options;
    // A call that has lost with a reservation loses to plain writes. It must not keep the others waiting.
    const reserves = this.#losses >= PAUSE_COMMITS.length && reservation?.isHeld === false;
    const reserveMs = reserves ? 2 * (this.#functionMs + this.#commitMs) : undefined;
    const [changed, ...others] = ranges;
    const change =
      changed && changed.end === undefined && others.length === 0 ? scope.changeOf(changed.start) : undefined;
    let sent: SentWrite | undefined;
    const planOf: PlanOf = (marker, proof) => {
      const conditions = this.#forecast?.conditions;
      const plan = conditions === undefined ? scope.plan : scope.writesIf(conditions);
      sent?.ended(undefined);
      sent = change && new SentWrite(change, proof);
      if (sent !== undefined) turn.sent(keys.changed[0]!, sent);
      return reservation?.around(plan, keys, marker, reserveMs) ?? plan;
    };
    let header: ResponseHeader | undefined;
    try {
      const decision = await commitWithKnownOutcome(
        planOf,
        { attempts: this.#count, signal },
        this.dependencies,
      );
      header = headerIfApplied(decision);
      return decision;
    } catch (error) {
      if (reservation === undefined || !isRefusal(error, "too-many-operations")) throw error;
      this.#reservation = undefined;
    } finally {
      sent?.ended(header);
      if (sent !== undefined && header === undefined) turn.sent(keys.changed[0]!, undefined);
    }
    return this.#commit(scope, keys, ranges);
  }

  /** Counts a loss to another client, and returns the pause after it. There is none after a first loss while contention is low. */
  #lost(commitMs: number): number {
    const { contention } = this.dependencies;
    this.#commitMs = commitMs;
    this.#losses += 1;
    if (this.#losses === 1 && contention.isLow && !this.options.hasAttemptsMax) return 0;
    contention.isLow = false;
    const commits = PAUSE_COMMITS[this.#backoffs] ?? PAUSE_COMMITS.at(-1)!;
    this.#backoffs += 1;
    const leftMs = this.options.turn.end - this.dependencies.clock.now();
    return Math.max(0, Math.min(commits * this.#commitMs, LOSS_PAUSE_MS_MAX, leftMs / 4)) * this.#fraction();
  }

  #failed(error: QuorateError): FailedAttempt {
    return { kind: "failed", error, pauseMs: this.#failurePauseMs() };
  }

  #failurePauseMs(): number {
    return backOffMs(BACK_OFF, this.#count) * this.#fraction();
  }

  /** Returns a number from 0.25 to 1. Pauses differ, so that those who disturbed each other don't meet again. */
  #fraction(): number {
    return 0.25 + (0.75 * Number(this.dependencies.randomId() & 0xffffn)) / 0xffff;
  }

  /** Returns a name for a key or a range that is the same in all namespaces and clients. */
  #nameOf({ start, end }: KeyRange): string {
    return `${start.length}:${binaryString(start)}${end === undefined ? "" : `:${binaryString(end)}`}`;
  }
}

function headerIfApplied(decision: Decision): ResponseHeader | undefined {
  if (decision.kind === "answered") return decision.result.succeeded ? decision.result.header : undefined;
  return decision.kind === "applied" ? decision.header : undefined;
}

function tooLarge({ plan }: TransactionScope, cause: QuorateError): QuorateError {
  const size = `it depends on ${plan.conditions.length} keys and ranges and writes ${plan.then.length} keys`;
  const limit = "At most 127 of each are allowed, or one less than the cluster's --max-txn-ops";
  return new QuorateError(cause.code, `${cause.message}: ${size}. ${limit}`, "definite", {
    cause,
    failure: cause.failure,
  });
}
