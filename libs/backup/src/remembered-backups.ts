/**
 * The last backups that agents and members have recorded. With them, the restore planner can detect a target
 * that has lost its newest backups.
 */
import type { RememberedBackup } from "./restore-doubts";

/** A member's record of the last backup in one target. */
interface RecordedBackup {
  /** The address of the target. */
  readonly target?: string | undefined;
  readonly agent?: string | undefined;
  readonly cluster?: string | undefined;
  readonly revision?: number | undefined;
  readonly history?: string | undefined;
}

/** The part of a backup agent's status that describes its target. */
interface AgentTargetStatus {
  readonly targetAddress?: string | undefined;
  readonly active: { readonly name: string };
  readonly histories?: { readonly own?: string | undefined } | undefined;
  readonly last?: { readonly revision: number; readonly createdAt: number } | undefined;
}

/**
 * Returns the last backups at an address, according to the agent's status and a member's records.
 *
 * @param recorded The backups that a member has recorded.
 */
export function rememberedBackupsAt(
  address: string,
  recorded: readonly RecordedBackup[],
  status: AgentTargetStatus | undefined,
  cluster?: string,
): RememberedBackup[] {
  const last = status?.targetAddress === address ? status.last : undefined;
  const fromAgent = last && {
    agent: status!.active.name,
    cluster,
    history: status!.histories?.own,
    revision: last.revision,
    createdAt: last.createdAt,
  };
  const fromMember = recorded.filter(({ target }) => target === address);
  return [...(fromAgent ? [fromAgent] : []), ...fromMember.flatMap(toRememberedBackups)];
}

/**
 * Converts a member's record of its last backup. The first result has no history, and so applies to whichever
 * history a command reads, because the target may lack the recorded history altogether.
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
