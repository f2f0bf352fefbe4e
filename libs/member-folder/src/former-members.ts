import { join } from "node:path";
import { INSIDE_ETCD } from "./member-directory";
import { asideNames, freeAsideName } from "./node/aside";

/** When a recovered or restored cluster replaces a member's intact data, those are moved to `former-N` in its directory. */
export const FORMER_PREFIX = "former-";

/** Returns `former-N` with a higher number than all others. */
export function freeFormerName(folder: string): string {
  return freeAsideName(folder, FORMER_PREFIX);
}

/** Returns the directories where the data of former members may be. Some of them don't exist. */
export function formerNodeDirectories(folder: string): string[] {
  return asideNames(folder, FORMER_PREFIX).flatMap((name) => [
    join(folder, name, "member"),
    join(folder, name, INSIDE_ETCD, "member"),
  ]);
}

/** Returns the directories to which `quorate-kubeadm` may have moved data, for a restore or a rollback to etcd. */
export function replacedNodeDirectories(folder: string): string[] {
  return [
    ...asideNames(folder, "member.old-").map((name) => join(folder, name)),
    ...asideNames(folder, `${INSIDE_ETCD}.old-`).map((name) => join(folder, name, "member")),
  ];
}
