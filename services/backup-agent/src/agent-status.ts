import type { BackupKind, BackupRecord, S3Files } from "@quorate/backup";
import type { BackupFacts } from "@quorate/inspection";

/** A backup as messages and the command line show it. */
export interface BackupSummary {
  readonly id: string;
  readonly kind: BackupKind;
  /** The id of the backup on which this incremental backup builds. */
  readonly parent: string | undefined;
  readonly revision: number;
  readonly createdAt: number;
  readonly bytes: number;
  readonly keys: number;
  readonly encrypted: boolean;
}

/**
 * The possible reasons why the cluster doesn't count as backed up: no member responds, no leader is seen, the
 * backup chain is incomplete, or the target is failing.
 */
export const UNCONFIRMED_REASONS = ["no-member", "no-leader", "chain", "target"] as const;

/** Why the cluster doesn't count as backed up. */
export interface UnconfirmedReason {
  readonly reason: (typeof UNCONFIRMED_REASONS)[number];
  readonly text: string;
}

interface AgentIdentity {
  readonly id: string;
  readonly name: string;
  readonly startedAt: number;
}

/** The response to `quorate.<cluster>.backup.status`. Times are milliseconds since 1970. */
export interface AgentStatus extends Pick<
  BackupFacts,
  "unconfirmed" | "loss" | "lastVerification" | "histories" | "unusable"
> {
  readonly active: AgentIdentity;
  readonly standby: readonly AgentIdentity[];
  /** The store of the backups, without credentials. */
  readonly target: string;
  /** The address of the backup store, in the form that the `--from` flag accepts. */
  readonly targetAddress: string;
  /** The path of the encryption key file on this agent's machine. */
  readonly encryptionKeyFile?: string | undefined;
  /**
   * The paths, on this agent's machine, of the S3 configuration files with which the agent opens the backup
   * store.
   */
  readonly s3Files?: S3Files | undefined;
  /** The agent's `--bytes-per-second`, if that flag was given. */
  readonly bytesPerSecondMax?: number | undefined;
  /** The kind of the run in progress, if any. */
  readonly running: string | undefined;
  readonly late: boolean;
  readonly continuous: boolean;
  /**
   * The age of the oldest write that is not in a restorable backup, in milliseconds, or 0 if every write is
   * backed up. Missing until a member has responded.
   */
  readonly lagMs?: number | undefined;
  readonly lastSuccessAt: number | undefined;
  readonly lastFailure: { readonly at: number; readonly reason: string } | undefined;
  readonly last: BackupSummary | undefined;
  /** When each kind of run is due next. */
  readonly next: Readonly<Record<BackupKind | "verify", number | undefined>>;
}

/**
 * The replies to `quorate.<cluster>.backup.now`: any number of `progress` messages, and then one final
 * message of another kind.
 */
export type BackupNotice =
  /** A progress report. `share` is the completed fraction of the current phase, from 0 to 1, if known. */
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
