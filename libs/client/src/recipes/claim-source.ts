import type { Bytes } from "../values/bytes";
import type { Lease } from "../kv/lease";
import type { ContenderStore } from "./contender-queue";

/**
 * The lease of a claim (a lock or a leadership). This is either the claim's own lease, or a handle on a
 * session's lease. `revoke` ends the claim and deletes its key.
 */
export type ClaimLease = Pick<Lease, "id" | "lost" | "remainingMs" | "revoke">;

/** The lease, key suffix and store with which a contender starts to wait for a lock or a leadership. */
export interface ClaimStart {
  readonly lease: ClaimLease;
  /** The text that follows the lease id in the contender's key. */
  readonly keySuffix: string;
  /** Returns the store for the contender's calls. The signal cancels these calls. */
  store(signal: AbortSignal): ContenderStore;
}

export interface ClaimOptions {
  /** The name of the lock or election. */
  readonly name: Bytes;
  readonly ttlSeconds: number;
  readonly signal: AbortSignal | undefined;
}

/** Provides the lease for each claim (a lock or a leadership). */
export interface ClaimSource {
  start(options: ClaimOptions): Promise<ClaimStart>;
}
