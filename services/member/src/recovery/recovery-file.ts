/* eslint-disable quorate/no-blocking-calls -- small files, read at the start or in a command */
import { existsSync, readFileSync } from "node:fs";
import { messageOf } from "@quorate/base";
import { FORMATS } from "@quorate/raft-node";
import { replaceFile, StorageFormatError } from "@quorate/storage";
import { StoredMemberError } from "../folder/member-file";

/**
 * Reads one of the files of `quorate recover`.
 *
 * @returns `undefined` if it is missing.
 * @throws {StorageFormatError} A newer build wrote it.
 * @throws {StoredMemberError} It is damaged.
 */
export function readRecoveryFile<T extends { readonly formerIds: readonly string[] }>(
  path: string,
): T | undefined {
  if (!existsSync(path)) return undefined;
  let stored: T & { readonly format?: number };
  try {
    stored = JSON.parse(readFileSync(path, "utf8")) as typeof stored;
  } catch (error) {
    throw damaged(path, messageOf(error));
  }
  const { format = 1, ...content } = { ...stored };
  if (format > FORMATS.recovery)
    throw new StorageFormatError(`${path} has format ${format}, and this build reads ${FORMATS.recovery}`);
  if (!Array.isArray(content.formerIds)) throw damaged(path, "fields are missing");
  return content as T;
}

export function writeRecoveryFile(path: string, content: object): void {
  const text = `${JSON.stringify({ format: FORMATS.recovery, ...content }, null, 2)}\n`;
  if (!existsSync(path) || readFileSync(path, "utf8") !== text) replaceFile(path, text);
}

function damaged(path: string, reason: string): StoredMemberError {
  return new StoredMemberError(
    `${path}, a record of quorate recover, is damaged (${reason}). The data beside it may be whole. Delete the file, and run quorate recover again if it had not finished.`,
  );
}
