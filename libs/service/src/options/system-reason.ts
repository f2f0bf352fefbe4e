/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
import { accessSync, constants, existsSync } from "node:fs";
import { dirname } from "node:path";
import { messageOf } from "@quorate/base";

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
  const { code = "" } = error as NodeJS.ErrnoException;
  const cause = code === "ENOENT" && created !== undefined ? (reasonAbove(created) ?? code) : code;
  return REASONS[cause] ?? messageOf(error);
}

/** Returns the code with which the nearest existing directory refuses new files. */
function reasonAbove(path: string): string | undefined {
  const above = dirname(path);
  if (above !== path && !existsSync(above)) return reasonAbove(above);
  try {
    accessSync(above, constants.W_OK);
    return undefined;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code;
  }
}
