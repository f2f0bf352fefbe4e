import { createHash } from "node:crypto";
import { maxOf } from "@quorate/base";
import { compare, operation, type Condition, type TransactionPlan } from "../kv/transaction";
import type { TransactionResult } from "../values/results";
import type { Marker } from "./markers";
import { withAbsoluteKey } from "./transaction-scope";

/** The most keys of a call that it reserves, or whose reservations it respects. */
const KEYS_MAX = 4;
/** The longest time for which a call makes others wait. */
const RESERVED_MS_MAX = 5000;

export interface ReservationKeys {
  /** The keys that the attempt has read and changes. */
  readonly changed: readonly string[];
  /** All keys that the attempt has read. */
  readonly read: readonly string[];
}

/**
 * Prevents starvation: a call that keeps losing conflicts asks the calls of all clients of its user to wait
 * for one attempt. Without it, a slow function would never win against fast ones.
 *
 * The reservation is a key that holds a number of milliseconds. A commit that finds a new one fails, and its
 * call waits that long. After that the call ignores it, so a client that dies with a reservation blocks
 * nobody.
 */
export class Reservation {
  /** Whether this call has reserved its keys for the next attempt. */
  isHeld = false;
  /** The call has made or waited out all reservations up to this revision. */
  #knownRevision = 0;
  /** The reservation keys that the last commit has checked. */
  #checkedKeys: readonly string[] = [];
  /** The reservations that the next commit deletes if it succeeds. */
  #keysToDelete: readonly string[] = [];

  /**
   * Adds the steps for reservations to a commit.
   *
   * @param reserveMs Reserves the keys for so long if the commit fails and nobody else has reserved them.
   */
  wrapPlan(
    plan: TransactionPlan,
    { changed, read }: ReservationKeys,
    { prefix, lease }: Marker,
    reserveMs: number | undefined,
  ): TransactionPlan {
    const respected = reservationKeysFor(changed, prefix);
    const checkedKeys =
      reserveMs === undefined ? respected : reservationKeysFor([...changed, ...read], prefix);
    this.#checkedKeys = checkedKeys;
    const otherwise = checkedKeys.map((key) => operation.get(key));
    if (reserveMs !== undefined) {
      const value = `${Math.ceil(Math.min(RESERVED_MS_MAX, reserveMs))}`;
      const conditions = checkedKeys.map((key) => this.#isFree(key));
      const then = checkedKeys.map((key) => operation.put(key, value, { lease }));
      otherwise.push(operation.txn({ conditions, then, otherwise: [] }));
    }
    return {
      conditions: [...plan.conditions, ...respected.map((key) => withAbsoluteKey(this.#isFree(key)))],
      then: [...plan.then, ...this.#keysToDelete.map((key) => withAbsoluteKey(operation.delete(key)))],
      otherwise: otherwise.map(withAbsoluteKey),
    };
  }

  /**
   * Processes the response of a commit whose conditions failed. Returns how many milliseconds other calls
   * have reserved.
   *
   * @returns The milliseconds that other calls have asked for.
   */
  onConflict({ results, revision }: TransactionResult): number {
    const reservations = results.flatMap((result) => (result.kind === "range" ? result.keyValues : []));
    const newReservations = reservations.filter(({ modRevision }) => modRevision > this.#knownRevision);
    this.isHeld = results.some((result) => result.kind === "txn" && result.succeeded);
    this.#knownRevision = revision;
    this.#keysToDelete = this.isHeld || reservations.length > 0 ? this.#checkedKeys : [];
    return Math.min(
      RESERVED_MS_MAX,
      Math.max(0, maxOf(newReservations.map(({ text }) => Number(text) || 0))),
    );
  }

  #isFree(key: string): Condition {
    return compare.modRevision(key, "<", this.#knownRevision + 1);
  }
}

/**
 * Returns the reservation keys for some keys. They are named by a hash, because users who may not read a key
 * may read its reservation.
 */
function reservationKeysFor(keys: readonly string[], prefix: string): string[] {
  return [...new Set(keys)].slice(0, KEYS_MAX).map((key) => {
    return `${prefix}reserved/${createHash("sha256").update(key, "latin1").digest("hex").slice(0, 16)}`;
  });
}
