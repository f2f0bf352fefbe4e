import type { Brand } from "@quorate/base";

/** A signed 64-bit id; 0 means "no lease". */
export type LeaseId = Brand<bigint, "LeaseId">;

export const NO_LEASE = 0n as LeaseId;

/** The replicated data of a lease. Deadlines are not part of it, because only the leader knows them. */
export interface LeaseRecord {
  readonly id: LeaseId;
  /** The granted TTL. */
  readonly ttlSeconds: number;
  /**
   * Index of the log entry that granted the lease. It distinguishes the lease from an earlier one with the
   * same id.
   */
  readonly sequence: number;
  /** Seconds left at the last checkpoint. 0 means no checkpoint: the full TTL applies. */
  readonly remainingSeconds: number;
}

/**
 * The remaining time of a lease, stored by a leader so that the next leader doesn't start it with its full
 * TTL.
 */
export interface LeaseCheckpoint {
  readonly id: LeaseId;
  /** The index of the log entry that granted the lease. It distinguishes leases that have had the same id. */
  readonly sequence: number;
  /** The seconds that the lease has left. 0 clears the checkpoint. */
  readonly remainingSeconds: number;
}
