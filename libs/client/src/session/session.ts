import { setMaxListeners } from "node:events";
import type { Bytes } from "../values/bytes";
import type { Lease } from "../kv/lease";
import { Election } from "../recipes/election";
import { Mutex } from "../recipes/mutex";
import type { RecipeDependencies } from "../recipes/recipe-dependencies";
import { SessionClaims, type SessionDependencies } from "./session-claims";
import { rejectOptions } from "../calls/options";

const rejectAnyOptions = rejectOptions("a lock or an election of a session", {
  ttlSeconds: "Give it to session.",
});

/**
 * One lease for any number of locks and leaderships. Made by `QuorateClient.session`.
 *
 * Without a session, each lock has its own lease, and each lease needs its own renewals. With a session, all
 * locks and leaderships are lost together when the lease is lost. Each of them then aborts its own `lost`
 * signal.
 */
export class Session implements AsyncDisposable {
  readonly #lease: Lease;
  readonly #dependencies: RecipeDependencies;
  /** Aborted when the session was lost or closed. */
  readonly #endController = new AbortController();

  constructor(lease: Lease, dependencies: SessionDependencies) {
    this.#lease = lease;
    const claims = new SessionClaims(lease, this.#endController.signal, dependencies);
    const { client, clock, keySpace, failure } = dependencies;
    this.#dependencies = { client, clock, keySpace, failure, claims };
    setMaxListeners(0, this.#endController.signal); // each lock adds a listener
    const onLeaseLost = (): void => this.#endController.abort(lease.lost.reason);
    lease.lost.addEventListener("abort", onLeaseLost, { once: true });
    if (lease.lost.aborted) onLeaseLost();
  }

  /** The id of the lease. Keys that are put with it are deleted when the session ends. */
  get leaseId(): bigint {
    return this.#lease.id;
  }

  /**
   * A signal that is aborted with a {@link LeaseLostError} when the session is lost. Closing the session
   * doesn't abort the signal.
   */
  get lost(): AbortSignal {
    return this.#lease.lost;
  }

  /** Returns the form of this session that `JSON.stringify` writes. */
  toJSON(): unknown {
    return this.#lease.toJSON();
  }

  /** Returns a lock, as `QuorateClient.mutex` does. */
  mutex(name: Bytes): Mutex;
  mutex(name: Bytes, options?: unknown): Mutex {
    rejectAnyOptions(options);
    return new Mutex(name, {}, this.#dependencies);
  }

  /** Returns an election, as `QuorateClient.election` does. */
  election(name: Bytes): Election;
  election(name: Bytes, options?: unknown): Election {
    rejectAnyOptions(options);
    return new Election(name, {}, this.#dependencies);
  }

  /**
   * Releases all locks and leaderships and deletes the keys of the session, at one revision. Locks and
   * leaderships that are still held abort their `lost` signal, because their holders may not know that the
   * session was closed. Idempotent.
   */
  close(): Promise<void> {
    this.#endController.abort(new Error("the session was closed"));
    return this.#lease.revoke();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
