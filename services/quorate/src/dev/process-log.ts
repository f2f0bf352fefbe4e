import { createWriteStream, renameSync, statSync, type WriteStream } from "node:fs";
import { join } from "node:path";

const LOG_ROTATION_BYTES = 16 * 1024 * 1024;
const RECENT_LINES_MAX = 20;

/**
 * Writes the output of one process to `logs/<name>.log` and to the terminal, and keeps the last lines for
 * error messages.
 */
export class ProcessLog {
  readonly path: string;
  readonly #recentLines: string[] = [];
  #fileStream: WriteStream | undefined;

  constructor(
    dataDir: string,
    private readonly name: string,
    /** Shows a line in the terminal. `name` is the name of the process. */
    private readonly show: (name: string, line: string) => void,
  ) {
    this.path = join(dataDir, "logs", `${name}.log`);
  }

  /** The most recent lines of the process's output, oldest first. */
  get recentLines(): readonly string[] {
    return this.#recentLines;
  }

  close(): Promise<void> {
    const file = this.#fileStream;
    this.#fileStream = undefined;
    return file === undefined ? Promise.resolve() : new Promise((resolve) => void file.end(resolve));
  }

  write(line: string): void {
    this.#fileStream ??= this.#open();
    this.#fileStream.write(`${line}\n`);
    this.#recentLines.push(line);
    if (this.#recentLines.length > RECENT_LINES_MAX) this.#recentLines.shift();
    this.show(this.name, line);
  }

  /**
   * Opens the log file. If the file is too large, it is first rotated to `.log.1`, which replaces any older
   * rotated file.
   */
  #open(): WriteStream {
    const size = statSync(this.path, { throwIfNoEntry: false })?.size ?? 0;
    if (size > LOG_ROTATION_BYTES) renameSync(this.path, `${this.path}.1`);
    const file = createWriteStream(this.path, { flags: "a" });
    // Ignore write errors. A full disk must not crash the supervisor, because the supervisor still has to
    // stop the processes that filled the disk.
    file.on("error", () => undefined);
    return file;
  }
}
