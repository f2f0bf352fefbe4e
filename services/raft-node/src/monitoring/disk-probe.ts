import { open, rm } from "node:fs/promises";
import { join } from "node:path";
import type { Clock } from "@quorate/base";
import type { HealthResultCallback } from "@quorate/http-server";

const PROBE_FILE = "disk-probe";
/**
 * If a probe write takes longer than this, the disk counts as hanging. The time equals three default election
 * timeouts. A member with such a disk can't help to commit entries.
 */
const HANG_TIMEOUT_MS = 3000;
/**
 * Error codes that mean a failing disk. A full disk has its own alarm, and a lack of file descriptors is
 * transient.
 */
const DISK_ERRORS = ["EIO", "EROFS"];

/**
 * Checks the disk on request, by writing and syncing one byte. An idle member doesn't otherwise touch its
 * disk, and would not notice that the disk hangs.
 */
export class DiskProbe {
  /**
   * The callbacks that wait for the running probe. Only one probe runs at a time, because on a hanging disk
   * each probe blocks a thread of Node's pool.
   */
  #waitingCallbacks: HealthResultCallback[] | undefined;
  #isDiskHanging = false;

  constructor(
    private readonly directory: string,
    private readonly clock: Pick<Clock, "setTimer">,
    private readonly write: (path: string) => Promise<void> = writeAndSync,
  ) {}

  check(onResult: HealthResultCallback): void {
    const hangMessage = `the disk has not synced a write within ${HANG_TIMEOUT_MS / 1000} s`;
    if (this.#isDiskHanging) return onResult(hangMessage);
    if (this.#waitingCallbacks !== undefined) return void this.#waitingCallbacks.push(onResult);
    const callbacks = [onResult];
    this.#waitingCallbacks = callbacks;
    const notifyAll = (diskProblem: string | undefined): void =>
      callbacks.splice(0).forEach((callback) => callback(diskProblem));
    const timer = this.clock.setTimer(HANG_TIMEOUT_MS, () => {
      this.#isDiskHanging = true;
      notifyAll(hangMessage);
    });
    const finishProbe = (error?: NodeJS.ErrnoException): void => {
      timer.cancel();
      this.#waitingCallbacks = undefined;
      this.#isDiskHanging = false;
      notifyAll(DISK_ERRORS.includes(error?.code ?? "") ? `the disk fails: ${error!.code}` : undefined);
    };
    this.write(join(this.directory, PROBE_FILE)).then(() => finishProbe(), finishProbe);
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
