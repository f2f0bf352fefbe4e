/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
import { readFileSync, statSync } from "node:fs";

/**
 * "1: FLOCK ADVISORY WRITE 1234 fe:00:131081 0 EOF": process, device (major and minor number in hexadecimal)
 * and inode.
 */
const FILE_LOCK = /\b(?:FLOCK|POSIX)\s+\S+\s+WRITE\s+(-?\d+)\s+([0-9a-f]+):([0-9a-f]+):(\d+)\s/;

/**
 * Returns the id of a process that has locked `path`, as etcd and RocksDB do with their databases. Also
 * returns `undefined` if the platform doesn't tell. Then only the ports in use keep two programs from running
 * on one directory.
 */
export function lockHolder(path: string): number | undefined {
  try {
    const { ino, dev } = statSync(path, { bigint: true });
    // The numbers are spread over the bits as in glibc's `makedev`.
    const major = ((dev >> 8n) & 0xfffn) | ((dev >> 32n) & 0xfffff000n);
    const minor = (dev & 0xffn) | ((dev >> 12n) & 0xffffff00n);
    for (const line of readFileSync("/proc/locks", "utf8").split("\n")) {
      const [, holder, ...fileId] = FILE_LOCK.exec(line) ?? [];
      const [lockedMajor, lockedMinor, inode] = fileId;
      if (inode !== String(ino)) continue;
      if (BigInt(`0x${lockedMajor}`) === major && BigInt(`0x${lockedMinor}`) === minor) return Number(holder);
    }
  } catch {
    // There is no such file on this platform, or in this container.
  }
  return undefined;
}
