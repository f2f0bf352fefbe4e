import type { Bytes } from "../values/bytes";
import type { Lease } from "../kv/lease";
import type { ContenderStore } from "./contender-queue";

/** What a claim needs of its lease: one of its own, or its part of a session's. `revoke` ends the claim and deletes its key. */
export type ClaimLease = Pick<Lease, "id" | "lost" | "remainingMs" | "revoke">;

/** A claim that is about to begin. */
export interface ClaimStart {
  readonly lease: ClaimLease;
  /** Follows the lease in the name of the key. */
  readonly keySuffix: string;
  /** Returns the store for the contender's calls, which end with the signal. */
  store(signal: AbortSignal): ContenderStore;
}

export interface ClaimOptions {
  readonly name: Bytes;
  readonly ttlSeconds: number;
  readonly signal: AbortSignal | undefined;
}

/** Gives leases to claims. */
export interface ClaimSource {
  start(options: ClaimOptions): Promise<ClaimStart>;
}
