import { createHash } from "node:crypto";
import { maxOf } from "@quorate/base";
import { compare, operation, type Condition, type TransactionPlan } from "../kv/transaction";
import type { TransactionResult } from "../values/results";
import type { Marker } from "./markers";
import { outside } from "./transaction-scope";

/** The most keys of a call that it reserves, or whose reservations it respects. */
const KEYS_MAX = 4;
/** The longest time for which a call makes others wait. */
const RESERVED_MS_MAX = 5000;

export interface ReservationKeys {
  /** What the attempt has read and changes. */
  readonly changed: readonly string[];
  /** All that it has read. */
  readonly read: readonly string[];
}

/**
 * Lets a call that keeps losing ask the calls of all clients of its user to wait for one attempt. Without it, a slow function would never
 * win against fast ones.
 *
 * The reservation is a key that holds a number of milliseconds. A commit that finds a new one fails, and its call waits that
 * long. After that the call ignores it, so a client that dies with a reservation stops nobody.
 */
export class Reservation {
  /** Whether this call has reserved its keys for the next attempt. */
  isHeld = false;
  /** The call has made or waited out all reservations up to this revision. */
  #knownRevision = 0;
  /** The reservations that the last commit has asked about. */
  #asked: readonly string[] = [];
  /** The reservations that the next commit deletes if it succeeds. */
  #spent: readonly string[] = [];

  /**
   * Adds the steps for reservations to a commit.
   *
   * @param reserveMs Reserves the keys for so long if the commit fails and nobody else has reserved them.
   */
  around(
    plan: TransactionPlan,
    { changed, read }: ReservationKeys,
    { prefix, lease }: Marker,
    reserveMs: number | undefined,
  ): TransactionPlan {
    const respected = reservationsOf(changed, prefix);
    const asked = reserveMs === undefined ? respected : reservationsOf([...changed, ...read], prefix);
    this.#asked = asked;
    const otherwise = asked.map((key) => operation.get(key));
    if (reserveMs !== undefined) {
      const value = `${Math.ceil(Math.min(RESERVED_MS_MAX, reserveMs))}`;
      const conditions = asked.map((key) => this.#isFree(key));
      const then = asked.map((key) => operation.put(key, value, { lease }));
      otherwise.push(operation.txn({ conditions, then, otherwise: [] }));
    }
    return {
      conditions: [...plan.conditions, ...respected.map((key) => outside(this.#isFree(key)))],
      then: [...plan.then, ...this.#spent.map((key) => outside(operation.delete(key)))],
      otherwise: otherwise.map(outside),
    };
  }

  /** Takes the response of a commit that has failed. @returns The milliseconds that other calls have asked for. */
  failed({ results, revision }: TransactionResult): number {
    const found = results.flatMap((result) => (result.kind === "range" ? result.keyValues : []));
    const fresh = found.filter(({ modRevision }) => modRevision > this.#knownRevision);
    this.isHeld = results.some((result) => result.kind === "txn" && result.succeeded);
    this.#knownRevision = revision;
    this.#spent = this.isHeld || found.length > 0 ? this.#asked : [];
    return Math.min(RESERVED_MS_MAX, Math.max(0, maxOf(fresh.map(({ text }) => Number(text) || 0))));
  }

  #isFree(key: string): Condition {
    return compare.modRevision(key, "<", this.#knownRevision + 1);
  }
}

/** Names a reservation by a hash, since users who may not read a key may read its reservation. */
function reservationsOf(keys: readonly string[], prefix: string): string[] {
  return [...new Set(keys)].slice(0, KEYS_MAX).map((key) => {
    return `${prefix}reserved/${createHash("sha256").update(key, "latin1").digest("hex").slice(0, 16)}`;
  });
}
