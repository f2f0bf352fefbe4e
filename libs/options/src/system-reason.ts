/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
import { accessSync, constants, existsSync, statfsSync } from "node:fs";
import { dirname } from "node:path";
import { messageOf, asError } from "@quorate/base";

const REASONS: Readonly<Record<string, string>> = {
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
 * Says in words why the system refused a file or directory.
 *
 * @param created What should have been made. Node calls a directory missing that it can't create.
 */
export function systemReason(error: unknown, created?: string): string {
  const { code = "" } = asError(error) as NodeJS.ErrnoException;
  const cause = code === "ENOENT" && created !== undefined ? (reasonAbove(created) ?? code) : code;
  return REASONS[cause] ?? messageOf(error);
}

/** Returns the message of an error. If the system has refused a file, it says why in words first. */
export function explained(error: Error): string {
  const { syscall, path } = error as NodeJS.ErrnoException;
  if (syscall === undefined) return error.message;
  const reason = systemReason(error, syscall === "mkdir" ? path : undefined);
  return reason === error.message ? reason : `${reason} (${error.message})`;
}

/** Returns the code with which the nearest existing directory refuses new files. */
function reasonAbove(path: string): string | undefined {
  const above = dirname(path);
  if (above !== path && !existsSync(above)) return reasonAbove(above);
  try {
    accessSync(above, constants.W_OK);
    const { blocks, bavail, files, ffree } = statfsSync(above);
    return (blocks > 0 && bavail === 0) || (files > 0 && ffree === 0) ? "ENOSPC" : undefined;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code;
  }
}
