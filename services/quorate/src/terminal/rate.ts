import { usageError } from "./command-error";

const BYTES_PER_UNIT: Readonly<Record<string, number>> = { "": 1, k: 2 ** 10, m: 2 ** 20, g: 2 ** 30 };

/**
 * Parses `--rate`, and returns bytes per second. "0" means no limit.
 *
 * @throws {CommandError} The value is invalid.
 */
export function parseRate(text: string): number {
  const [, amountText, unit = ""] = /^(\d+(?:\.\d+)?) ?([kmg]?)(?:i?b)?(?:\/s)?$/i.exec(text) ?? [];
  if (amountText === undefined)
    throw usageError(`--rate "${text}" is no number of bytes, such as 500KiB or 100MiB.`);
  const bytesPerSecond = Number(amountText) * BYTES_PER_UNIT[unit.toLowerCase()]!;
  if (bytesPerSecond > 0 && bytesPerSecond < BYTES_PER_UNIT["k"]!)
    throw usageError(`--rate "${text}" is less than 1KiB. Did you mean ${amountText}MiB?`);
  return bytesPerSecond || Infinity;
}
