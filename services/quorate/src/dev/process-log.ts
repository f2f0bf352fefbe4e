import { createWriteStream, renameSync, statSync, type WriteStream } from "node:fs";
import { join } from "node:path";

const FILE_BYTES_MAX = 16 * 1024 * 1024;
const RECENT_LINES_MAX = 20;

/**
 * Writes the output of one process to `logs/<name>.log` and to the terminal, and keeps the last lines for
 * error messages.
 */
export class ProcessLog {
  readonly path: string;
  readonly #recent: string[] = [];
  #file: WriteStream | undefined;

  constructor(
    dataDir: string,
    private readonly name: string,
    private readonly show: (name: string, line: string) => void,
  ) {
    this.path = join(dataDir, "logs", `${name}.log`);
  }

  /** The last lines, oldest first. */
  get recent(): readonly string[] {
    return this.#recent;
  }

  close(): Promise<void> {
    const file = this.#file;
    this.#file = undefined;
    return file === undefined ? Promise.resolve() : new Promise((resolve) => void file.end(resolve));
  }

  write(line: string): void {
    this.#file ??= this.#open();
    this.#file.write(`${line}\n`);
    this.#recent.push(line);
    if (this.#recent.length > RECENT_LINES_MAX) this.#recent.shift();
    this.show(this.name, line);
  }

  /** Opens the file. A large one is renamed to `.log.1` first, which replaces an older one. */
  #open(): WriteStream {
    const size = statSync(this.path, { throwIfNoEntry: false })?.size ?? 0;
    if (size > FILE_BYTES_MAX) renameSync(this.path, `${this.path}.1`);
    const file = createWriteStream(this.path, { flags: "a" });
    // A full disk must not end the supervisor, which must still stop the processes that filled it.
    file.on("error", () => undefined);
    return file;
  }
}
