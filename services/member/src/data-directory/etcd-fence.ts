/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { syncDirectory } from "@quorate/files";

/**
 * The name of the file that keeps etcd from starting in a data directory. etcd refuses a directory with an
 * entry named "proxy", which its former proxy mode used. etcd checks for the name before it opens any file,
 * so a refused start changes nothing.
 */
const FENCE_FILE = "proxy";

const FENCE_TEXT = `This file keeps etcd from starting in this directory.

Quorate has the data here. etcd can't read them, and would serve old data or none.
A file member/snap/db here is out of date, and is no backup. Use "etcdctl snapshot save".
Delete this file only to go back to etcd on purpose, while Quorate is stopped.
`;

/**
 * Creates the file that keeps etcd from starting in this data directory. Without it, `kubeadm upgrade` could
 * start etcd there again.
 *
 * @throws The file can't be made.
 */
export function fenceOffEtcd(directory: string): void {
  const path = join(directory, FENCE_FILE);
  if (existsSync(path)) return;
  // etcd checks only the file's name, so it does no harm if a crash truncates the contents.
  writeFileSync(path, FENCE_TEXT, { mode: 0o600 });
  syncDirectory(directory);
}

/**
 * Whether the file that keeps etcd from starting exists in this directory. After a rollback to etcd the file
 * is gone, and etcd's database has the current data again.
 */
export function isEtcdFencedOff(directory: string): boolean {
  return existsSync(join(directory, FENCE_FILE));
}
