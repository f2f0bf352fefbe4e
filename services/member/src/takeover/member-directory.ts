import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { MEMBER_FILE } from "../folder/member-file";
import { TAKEOVER_FILE } from "./takeover-record";

export interface DirectoryOptions {
  readonly name: string;
  readonly dataDir?: string | undefined;
}

/** Quorate's directory inside a folder of etcd, which has its own files in `member/`. */
const INSIDE_ETCD = "quorate";

/**
 * Returns the absolute path of a member's directory. This is `--data-dir`, except for a folder that etcd has left: there it is the
 * directory `quorate` in it, so that no file of etcd is touched.
 */
export function memberDirectory(options: DirectoryOptions): string {
  const given = givenDirectory(options);
  return hasTakenOver(given) || isUntouchedEtcd(given) ? join(given, INSIDE_ETCD) : given;
}

/** Returns the folder with etcd's files in which this member's directory is. `undefined`: etcd has never run there. */
export function etcdDirectory(options: DirectoryOptions): string | undefined {
  const given = givenDirectory(options);
  return isEtcdFolder(given) && memberDirectory(options) !== given ? given : undefined;
}

/** Without a directory, both programs use one named for the member. A member that has run as Quorate keeps its own. */
function givenDirectory({ dataDir, name }: DirectoryOptions): string {
  if (dataDir !== undefined) return resolve(dataDir);
  const [own, etcd] = [resolve(`${name}.quorate`), resolve(`${name}.etcd`)];
  return !existsSync(own) && (isEtcdFolder(etcd) || hasTakenOver(etcd)) ? etcd : own;
}

/** Also true if etcd's files were moved away since then. */
function hasTakenOver(folder: string): boolean {
  return [MEMBER_FILE, TAKEOVER_FILE].some((name) => existsSync(join(folder, INSIDE_ETCD, name)));
}

/** A folder in which a member of Quorate has run first belongs to this member, whatever was started there afterwards. */
function isUntouchedEtcd(folder: string): boolean {
  return isEtcdFolder(folder) && !existsSync(join(folder, MEMBER_FILE));
}

function isEtcdFolder(folder: string): boolean {
  return existsSync(join(folder, "member", "snap", "db"));
}
