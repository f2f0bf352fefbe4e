/**
 * The last backups that agents and members have recorded. With them, the restore planner can detect a target
 * that has lost its newest backups.
 */
import type { RememberedBackup } from "./restore-doubts";

/** A member's record of the last backup in one target. */
interface RecordedBackup {
  /** The address of the target. */
  readonly target?: string | undefined;
  /** The name of the backup agent that made the backup. */
  readonly agent?: string | undefined;
  readonly cluster?: string | undefined;
  readonly revision?: number | undefined;
  /** The id of the backup history that the backup belongs to. */
  readonly history?: string | undefined;
}

/** The part of a backup agent's status that describes its target. */
interface AgentTargetStatus {
  readonly targetAddress?: string | undefined;
  /** The agent that currently makes the backups. */
  readonly active: { readonly name: string };
  /** `own` is the id of the backup history of the running cluster. */
  readonly histories?: { readonly own?: string | undefined } | undefined;
  /** The last backup that the agent has made. */
  readonly last?: { readonly revision: number; readonly createdAt: number } | undefined;
}

/**
 * Returns the last backups that are known to have been written to the target at `address`, according to the
 * agent's status and a member's records.
 *
 * @param recordedBackups The backups that a member has recorded.
 */
export function rememberedBackupsAt(
  address: string,
  recordedBackups: readonly RecordedBackup[],
  status: AgentTargetStatus | undefined,
  cluster?: string,
): RememberedBackup[] {
  const lastBackup = status?.targetAddress === address ? status.last : undefined;
  const backupReportedByAgent = lastBackup && {
    agent: status!.active.name,
    cluster,
    history: status!.histories?.own,
    revision: lastBackup.revision,
    createdAt: lastBackup.createdAt,
  };
  const backupsRecordedByMember = recordedBackups.filter(({ target }) => target === address);
  return [
    ...(backupReportedByAgent ? [backupReportedByAgent] : []),
    ...backupsRecordedByMember.flatMap(toRememberedBackups),
  ];
}

/**
 * Converts a member's record of its last backup into up to two remembered backups. One has the recorded
 * history id. The other has no history id, so it applies to whichever history a command reads. That second
 * form is needed because the target may lack the recorded history altogether.
 */
export function toRememberedBackups({
  agent,
  cluster,
  revision,
  history,
}: RecordedBackup): RememberedBackup[] {
  if (agent === undefined || revision === undefined) return [];
  const backup = { agent, cluster, revision };
  return history === undefined ? [backup] : [backup, { ...backup, history }];
}
