import { ToolExit, usageError } from "./command-error";

/**
 * Parses a flag or an argument as an integer. A missing flag counts as 0.
 *
 * @throws {CommandError} The text isn't an integer between `min` and `max`.
 */
export function parseWholeNumber(flag: string, text = "0", { min = 0, max = Infinity } = {}): number {
  // `Number` would read a blank text as 0. Reject blank text instead, because it most likely comes from an
  // unset shell variable.
  const value = text.trim() === "" ? NaN : Number(text);
  if (Number.isSafeInteger(value) && value >= min && value <= max) return value;
  const lowerBoundText = min > -Infinity ? ` of at least ${min}` : "";
  const rangeText = max < Infinity ? ` from ${min} to ${max}` : lowerBoundText;
  throw usageError(
    `${flag} "${text}" is not a whole number${rangeText}.`,
    flag.startsWith("--") ? ToolExit.FAILED : ToolExit.BAD_ARGUMENTS,
  );
}

export function parsePositiveCount(flag: string, text: string, max?: number): number {
  const count = Number(text);
  if (!/^\d+$/.test(text) || !Number.isSafeInteger(count) || count < 1 || count > (max ?? Infinity))
    throw usageError(
      `${flag} needs a whole number ${max === undefined ? "of at least 1" : `from 1 to ${max}`}, not "${text}"`,
    );
  return count;
}
