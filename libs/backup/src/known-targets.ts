/**
 * Tells whether a target has lost its backups, as when its share is not mounted. Such a target looks like a
 * new one, so the members remember two full backups of each target.
 */
import * as z from "zod";
import { isBackupId, parseBackupId } from "./manifest";

const TEXT = z.string().max(4096);

export const KNOWN_TARGET = z.object({
  /** Its address. */
  target: TEXT,
  /** The name of the agent that has seen it. Missing for a command. */
  agent: TEXT.optional(),
  /** The host name of that process. Missing if the member knows the target only from an agent's status. */
  host: TEXT.optional(),
  /** The ids of its oldest and its newest full backup. Empty if it is only known to have had some. */
  fulls: z.array(TEXT.refine(isBackupId)).max(2).readonly(),
});
export type KnownTarget = Readonly<z.infer<typeof KNOWN_TARGET>>;

/** A backup target, together with the process that accesses it. */
export type TargetAccess = Omit<KnownTarget, "fulls">;

/** The name of every agent without `--name`. It therefore doesn't identify a machine. */
export const DEFAULT_AGENT_NAME = "backup-agent";

/**
 * Whether an address is the same store on every machine. A path may be a share, or a directory that each
 * machine has for itself.
 */
export function isRemoteTarget(address: string): boolean {
  return address.startsWith("s3://");
}

/**
 * Whether `user` must find the backups that were seen in `known`. An explicit agent name takes precedence
 * over the host name, which changes with each new container.
 */
export function isSameTarget(known: TargetAccess, user: TargetAccess): boolean {
  if (known.target !== user.target) return false;
  if (isRemoteTarget(user.target)) return true;
  const areNamed = [known, user].every(({ agent }) => agent !== undefined && agent !== DEFAULT_AGENT_NAME);
  return areNamed || known.host === undefined ? known.agent === user.agent : known.host === user.host;
}

/** Returns what is to be remembered of a target with these backups. */
export function fullsToRemember(ids: readonly string[]): string[] {
  const fullIds = ids.filter(isFull).sort();
  return fullIds.filter((_, index) => index === 0 || index === fullIds.length - 1);
}

/**
 * Whether a target has lost its backups. Retention removes a full backup only after a later one was made. So
 * a target is intact if it has one of the known full backups, or a later one. Older ones don't count: they
 * may lie on the disk below a mount point.
 */
export function hasLostBackups(knownFulls: readonly string[], ids: readonly string[]): boolean {
  const newest = parseBackupId(knownFulls.at(-1) ?? "") ?? { time: -Infinity, revision: 0 };
  return !ids.filter(isFull).some((id) => {
    const { time, revision } = parseBackupId(id)!;
    return knownFulls.includes(id) || time >= newest.time || revision > newest.revision;
  });
}

function isFull(id: string): boolean {
  return id.includes("-full-");
}
