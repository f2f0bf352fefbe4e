import { join } from "node:path";
import { TAKEOVER_SUBDIRECTORY } from "./member-directory";
import { namesWithPrefix, nextNumberedName } from "./node/numbered-directories";

/**
 * When a recovered or restored cluster replaces a member's intact data, those are moved to `former-N` in its
 * directory.
 */
export const FORMER_PREFIX = "former-";

/** Returns `former-N` with a higher number than all others. */
export function nextFormerName(directory: string): string {
  return nextNumberedName(directory, FORMER_PREFIX);
}

/** Returns the directories where the data of former members may be. Some of them don't exist. */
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
