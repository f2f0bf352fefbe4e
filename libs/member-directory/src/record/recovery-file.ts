/* eslint-disable quorate/no-blocking-calls -- small files, read at the start or in a command */
import { CorruptJsonError, readJsonFile, type JsonFormat } from "@quorate/storage";
import { StoredMemberError } from "../errors";

/** The format version of the JSON files that `quorate recover` writes. */
export const RECOVERY_FORMAT = 1;

/**
 * Reads one of the JSON files that `quorate recover` writes.
 *
 * @returns `undefined` if the file is missing.
 * @throws {StorageFormatError} A newer build wrote the file.
 * @throws {StoredMemberError} The file is corrupt.
 */
export function readRecoveryFile<T>(path: string, jsonFormat: JsonFormat<T>): T | undefined {
  try {
    return readJsonFile(path, jsonFormat);
  } catch (error) {
    if (!(error instanceof CorruptJsonError)) throw error;
    throw new StoredMemberError(
      `${path}, a record of quorate recover, is corrupt (${error.message}). The data beside it may be whole. Delete the file, and run quorate recover again if it had not finished.`,
    );
  }
}
