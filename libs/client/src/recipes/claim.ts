import { decodeUtf8 } from "@quorate/base";
import { QuorateError } from "../errors";
import { bindGuardToNamespace } from "../kv/guard";
import type { Condition } from "../kv/transaction";
import type { ClaimLease } from "./claim-source";
import { isQueued } from "./contender-queue";
import type { RecipeClient, RecipeDependencies } from "./recipe-dependencies";
import { RetryingStore } from "./retrying-store";
import { JsonError, toJsonValue } from "../json";

/**
 * The error that reports the loss of a lock, leadership or job, possibly while it was still being acquired.
 * It is the abort reason of the `lost` signal.
 */
export class ClaimLostError extends JsonError {
  override readonly name = "ClaimLostError";
  readonly code = "claim-lost";

  constructor(
    readonly key: Uint8Array,
    reason: string,
    options?: ErrorOptions,
  ) {
    super(`Lost ${decodeUtf8(key)}: ${reason}`, options);
  }
}

/** The data of an acquired claim (a lock or a leadership). */
export interface ClaimFields {
  /** The holder's key in the queue of contenders. */
  readonly key: Uint8Array;
  readonly createRevision: number;
  /** A revision at which this contender was first in the queue, and so held the lock or leadership. */
  readonly revision: number;
  /** The lease of the contender's key. It is revoked when the lock or leadership is released. */
  readonly lease: ClaimLease;
}

/**
 * A held lock or leadership: a key with a lease, until it is released or lost.
 *
 * A claim alone doesn't guarantee mutual exclusion: a holder that was frozen or partitioned may continue
 * after the next holder has begun. Use `guard` in each write, or pass `fencingToken` to other systems, so
 * that they reject the old holder.
 */
export class Claim implements AsyncDisposable {
  readonly key: Uint8Array;
  /** The create revision of the key. Every later holder has a higher token. */
  readonly fencingToken: number;
  /**
   * A revision at which the caller held the lock or leadership. Earlier holders made no change after this
   * revision.
   */
  readonly revision: number;
  protected readonly lease: ClaimLease;
  protected readonly client: RecipeClient;
  readonly #keySpace: RecipeDependencies["keySpace"];
  readonly #lostController = new AbortController();
  /** Aborted when the claim is released or lost. */
  readonly #endController = new AbortController();
  #releasePromise: Promise<void> | undefined;

  constructor(fields: ClaimFields, dependencies: RecipeDependencies) {
    this.key = fields.key;
    this.fencingToken = fields.createRevision;
    this.revision = fields.revision;
    this.lease = fields.lease;
    this.client = dependencies.client;
    this.#keySpace = dependencies.keySpace;
    const onLeaseLost = (): void => void this.lose("its lease is lost", this.lease.lost.reason);
    this.lease.lost.addEventListener("abort", onLeaseLost, {
      once: true,
      signal: this.#endController.signal,
    });
    this.#untilDeleted(new RetryingStore(this.#endController.signal, dependencies)).then(
      () => this.lose("its key was deleted"),
      (cause: unknown) => this.lose("its key cannot be watched any more", cause),
    );
    if (this.lease.lost.aborted) onLeaseLost();
  }

  /** Returns the form of this lock or leadership that `JSON.stringify` writes. */
  toJSON(): unknown {
    const { key, fencingToken, revision, leaseId } = this;
    return toJsonValue({ key, fencingToken, revision, leaseId });
  }

  /** The key read as UTF-8. */
  get keyText(): string {
    return decodeUtf8(this.key);
  }

  get leaseId(): bigint {
    return this.lease.id;
  }

  /**
   * A signal that is aborted with a {@link ClaimLostError} when the lock or leadership is lost. A release
   * doesn't abort the signal.
   */
  get lost(): AbortSignal {
    return this.#lostController.signal;
  }

  /**
   * True while the lock or leadership is held. The clock is checked too, because a process that was frozen
   * gets the `lost` signal late.
   */
  get isHeld(): boolean {
    return !this.#endController.signal.aborted && this.lease.remainingMs > 0;
  }

  /**
   * The milliseconds for which the lease certainly lasts without another renewal. 0 after the lock or
   * leadership was lost or released.
   */
  get remainingMs(): number {
    return this.#endController.signal.aborted ? 0 : this.lease.remainingMs;
  }

  /**
   * A condition that is true as long as the claim is held: `client.put(key, value, { guard: lock.guard })`.
   */
  get guard(): Condition {
    return bindGuardToNamespace(
      this.#keySpace,
      isQueued({ key: this.key, createRevision: this.fencingToken }),
    );
  }

  /**
   * Releases the claim. Idempotent, and does nothing if it was lost.
   *
   * @throws {QuorateError} The cluster didn't answer in time. The claim then ends with its TTL at the latest.
   */
  protected release(): Promise<void> {
    this.#endController.abort();
    this.#releasePromise ??= this.lease.revoke().catch((error: unknown) => {
      if (!(this.#lostController.signal.aborted && error instanceof QuorateError)) throw error;
    });
    return this.#releasePromise;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.release();
  }

  /**
   * Marks the lock or leadership as lost.
   *
   * @returns The error that describes the loss, even if the claim had already ended.
   */
  protected lose(reason: string, cause?: unknown): ClaimLostError {
    const error = new ClaimLostError(this.key, reason, cause === undefined ? {} : { cause });
    if (!this.#endController.signal.aborted) {
      this.#endController.abort();
      this.#lostController.abort(error);
    }
    return error;
  }

  async #untilDeleted(store: RetryingStore): Promise<void> {
    let { revision } = this;
    while (!(await store.untilDeleted([this.key], revision + 1))) {
      // The history was compacted, so only a read can tell whether the key still exists.
      const readResult = await store.read({ conditions: [this.guard], then: [], otherwise: [] });
      if (!readResult.succeeded) return;
      ({ revision } = readResult);
    }
  }
}
