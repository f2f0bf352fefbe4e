import { ToolExit, usageError } from "./command-error";

/**
 * Parses a flag or an argument as a whole number. A missing flag counts as 0.
 *
 * @throws {CommandError} It isn't a whole number in the range.
 */
export function wholeNumber(flag: string, text = "0", { min = 0, max = Infinity } = {}): number {
  // `Number` reads a blank text as 0, but it most likely comes from a variable that isn't set.
  const value = text.trim() === "" ? NaN : Number(text);
  if (Number.isSafeInteger(value) && value >= min && value <= max) return value;
  const lowerBound = min > -Infinity ? ` of at least ${min}` : "";
  const range = max < Infinity ? ` from ${min} to ${max}` : lowerBound;
  throw usageError(
    `${flag} "${text}" is not a whole number${range}.`,
    flag.startsWith("--") ? ToolExit.FAILED : ToolExit.BAD_ARGUMENTS,
  );
}

export function countOf(flag: string, text: string, max?: number): number {
  const count = Number(text);
  if (!/^\d+$/.test(text) || !Number.isSafeInteger(count) || count < 1 || count > (max ?? Infinity))
    throw usageError(
      `${flag} needs a whole number ${max === undefined ? "of at least 1" : `from 1 to ${max}`}, not "${text}"`,
    );
  return count;
}
