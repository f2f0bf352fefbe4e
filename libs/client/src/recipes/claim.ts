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
 * A lock, leadership or job was lost, or lost before it was acquired. The `lost` signal has it as its reason.
 */
export class ClaimLostError extends JsonError {
  override readonly name = "ClaimLostError";
  readonly code = "claim-lost";

  constructor(
    readonly key: Uint8Array,
    why: string,
    options?: ErrorOptions,
  ) {
    super(`Lost ${decodeUtf8(key)}: ${why}`, options);
  }
}

export interface ClaimFields {
  readonly key: Uint8Array;
  readonly createRevision: number;
  /** A revision at which this contender was first in the queue, and so held the claim. */
  readonly revision: number;
  /** Revoked with the claim. */
  readonly lease: ClaimLease;
}

/**
 * A held lock or leadership: a key with a lease of its own, until it is released or lost.
 *
 * A claim alone doesn't exclude two holders: one that was frozen or cut off may continue while the next one
 * has begun. Use `guard` in each write, or pass `fencingToken` to other systems, so that they refuse the old
 * holder.
 */
export class Claim implements AsyncDisposable {
  readonly key: Uint8Array;
  /** The create revision of the key. Every later holder has a higher one. */
  readonly fencingToken: number;
  /** A revision at which the caller held the claim. Earlier holders made no change after it. */
  readonly revision: number;
  protected readonly lease: ClaimLease;
  protected readonly client: RecipeClient;
  readonly #keySpace: RecipeDependencies["keySpace"];
  readonly #lost = new AbortController();
  /** Aborted when the claim is released or lost. */
  readonly #ended = new AbortController();
  #released: Promise<void> | undefined;

  constructor(fields: ClaimFields, dependencies: RecipeDependencies) {
    this.key = fields.key;
    this.fencingToken = fields.createRevision;
    this.revision = fields.revision;
    this.lease = fields.lease;
    this.client = dependencies.client;
    this.#keySpace = dependencies.keySpace;
    const leaseLost = (): void => void this.lose("its lease is lost", this.lease.lost.reason);
    this.lease.lost.addEventListener("abort", leaseLost, { once: true, signal: this.#ended.signal });
    this.#untilDeleted(new RetryingStore(this.#ended.signal, dependencies)).then(
      () => this.lose("its key was deleted"),
      (cause: unknown) => this.lose("its key cannot be watched any more", cause),
    );
    if (this.lease.lost.aborted) leaseLost();
  }

  /** For `JSON.stringify`. */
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

  /** Aborted with a {@link ClaimLostError} when the claim is lost. Releasing it doesn't abort the signal. */
  get lost(): AbortSignal {
    return this.#lost.signal;
  }

  /**
   * True while the claim is held. It also compares the clock, since a process that was frozen gets the `lost`
   * signal late.
   */
  get isHeld(): boolean {
    return !this.#ended.signal.aborted && this.lease.remainingMs > 0;
  }

  /**
   * The milliseconds for which its lease certainly lasts without another renewal. 0 after it was lost or
   * released.
   */
  get remainingMs(): number {
    return this.#ended.signal.aborted ? 0 : this.lease.remainingMs;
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
    this.#ended.abort();
    this.#released ??= this.lease.revoke().catch((error: unknown) => {
      if (!(this.#lost.signal.aborted && error instanceof QuorateError)) throw error;
    });
    return this.#released;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.release();
  }

  /**
   * Marks the claim as lost.
   *
   * @returns The reason, also if the claim was over before.
   */
  protected lose(why: string, cause?: unknown): ClaimLostError {
    const error = new ClaimLostError(this.key, why, cause === undefined ? {} : { cause });
    if (!this.#ended.signal.aborted) {
      this.#ended.abort();
      this.#lost.abort(error);
    }
    return error;
  }

  async #untilDeleted(store: RetryingStore): Promise<void> {
    let { revision } = this;
    while (!(await store.untilDeleted([this.key], revision + 1))) {
      // The history was compacted, so only a read can tell whether the key still exists.
      const read = await store.read({ conditions: [this.guard], then: [], otherwise: [] });
      if (!read.succeeded) return;
      ({ revision } = read);
    }
  }
}
