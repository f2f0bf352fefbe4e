import { createHash } from "node:crypto";
import type { KeyValueFields } from "@quorate/client";
import { compareBytes } from "@quorate/base";
import { CommandError } from "../../terminal/command-error";
import {
  decodeHeader,
  decodeLine,
  EXPORT_VERSION,
  type ExportHeader,
  type ExportedQuota,
  type ExportedUsers,
  type ExportLine,
  type ExportTrailer,
} from "../export/export-format";
import { readNumberedLines, describeDecodeError, type NumberedLine } from "./file-lines";
import { importedLease, type CurrentKey, type ImportedLease, type ImportSource } from "./import-source";
import type { InputFile } from "@quorate/etcd-data";

/**
 * The contents of a file from `quorate export`. The file is read twice: first to check it, then to yield its
 * keys. Only the leases and one line at a time are held in memory.
 */
export class ExportedContents implements ImportSource {
  readonly revision: number;
  readonly leases: readonly ImportedLease[];
  readonly keyCount: number;
  readonly users: ExportedUsers | undefined;
  readonly quotas: ExportedQuota[] = [];

  /**
   * Reads and checks the whole file.
   *
   * @param options.checkHash False for a file that was edited by hand.
   * @throws {CommandError} The file is corrupt.
   */
  constructor(
    private readonly file: InputFile,
    options: { readonly checkHash: boolean },
  ) {
    const leasesById = new Map<bigint, ImportedLease>();
    const hash = createHash("sha256");
    let header: ExportHeader | undefined;
    let trailer: ExportTrailer | undefined;
    let previousKey: Uint8Array | undefined;
    let users: ExportedUsers | undefined;
    let keyCount = 0;
    for (const numberedLine of readNumberedLines(file)) {
      const { number: lineNumber, text } = numberedLine;
      if (trailer !== undefined) throw this.#corruptionError(lineNumber, "something follows the last line");
      if (header === undefined) {
        header = this.#parseHeader(text);
        hash.update(`${text}\n`);
        continue;
      }
      const line = this.#parseLine(numberedLine);
      if (line.kind === "trailer") {
        ({ trailer } = line);
        continue;
      }
      hash.update(`${text}\n`);
      if (line.kind === "lease") {
        const { id, grantedTtl, remainingTtl } = line.lease;
        leasesById.set(id, importedLease(id, grantedTtl, remainingTtl));
        continue;
      }
      if (line.kind === "quota") {
        this.quotas.push(line.quota);
        continue;
      }
      if (line.kind === "users") {
        ({ users } = line);
        continue;
      }
      const { key, lease } = line.key;
      if (lease !== 0n && !leasesById.has(lease))
        throw this.#corruptionError(lineNumber, "its lease is missing before it");
      if (previousKey !== undefined && compareBytes(previousKey, key) >= 0)
        throw this.#corruptionError(lineNumber, "keys are not in order, or a key appears twice");
      previousKey = key;
      keyCount += 1;
    }
    if (header === undefined || trailer === undefined)
      throw new CommandError(`${file.path} is cut short: its last line is missing. Nothing was imported`);
    if (options.checkHash)
      this.#checkTrailer(trailer, { keys: keyCount, leases: leasesById.size, sha256: hash.digest("hex") });
    this.revision = header.revision;
    this.leases = [...leasesById.values()];
    this.keyCount = keyCount;
    this.users = users;
  }

  *keys(): Generator<CurrentKey> {
    const lines = readNumberedLines(this.file);
    lines.next(); // the header
    for (const numberedLine of lines) {
      const line = this.#parseLine(numberedLine);
      if (line.kind === "key") yield line.key satisfies KeyValueFields;
    }
  }

  #parseHeader(text: string): ExportHeader {
    let header: ExportHeader;
    try {
      header = decodeHeader(text);
    } catch (cause) {
      throw new CommandError(`${this.file.path} is not an export: ${describeDecodeError(cause)}`, 1, {
        cause,
      });
    }
    if (header.version > EXPORT_VERSION) {
      throw new CommandError(
        `${this.file.path} was made by a newer version of quorate: its format is ${header.version}, and this version reads up to ${EXPORT_VERSION}. ` +
          "Import it with the newer version",
      );
    }
    return header;
  }

  #parseLine({ number: lineNumber, text, hasLineEnd }: NumberedLine): ExportLine {
    try {
      return decodeLine(text);
    } catch (cause) {
      if (!hasLineEnd && cause instanceof SyntaxError)
        throw new CommandError(
          `${this.file.path} is cut short: it ends within line ${lineNumber}. Nothing was imported`,
        );
      throw this.#corruptionError(lineNumber, describeDecodeError(cause), cause);
    }
  }

  #checkTrailer(expected: ExportTrailer, actual: ExportTrailer): void {
    const { keys, leases, sha256 } = expected;
    if (keys === actual.keys && leases === actual.leases && sha256 === actual.sha256) return;
    throw new CommandError(
      `${this.file.path} was changed after the export: it has ${actual.keys} keys and ${actual.leases} leases with hash ${actual.sha256}, but its ` +
        `last line says ${keys} and ${leases} with ${sha256}. If it was changed on purpose, add --skip-hash-check`,
    );
  }

  #corruptionError(lineNumber: number, reason: string, cause?: unknown): CommandError {
    return new CommandError(
      `${this.file.path} is corrupt at line ${lineNumber}: ${reason}. Nothing was imported`,
      1,
      {
        cause,
      },
    );
  }
}
