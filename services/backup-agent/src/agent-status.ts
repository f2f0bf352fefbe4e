import type { BackupKind, BackupRecord, S3Files } from "@quorate/backup";
import type { BackupFacts } from "@quorate/inspection";

/** A backup as messages and the command line show it. */
export interface BackupSummary {
  readonly id: string;
  readonly kind: BackupKind;
  readonly parent: string | undefined;
  readonly revision: number;
  readonly createdAt: number;
  readonly bytes: number;
  readonly keys: number;
  readonly encrypted: boolean;
}

export const UNCONFIRMED_REASONS = ["no-member", "no-leader", "chain", "target"] as const;

/** Why the cluster doesn't count as backed up. */
export interface UnconfirmedReason {
  readonly reason: (typeof UNCONFIRMED_REASONS)[number];
  readonly text: string;
}

interface Agent {
  readonly id: string;
  readonly name: string;
  readonly startedAt: number;
}

/** The response to `quorate.<cluster>.backup.status`. Times are milliseconds since 1970. */
export interface AgentStatus extends Pick<
  BackupFacts,
  "unconfirmed" | "loss" | "lastVerification" | "histories" | "unusable"
> {
  readonly active: Agent;
  readonly standby: readonly Agent[];
  /** The store of the backups, without credentials. */
  readonly target: string;
  /** The same store as a value for `--from`. */
  readonly targetAddress: string;
  /** The files with which this agent opens the store, on its machine. */
  readonly encryptionKeyFile?: string | undefined;
  readonly s3Files?: S3Files | undefined;
  /** Its `--bytes-per-second`, if that was given. */
  readonly bytesPerSecondMax?: number | undefined;
  readonly running: string | undefined;
  readonly late: boolean;
  readonly continuous: boolean;
  /**
   * The age of the oldest write that no restorable backup has, in milliseconds; 0: there is none. Missing
   * until a member has answered.
   */
  readonly lagMs?: number | undefined;
  readonly lastSuccessAt: number | undefined;
  readonly lastFailure: { readonly at: number; readonly reason: string } | undefined;
  readonly last: BackupSummary | undefined;
  readonly next: Readonly<Record<BackupKind | "verify", number | undefined>>;
}

/**
 * The messages that answer `quorate.<cluster>.backup.now`: any number of `progress`, then one of the others.
 */
export type BackupNotice =
  /** `share` is the part of this phase that is done, from 0 to 1, if that is known. */
  | {
      readonly kind: "progress";
      readonly phase: "wait" | "write" | "verify";
      readonly bytes: number;
      readonly share?: number;
    }
  /**
   * `hasLeader` is false if no quorum has confirmed the state, so the backups may lack acknowledged writes.
   */
  | { readonly kind: "made"; readonly backup: BackupSummary; readonly hasLeader?: false }
  | { readonly kind: "nothing-new"; readonly since: BackupSummary; readonly hasLeader?: false }
  | { readonly kind: "failed"; readonly reason: string };

export function summarizeBackup(backup: BackupRecord): BackupSummary {
  const { id, kind, parent, revision, createdAt, data, keys, encryption } = backup;
  return {
    id,
    kind,
    revision,
    createdAt,
    keys,
    parent: parent?.id,
    bytes: data.bytes,
    encrypted: encryption !== undefined,
  };
}
