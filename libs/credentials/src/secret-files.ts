import { stat } from "node:fs/promises";
import { backgroundClock, setAlignedInterval, messageOf, type Clock } from "@quorate/base";
import { readSmallFileAsync } from "@quorate/files";
import type { Logger } from "@quorate/telemetry";

const POLL_INTERVAL_MS = 1000;

/**
 * Polls files that hold a secret, to detect when the secret is rotated. A partly written secret can look
 * complete, so new contents are applied only when two consecutive polls have read the same bytes.
 */
export class SecretFiles implements Disposable {
  readonly #stopPolling: () => void;
  #lastReadContents: string | undefined;
  #lastAppliedContents: string | undefined;
  #lastWarning: string | undefined;
  #isChecking = false;

  /**
   * @param apply Called with the files' contents in the order of `paths`, once at the start and then after
   *   each change. If `apply` throws, the old secret stays in use.
   */
  constructor(
    private readonly paths: readonly string[],
    private readonly apply: (contents: readonly Buffer[]) => Promise<void> | void,
    private readonly logger: Pick<Logger, "warn"> | undefined,
    clock: Clock = backgroundClock,
  ) {
    const timer = setAlignedInterval(clock, POLL_INTERVAL_MS, () => void this.check());
    this.#stopPolling = () => timer.cancel();
  }

  [Symbol.dispose](): void {
    this.#stopPolling();
  }

  async check(): Promise<void> {
    if (this.#isChecking) return;
    this.#isChecking = true;
    const previousRead = this.#lastReadContents;
    this.#lastReadContents = undefined;
    try {
      // A pipe can be read only once, and opening it again may block for ever.
      for (const path of this.paths) if (!(await stat(path)).isFile()) return;
      const contents = await Promise.all(this.paths.map((path) => readSmallFileAsync(path)));
      this.#lastReadContents = contents.map((content) => content.toString("base64")).join();
      if (this.#lastReadContents !== previousRead) return;
      if (this.#lastReadContents !== this.#lastAppliedContents) await this.apply(contents);
      this.#lastAppliedContents = this.#lastReadContents;
      this.#lastWarning = undefined;
    } catch (error) {
      const reason = messageOf(error);
      if (reason !== this.#lastWarning)
        this.logger?.warn("a key file can't be used, so the previous key stays in use", { reason });
      this.#lastWarning = reason;
    } finally {
      this.#isChecking = false;
    }
  }
}
