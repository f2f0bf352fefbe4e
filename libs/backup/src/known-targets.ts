/**
 * Detects that a backup target has lost its backups, for example because its network share is not mounted.
 * Such a target looks like a new, empty target. So the members remember the ids of two full backups of each
 * target.
 */
import * as z from "zod";
import { isBackupId, parseBackupId } from "./manifest";

const BOUNDED_STRING = z.string().max(4096);

export const KNOWN_TARGET_SCHEMA = z.object({
  /** The address of the backup target. */
  target: BOUNDED_STRING,
  /** The name of the backup agent that has seen the target. Missing if a command-line tool saw it. */
  agent: BOUNDED_STRING.optional(),
  /**
   * The host name of the process that has seen the target. Missing if the member knows the target only from
   * an agent's status report.
   */
  host: BOUNDED_STRING.optional(),
  /**
   * The ids of the target's oldest and newest full backup. Empty if the target is known to have had backups,
   * but their ids are unknown.
   */
  fulls: z.array(BOUNDED_STRING.refine(isBackupId)).max(2).readonly(),
});
export type KnownTarget = Readonly<z.infer<typeof KNOWN_TARGET_SCHEMA>>;

/** A backup target, together with the process that accesses it. */
export type TargetAccess = Omit<KnownTarget, "fulls">;

/**
 * The name of a backup agent that was started without `--name`. Many agents may have this name, so it doesn't
 * identify a machine.
 */
export const DEFAULT_AGENT_NAME = "backup-agent";

/**
 * Whether an address means the same store on every machine. That is not certain for a path, which may be a
 * network share or a local directory of each machine.
 */
export function isRemoteTarget(address: string): boolean {
  return address.startsWith("s3://");
}

/**
 * Whether two processes access the same backup target. If so, the current process must find the backups that
 * the recorded process saw. A local path is the same target only on the same machine. The machine is
 * identified by the agent's name if both agents were given one, because a host name changes with each new
 * container.
 */
export function isSameTarget(recordedAccess: TargetAccess, currentAccess: TargetAccess): boolean {
  if (recordedAccess.target !== currentAccess.target) return false;
  if (isRemoteTarget(currentAccess.target)) return true;
  const haveExplicitAgentNames = [recordedAccess, currentAccess].every(
    ({ agent }) => agent !== undefined && agent !== DEFAULT_AGENT_NAME,
  );
  return haveExplicitAgentNames || recordedAccess.host === undefined
    ? recordedAccess.agent === currentAccess.agent
    : recordedAccess.host === currentAccess.host;
}

/**
 * Returns the ids of the oldest and the newest full backup, which members remember to detect a target that
 * has lost its backups.
 */
export function fullBackupIdsToRemember(ids: readonly string[]): string[] {
  const fullIds = ids.filter(isFullBackupId).sort();
  return fullIds.filter((_, index) => index === 0 || index === fullIds.length - 1);
}

/**
 * Whether a backup target has lost its backups. Retention removes a full backup only after a later full
 * backup was made. So a target is intact if it has one of the remembered full backups, or a later full
 * backup. Older backups don't count, because they may lie on the local disk below the mount point of an
 * unmounted share.
 */
export function hasLostBackups(
  rememberedFullBackupIds: readonly string[],
  listedBackupIds: readonly string[],
): boolean {
  const newestRemembered = parseBackupId(rememberedFullBackupIds.at(-1) ?? "") ?? {
    time: -Infinity,
    revision: 0,
  };
  return !listedBackupIds.filter(isFullBackupId).some((id) => {
    const { time, revision } = parseBackupId(id)!;
    return (
      rememberedFullBackupIds.includes(id) ||
      time >= newestRemembered.time ||
      revision > newestRemembered.revision
    );
  });
}

function isFullBackupId(id: string): boolean {
  return id.includes("-full-");
}
