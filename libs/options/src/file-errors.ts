/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
import { accessSync, constants, existsSync, statfsSync } from "node:fs";
import { dirname } from "node:path";
import { messageOf, asError } from "@quorate/base";

const REASONS_BY_ERROR_CODE: Readonly<Record<string, string>> = {
  EACCES: "this user has no right to",
  EDQUOT: "this user's quota on that disk is used up",
  EISDIR: "it is a directory",
  ENOENT: "there is no such file or directory",
  ENOSPC: "the disk is full",
  ENOTDIR: "a part of the path is a file",
  EPERM: "this user has no right to",
  EROFS: "the file system is read-only",
};

/**
 * Explains a file system error in plain words.
 *
 * @param createdPath The path that should have been created, if any. It is used to find the real cause,
 *   because Node reports `ENOENT` for a directory that it can't create.
 */
export function describeFileError(error: unknown, createdPath?: string): string {
  const { code = "" } = asError(error) as NodeJS.ErrnoException;
  const causeCode =
    code === "ENOENT" && createdPath !== undefined ? (parentDirectoryError(createdPath) ?? code) : code;
  return REASONS_BY_ERROR_CODE[causeCode] ?? messageOf(error);
}

/** Returns the message of an error. For a file system error, an explanation in plain words comes first. */
export function explainError(error: Error): string {
  const { syscall, path } = error as NodeJS.ErrnoException;
  if (syscall === undefined) return error.message;
  const reason = describeFileError(error, syscall === "mkdir" ? path : undefined);
  return reason === error.message ? reason : `${reason} (${error.message})`;
}

/**
 * Checks whether files can be created in the nearest existing parent directory of `path`. Returns the error
 * code if they can't, and otherwise `undefined`.
 */
function parentDirectoryError(path: string): string | undefined {
  const parent = dirname(path);
  if (parent !== path && !existsSync(parent)) return parentDirectoryError(parent);
  try {
    accessSync(parent, constants.W_OK);
    const { blocks, bavail, files, ffree } = statfsSync(parent);
    return (blocks > 0 && bavail === 0) || (files > 0 && ffree === 0) ? "ENOSPC" : undefined;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code;
  }
}
