import { binaryString, type Timer, backOffMs } from "@quorate/base";
import { QuorateError } from "../errors";
import type { KeyRange } from "../values/key-range";
import type { RangeResult, ResponseHeader } from "../values/results";
import type { CallOptions } from "../calls/pending-call";
import { isRefusal } from "../calls/refusals";
import { isTemporary, repeat } from "../calls/repeat";
import type { Admission } from "../policy/admission";
import { step } from "../policy/retries";
import type { KeySpace } from "../kv/key-space";
import type { RangeOptions } from "../kv/requests";
import type { TransactionPlan } from "../kv/transaction";
import {
  commitWithKnownOutcome,
  type CommitClient,
  type CommitDependencies,
  type Decision,
} from "./commit-with-known-outcome";
import type { KeyTurns, Turn } from "./key-turns";
import type { Marker } from "./markers";
import { Reservation, type ReservationKeys } from "./reservation";
import { TransactionScope, type Transaction } from "./transaction-scope";

export interface TransactDependencies extends CommitDependencies {
  readonly client: CommitClient & {
    range(range: KeyRange, options?: RangeOptions & CallOptions): Promise<RangeResult>;
  };
  readonly keys: KeySpace;
  readonly turns: KeyTurns;
  /** Default: every transaction begins at once. */
  readonly admission?: Admission | undefined;
}

export type TransactionFunction<T> = (tx: Transaction) => T | Promise<T>;

/** An attempt that has had no effect. A later one may succeed, after the pause. */
export type FailedAttempt =
  | { readonly kind: "conflict"; readonly pauseMs: number; readonly keys: readonly string[] }
  | { readonly kind: "failed"; readonly pauseMs: number; readonly error: QuorateError };

type AttemptResult<T> =
  { readonly kind: "done"; readonly value: T; readonly header: ResponseHeader | undefined } | FailedAttempt;

interface AttemptOptions {
  readonly signal: AbortSignal | undefined;
  readonly turn: Turn;
}

/** The pauses after failures. */
const BACK_OFF = { firstMs: 8, maxMs: 500 };
/** The pause after each loss to another client. It is counted in commits, so it is short on an idle machine and long on a busy one. */
const PAUSE_COMMITS = [16, 48, 64];
const LOSS_PAUSE_MS_MAX = 2000;
/** A function that runs longer loses its turn, since it may be waiting for a call that stands behind it. */
const TURN_MS = 1000;

/** The attempts of one call of `transact`. */
export class Attempts<T> {
  /** `undefined` if the transaction is too large for the steps of a reservation. */
  #reservation: Reservation | undefined = new Reservation();
  #count = 0;
  #losses = 0;
  #startedAt = 0;
  /** How long the function ran the last time, without the wait for its turn. */
  #functionMs = 0;
  /** How long the last lost commit took. */
  #commitMs = 0;
  #turnTimer: Timer | undefined;
  #compacted: QuorateError | undefined;

  constructor(
    private readonly run: TransactionFunction<T>,
    private readonly options: AttemptOptions,
    private readonly dependencies: TransactDependencies,
  ) {}

  /** @param isLast The last attempt ignores reservations: it fails only if something has changed. */
  async next(isLast: boolean): Promise<AttemptResult<T>> {
    this.#count += 1;
    const scope = new TransactionScope({ read: (...what) => this.#readInTurn(...what) });
    let value: T;
    this.#compacted = undefined;
    this.#startClock();
    try {
      value = await this.run(scope);
      scope.finish();
    } catch (error) {
      // The revision of the reads is gone, so they have to begin anew.
      if (this.#compacted !== undefined) return this.#failed(this.#compacted);
      throw error;
    } finally {
      scope.end();
      this.#turnTimer?.cancel();
      this.#functionMs = this.dependencies.clock.now() - this.#startedAt;
    }
    if (this.#compacted !== undefined) return this.#failed(this.#compacted);
    if (!scope.hasWrites) return { kind: "done", value, header: scope.header };
    try {
      return await this.#commitInTurn(scope, value, isLast);
    } catch (error) {
      if (!(error instanceof QuorateError) || error.outcome === "unknown") throw error;
      if (isTemporary(error)) return this.#failed(error);
      throw isRefusal(error, "too-many-operations") ? tooLarge(scope, error) : error;
    }
  }

  #startClock(): void {
    const { clock } = this.dependencies;
    const { turn } = this.options;
    this.#startedAt = clock.now();
    if (!turn.isHeld) return;
    this.#turnTimer = clock.setTimer(TURN_MS + 2 * this.#functionMs, () => turn.pass());
  }

  /** Only the very first read waits for a turn: after it, the function has seen a state that waiting would make stale. */
  async #readInTurn(range: KeyRange, revision: number, limit: number): Promise<RangeResult> {
    if (revision !== 0 || this.#count > 1) return this.#read(range, revision, limit);
    const { turns } = this.dependencies;
    const key = this.#nameOf(range);
    if (!turns.isBusy(key)) {
      const result = await this.#read(range, revision, limit);
      await turns.letFirstReaderRun(key);
      if (!turns.isBusy(key)) return result;
    }
    await this.options.turn.waitToRead(key);
    this.#startClock();
    return this.#read(range, revision, limit);
  }

  async #read(range: KeyRange, revision: number, limit: number): Promise<RangeResult> {
    const { client, clock } = this.dependencies;
    const { signal, turn } = this.options;
    // On a slow link a large range needs long, and only the caller knows how long is too long.
    const attempt = (attempts: number): Promise<RangeResult> =>
      client.range(range, {
        revision,
        limit,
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

  async #commitInTurn(scope: TransactionScope, value: T, isLast: boolean): Promise<AttemptResult<T>> {
    const { clock } = this.dependencies;
    const { read, changed } = scope.reads;
    const names = (ranges: readonly KeyRange[]): string[] => ranges.map((range) => this.#nameOf(range));
    const keys = { read: names(read), changed: names(changed) };
    const othersWentFirst = await this.options.turn.waitToWrite(keys.changed);
    if (isLast) this.#reservation = undefined;
    const sentAt = clock.now();
    const decision = await this.#commit(scope, keys);
    if (decision.kind === "applied") return { kind: "done", value, header: decision.header };
    if (decision.kind === "answered" && decision.result.succeeded)
      return { kind: "done", value, header: decision.result.header };
    if (decision.kind === "never")
      return { kind: "conflict", pauseMs: this.#failurePauseMs(), keys: scope.keysRead };
    const reservedMs = this.#reservation?.failed(decision.result) ?? 0;
    const isNext = othersWentFirst || this.#reservation?.isHeld === true;
    const pauseMs = Math.max(reservedMs, isNext ? 0 : this.#lost(clock.now() - sentAt));
    return { kind: "conflict", pauseMs, keys: scope.keysRead };
  }

  async #commit(scope: TransactionScope, keys: ReservationKeys): Promise<Decision> {
    const reservation = this.#reservation;
    const options = { attempts: this.#count, signal: this.options.signal };
    if (reservation === undefined) return commitWithKnownOutcome(scope.plan, options, this.dependencies);
    // A call that has lost with a reservation loses to plain writes. It must not keep the others waiting.
    const reserves = this.#losses >= PAUSE_COMMITS.length && !reservation.isHeld;
    const reserveMs = reserves ? 2 * (this.#functionMs + this.#commitMs) : undefined;
    try {
      const plan = (marker: Marker): TransactionPlan =>
        reservation.around(scope.plan, keys, marker, reserveMs);
      return await commitWithKnownOutcome(plan, options, this.dependencies);
    } catch (error) {
      if (!isRefusal(error, "too-many-operations")) throw error;
      this.#reservation = undefined;
      return this.#commit(scope, keys);
    }
  }

  /** Counts a loss to another client, and returns the pause after it. */
  #lost(commitMs: number): number {
    this.#commitMs = Math.max(1, commitMs);
    const commits = PAUSE_COMMITS[this.#losses] ?? PAUSE_COMMITS.at(-1)!;
    this.#losses += 1;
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
  #nameOf(range: KeyRange): string {
    const { start, end } = this.dependencies.keys.range(range);
    return `${start.length}:${binaryString(start)}${end === undefined ? "" : `:${binaryString(end)}`}`;
  }
}

function tooLarge({ plan }: TransactionScope, cause: QuorateError): QuorateError {
  const size = `it depends on ${plan.conditions.length} keys and ranges and writes ${plan.then.length} keys`;
  const limit = "At most 127 of each are allowed, or one less than the cluster's --max-txn-ops";
  return new QuorateError(cause.code, `${cause.message}: ${size}. ${limit}`, "definite", { cause });
}
