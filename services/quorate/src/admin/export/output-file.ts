import { open, rename, rm, type FileHandle } from "node:fs/promises";
import { existsSync } from "node:fs";
import { dirname } from "node:path";
import { syncDirectoryAsync } from "@quorate/files";
import { CommandError } from "../../terminal/command-error";
import { describeFileError } from "@quorate/options";

export interface Output {
  write(text: string): Promise<void>;
}

/**
 * A file that appears only when it is complete. The data are written under a temporary name, synced and then
 * renamed. Only the file's owner can read it.
 */
export class OutputFile implements Output, AsyncDisposable {
  #isComplete = false;

  private constructor(
    private readonly path: string,
    private readonly partialPath: string,
    private readonly handle: FileHandle,
  ) {}

  /** @throws {CommandError} The file exists already, or can't be created. */
  static async create(
    path: string,
    /**
     * `replace` allows overwriting an existing file. `argument` is the name of the command-line argument with
     * the path, for error messages.
     */
    options: { readonly replace: boolean; readonly argument?: string },
  ): Promise<OutputFile> {
    if (!options.replace && existsSync(path))
      throw new CommandError(`${path} exists already. Choose another file, or replace it with --force.`);
    const partialPath = `${path}.${process.pid}.partial`;
    try {
      return new OutputFile(path, partialPath, await open(partialPath, "w", 0o600));
    } catch (cause) {
      throw new CommandError(
        `Cannot write ${path}: ${describeFileError(cause, path)}. Choose another ${options.argument ?? "--output"}.`,
        1,
        { cause },
      );
    }
  }

  async write(content: string | Uint8Array): Promise<void> {
    await this.handle.writeFile(content);
  }

  /** Completes the file. Call this after the last write. */
  async finish(): Promise<void> {
    await this.handle.sync();
    await rename(this.partialPath, this.path);
    this.#isComplete = true;
    await syncDirectoryAsync(dirname(this.path));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.handle.close();
    if (!this.#isComplete) await rm(this.partialPath, { force: true });
  }
}
