/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
import { readFileSync, statSync } from "node:fs";

/**
 * Matches a line of /proc/locks, such as "1: FLOCK ADVISORY WRITE 1234 fe:00:131081 0 EOF". The groups are
 * the process id, the device's major and minor number in hexadecimal, and the inode.
 */
const PROC_LOCKS_LINE = /\b(?:FLOCK|POSIX)\s+\S+\s+WRITE\s+(-?\d+)\s+([0-9a-f]+):([0-9a-f]+):(\d+)\s/;

/**
 * Returns the id of the process that has locked the file `path`. etcd and RocksDB lock their databases in
 * this way.
 *
 * Returns `undefined` if there is no lock, or if the platform doesn't reveal locks. On such a platform, only
 * a port conflict keeps two programs from running on one directory.
 */
export function lockHolder(path: string): number | undefined {
  try {
    const { ino, dev } = statSync(path, { bigint: true });
    // Extract the major and minor device numbers from the bit layout of glibc's `makedev`.
    const major = ((dev >> 8n) & 0xfffn) | ((dev >> 32n) & 0xfffff000n);
    const minor = (dev & 0xffn) | ((dev >> 12n) & 0xffffff00n);
    for (const line of readFileSync("/proc/locks", "utf8").split("\n")) {
      const [, holderPid, ...fileId] = PROC_LOCKS_LINE.exec(line) ?? [];
      const [lockedMajor, lockedMinor, inode] = fileId;
      if (inode !== String(ino)) continue;
      if (BigInt(`0x${lockedMajor}`) === major && BigInt(`0x${lockedMinor}`) === minor)
        return Number(holderPid);
    }
  } catch {
    // The file to check is missing, or this platform or container has no /proc/locks.
  }
  return undefined;
}
