import { createHash } from "node:crypto";
import { maxOf } from "@quorate/base";
import { compare, operation, type Condition, type TransactionPlan } from "../kv/transaction";
import type { TransactionResult } from "../values/results";
import type { Marker } from "./markers";
import { withAbsoluteKey } from "./transaction-scope";

/** The maximum number of keys that one call reserves, or checks for other calls' reservations. */
const RESERVED_KEYS_MAX = 4;
/** The maximum time for which a call's reservation makes other calls wait. */
const RESERVED_MS_MAX = 5000;

/** The keys of one transaction attempt that a reservation may cover. */
export interface ReservationKeys {
  /** The keys that the attempt has read and changes. */
  readonly changed: readonly string[];
  /** All keys that the attempt has read. */
  readonly read: readonly string[];
}

/**
 * Prevents starvation: a call that keeps losing conflicts reserves its keys for one attempt. Competing calls
 * then wait, in all clients of the same user. Without reservations, a slow transaction function would never
 * win against fast functions.
 *
 * A reservation is a key that holds a number of milliseconds. A commit that finds a new reservation fails,
 * and its call waits that long. After that the call ignores the reservation, so a client that dies with a
 * reservation blocks nobody.
 */
export class Reservation {
  /** Whether this call has reserved its keys for the next attempt. */
  isHeld = false;
  /**
   * This call ignores reservations up to this revision, because it has made them itself or has already waited
   * for them.
   */
  #handledReservationsRevision = 0;
  /** The reservation keys that the last commit has checked. */
  #checkedKeys: readonly string[] = [];
  /** The reservations that the next commit deletes if it succeeds. */
  #keysToDelete: readonly string[] = [];

  /**
   * Adds to a commit the conditions and operations that check, make and delete reservations.
   *
   * @param reserveMs If set, the keys are reserved for this long if the commit fails and nobody else has
   *   reserved them.
   */
  wrapPlan(
    plan: TransactionPlan,
    { changed, read }: ReservationKeys,
    { prefix, lease }: Marker,
    reserveMs: number | undefined,
  ): TransactionPlan {
    const reservationKeysToRespect = reservationKeysFor(changed, prefix);
    const checkedKeys =
      reserveMs === undefined ? reservationKeysToRespect : reservationKeysFor([...changed, ...read], prefix);
    this.#checkedKeys = checkedKeys;
    const elseOperations = checkedKeys.map((key) => operation.get(key));
    if (reserveMs !== undefined) {
      const value = `${Math.ceil(Math.min(RESERVED_MS_MAX, reserveMs))}`;
      const conditions = checkedKeys.map((key) => this.#noNewReservationCondition(key));
      const then = checkedKeys.map((key) => operation.put(key, value, { lease }));
      elseOperations.push(operation.txn({ conditions, then, otherwise: [] }));
    }
    return {
      conditions: [
        ...plan.conditions,
        ...reservationKeysToRespect.map((key) => withAbsoluteKey(this.#noNewReservationCondition(key))),
      ],
      then: [...plan.then, ...this.#keysToDelete.map((key) => withAbsoluteKey(operation.delete(key)))],
      otherwise: elseOperations.map(withAbsoluteKey),
    };
  }

  /**
   * Processes the response of a commit whose conditions failed.
   *
   * @returns How many milliseconds this call must wait for other calls' reservations.
   */
  onConflict({ results, revision }: TransactionResult): number {
    const reservations = results.flatMap((result) => (result.kind === "range" ? result.keyValues : []));
    const newReservations = reservations.filter(
      ({ modRevision }) => modRevision > this.#handledReservationsRevision,
    );
    this.isHeld = results.some((result) => result.kind === "txn" && result.succeeded);
    this.#handledReservationsRevision = revision;
    this.#keysToDelete = this.isHeld || reservations.length > 0 ? this.#checkedKeys : [];
    return Math.min(
      RESERVED_MS_MAX,
      Math.max(0, maxOf(newReservations.map(({ text }) => Number(text) || 0))),
    );
  }

  #noNewReservationCondition(key: string): Condition {
    return compare.modRevision(key, "<", this.#handledReservationsRevision + 1);
  }
}

/**
 * Returns the keys that hold the reservations of the given keys. A reservation is named by the hash of its
 * key, to hide the key's name: a user may be able to read the reservation but not the key.
 */
function reservationKeysFor(keys: readonly string[], prefix: string): string[] {
  return [...new Set(keys)].slice(0, RESERVED_KEYS_MAX).map((key) => {
    return `${prefix}reserved/${createHash("sha256").update(key, "latin1").digest("hex").slice(0, 16)}`;
  });
}
