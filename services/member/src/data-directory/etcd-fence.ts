/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { syncDirectory } from "@quorate/files";

/**
 * etcd refuses a data directory that has an entry of this name, which its former proxy mode used. It looks
 * for the name before it opens any file, so a refused start changes nothing.
 */
const FENCE_FILE = "proxy";

const FENCE_TEXT = `This file keeps etcd from starting in this directory.

Quorate has the data here. etcd can't read them, and would serve old data or none.
A file member/snap/db here is out of date, and is no backup. Use "etcdctl snapshot save".
Delete this file only to go back to etcd on purpose, while Quorate is stopped.
`;

/**
 * Keeps etcd from starting in the directory. `kubeadm upgrade` can put etcd back there.
 *
 * @throws The file can't be made.
 */
export function fenceOffEtcd(directory: string): void {
  const path = join(directory, FENCE_FILE);
  if (existsSync(path)) return;
  // Only the name counts, so a text that a crash cuts short does no harm.
  writeFileSync(path, FENCE_TEXT, { mode: 0o600 });
  syncDirectory(directory);
}

/**
 * Whether etcd is kept from starting here. It is false after a rollback to etcd, whose database is then
 * current again.
 */
export function isEtcdFencedOff(directory: string): boolean {
  return existsSync(join(directory, FENCE_FILE));
}
