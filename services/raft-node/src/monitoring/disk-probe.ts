import { open, rm } from "node:fs/promises";
import { join } from "node:path";
import type { Clock } from "@quorate/base";
import type { HealthResultCallback } from "@quorate/http-server";

const PROBE_FILE = "disk-probe";
/**
 * A probe that takes longer than this means that the disk hangs. It is three default election timeouts, and a
 * member with such a disk can't help to commit.
 */
const HANG_MS = 3000;
/**
 * Error codes that mean a failing disk. A full disk has its own alarm, and a lack of file descriptors is
 * transient.
 */
const DISK_ERRORS = ["EIO", "EROFS"];

/**
 * Writes and syncs a byte when asked. An idle member touches its disk for nothing else, and would not notice
 * that it hangs.
 */
export class DiskProbe {
  /**
   * The callbacks that wait for the running probe. A disk that hangs gets only one probe, because each blocks
   * a thread of Node's pool.
   */
  #waiting: HealthResultCallback[] | undefined;
  #hangs = false;

  constructor(
    private readonly directory: string,
    private readonly clock: Pick<Clock, "setTimer">,
    private readonly write: (path: string) => Promise<void> = writeAndSync,
  ) {}

  check(verdict: HealthResultCallback): void {
    const hangMessage = `the disk has not synced a write within ${HANG_MS / 1000} s`;
    if (this.#hangs) return verdict(hangMessage);
    if (this.#waiting !== undefined) return void this.#waiting.push(verdict);
    const waiting = [verdict];
    this.#waiting = waiting;
    const notifyAll = (fault: string | undefined): void =>
      waiting.splice(0).forEach((callback) => callback(fault));
    const timer = this.clock.setTimer(HANG_MS, () => {
      this.#hangs = true;
      notifyAll(hangMessage);
    });
    const end = (error?: NodeJS.ErrnoException): void => {
      timer.cancel();
      this.#waiting = undefined;
      this.#hangs = false;
      notifyAll(DISK_ERRORS.includes(error?.code ?? "") ? `the disk fails: ${error!.code}` : undefined);
    };
    this.write(join(this.directory, PROBE_FILE)).then(() => end(), end);
  }
}

async function writeAndSync(path: string): Promise<void> {
  try {
    await using file = await open(path, "w", 0o600);
    await file.write("\n");
    await file.datasync();
  } finally {
    await rm(path, { force: true });
  }
}
