import { statfs } from "node:fs/promises";
import { type Clock, type Timer, setAlignedTimer } from "@quorate/base";
import type { MachineFacts } from "@quorate/inspection";

const MEASURE_MS = 2000;

/**
 * Measures the disk of a directory in the background, so that nobody who asks waits for a disk that hangs.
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
    if (!this.#isDisposed) this.#timer = setAlignedTimer(this.clock, MEASURE_MS, () => void this.start());
  }

  [Symbol.dispose](): void {
    this.#isDisposed = true;
    this.#timer?.cancel();
  }
}
