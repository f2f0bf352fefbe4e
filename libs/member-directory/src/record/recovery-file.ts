/* eslint-disable quorate/no-blocking-calls -- small files, read at the start or in a command */
import { CorruptJsonError, readJsonFile, type JsonFormat } from "@quorate/storage";
import { StoredMemberError } from "../errors";

export const RECOVERY_FORMAT = 1;

/**
 * Reads one of the files of `quorate recover`.
 *
 * @returns `undefined` if it is missing.
 * @throws {StorageFormatError} A newer build wrote it.
 * @throws {StoredMemberError} It is corrupt.
 */
export function readRecoveryFile<T>(path: string, kind: JsonFormat<T>): T | undefined {
  try {
    return readJsonFile(path, kind);
  } catch (error) {
    if (!(error instanceof CorruptJsonError)) throw error;
    throw new StoredMemberError(
      `${path}, a record of quorate recover, is corrupt (${error.message}). The data beside it may be whole. Delete the file, and run quorate recover again if it had not finished.`,
    );
  }
}
