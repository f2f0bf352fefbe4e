import { stat } from "node:fs/promises";
import { backgroundClock, everyBeat, messageOf, type Clock } from "@quorate/base";
import { readSmallFileAsync } from "@quorate/files";
import type { Logger } from "@quorate/telemetry";

const CHECK_MS = 1000;

/**
 * Follows files with a secret that may be replaced. The beginning of a secret can look like a whole one. So the contents count only when
 * two checks in a row have found them the same.
 */
export class SecretFiles implements Disposable {
  readonly #cancel: () => void;
  #seen: string | undefined;
  #taken: string | undefined;
  #warning: string | undefined;
  #isChecking = false;

  /** @param take Gets the contents in the order of `paths`, also the first ones. It throws to keep the old secret. */
  constructor(
    private readonly paths: readonly string[],
    private readonly take: (contents: readonly Buffer[]) => Promise<void> | void,
    private readonly logger: Pick<Logger, "warn"> | undefined,
    clock: Clock = backgroundClock,
  ) {
    const timer = everyBeat(clock, CHECK_MS, () => void this.check());
    this.#cancel = () => timer.cancel();
  }

  [Symbol.dispose](): void {
    this.#cancel();
  }

  async check(): Promise<void> {
    if (this.#isChecking) return;
    this.#isChecking = true;
    const before = this.#seen;
    this.#seen = undefined;
    try {
      // A pipe can be read only once, and opening it again may block for ever.
      for (const path of this.paths) if (!(await stat(path)).isFile()) return;
      const contents = await Promise.all(this.paths.map((path) => readSmallFileAsync(path)));
      this.#seen = contents.map((content) => content.toString("base64")).join();
      if (this.#seen !== before) return;
      if (this.#seen !== this.#taken) await this.take(contents);
      this.#taken = this.#seen;
      this.#warning = undefined;
    } catch (error) {
      const reason = messageOf(error);
      if (reason !== this.#warning)
        this.logger?.warn("a key file can't be used, so the previous key stays in use", { reason });
      this.#warning = reason;
    } finally {
      this.#isChecking = false;
    }
  }
}
