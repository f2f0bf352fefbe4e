import { hasErrorCode } from "./error-codes";

/** The error codes for a full disk, from the operating system and from the storage libraries. */
const DISK_FULL_CODES: readonly unknown[] = ["ENOSPC", "EDQUOT", "storage-full"];

/** True if the cause of the error is a full disk or a used-up disk quota. */
export function isDiskFull(error: unknown): boolean {
  return hasErrorCode(error, DISK_FULL_CODES);
}
