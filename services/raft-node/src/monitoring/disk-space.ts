import { statfs } from "node:fs/promises";
import { type Clock, type Timer, setAlignedTimer } from "@quorate/base";
import type { MachineFacts } from "@quorate/inspection";

const MEASURE_INTERVAL_MS = 2000;

/**
 * Measures the size and free space of a directory's disk in the background, so that no caller waits for a
 * hanging disk.
 */
export class DiskSpace implements Disposable {
  /** The last measurement. `undefined` if the file system doesn't report its size. */
  last: MachineFacts["disk"];
  #timer: Timer | undefined;
  #isDisposed = false;

  constructor(
    private readonly directory: string,
    private readonly clock: Clock,
  ) {}

  /** Resolves after the first measurement. */
  async start(): Promise<void> {
    this.last = await statfs(this.directory).then(
      ({ bsize, bavail, blocks }) => ({ freeBytes: bavail * bsize, sizeBytes: blocks * bsize }),
      () => undefined,
    );
    if (!this.#isDisposed)
      this.#timer = setAlignedTimer(this.clock, MEASURE_INTERVAL_MS, () => void this.start());
  }

  [Symbol.dispose](): void {
    this.#isDisposed = true;
    this.#timer?.cancel();
  }
}
