import { binaryString } from "@quorate/base";
import { CommandError } from "../../terminal/command-error";
import { decodeHandwrittenKey } from "../export/export-format";
import { readNumberedLines, describeDecodeError, type NumberedLine } from "./file-lines";
import type { CurrentKey, ImportSource } from "./import-source";
import type { InputFile } from "@quorate/etcd-data";

/**
 * The contents of an import file with `{"key": …, "value": …}` on each line, in any order. Such a file has no
 * header and no hash.
 */
export class HandwrittenContents implements ImportSource {
  readonly revision = 0;
  readonly leases = [];
  readonly users = undefined;
  readonly keyCount: number;

  /**
   * Reads and checks the whole file.
   *
   * @throws {CommandError} A line is invalid, or a key appears twice.
   */
  constructor(private readonly file: InputFile) {
    const lineNumberByKey = new Map<string, number>();
    for (const line of readNumberedLines(file)) {
      const keyString = binaryString(this.#parseKey(line).key);
      const earlierLineNumber = lineNumberByKey.get(keyString);
      if (earlierLineNumber !== undefined)
        throw this.#invalidLineError(line, `its key is also on line ${earlierLineNumber}`);
      lineNumberByKey.set(keyString, line.number);
    }
    this.keyCount = lineNumberByKey.size;
  }

  *keys(): Generator<CurrentKey> {
    for (const line of readNumberedLines(this.file)) yield this.#parseKey(line);
  }

  #parseKey(line: NumberedLine): CurrentKey {
    try {
      return { ...decodeHandwrittenKey(line.text), lease: 0n };
    } catch (cause) {
      throw this.#invalidLineError(line, describeDecodeError(cause));
    }
  }

  #invalidLineError({ number }: NumberedLine, reason: string): CommandError {
    return new CommandError(`${this.file.path} is wrong at line ${number}: ${reason}. Nothing was imported`);
  }
}
