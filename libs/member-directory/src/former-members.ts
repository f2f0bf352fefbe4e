import { join } from "node:path";
import { TAKEOVER_SUBDIRECTORY } from "./member-directory";
import { namesWithPrefix, nextNumberedName } from "./node/numbered-directories";

/**
 * The prefix of the directories `former-N` in a member's directory. A member's intact data are moved there
 * when a recovered or restored cluster replaces the member's cluster.
 */
export const FORMER_PREFIX = "former-";

/** Returns the next unused directory name `former-N`, with a higher N than all existing such directories. */
export function nextFormerName(directory: string): string {
  return nextNumberedName(directory, FORMER_PREFIX);
}

/**
 * Returns the paths at which the moved-aside data of this member's former clusters may be. The paths are not
 * checked, so some may not exist.
 */
export function formerNodeDirectories(directory: string): string[] {
  return namesWithPrefix(directory, FORMER_PREFIX).flatMap((name) => [
    join(directory, name, "member"),
    join(directory, name, TAKEOVER_SUBDIRECTORY, "member"),
  ]);
}

/**
 * Returns the directories to which `quorate-kubeadm` may have moved data, for a restore or a rollback to
 * etcd.
 */
export function replacedNodeDirectories(directory: string): string[] {
  return [
    ...namesWithPrefix(directory, "member.old-").map((name) => join(directory, name)),
    ...namesWithPrefix(directory, `${TAKEOVER_SUBDIRECTORY}.old-`).map((name) =>
      join(directory, name, "member"),
    ),
  ];
}
