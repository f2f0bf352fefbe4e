import { isUtf8 } from "node:buffer";
import { readFileSync } from "node:fs";
import type { Command } from "commander";
import { usageError } from "./command-error";

// Keys and values are bytes, but command lines are parsed as text. So within an argument, a byte that isn't
// valid UTF-8 is represented by the lone surrogate U+DC00 + byte. Valid text never contains a lone surrogate.

const ESCAPED_BYTE_BASE = 0xdc00;
/** Matches a lone surrogate that stands for a byte which isn't valid UTF-8. */
const ESCAPED_BYTE = /([\udc80-\udcff])/u;
const REPLACEMENT_CHARACTER = "\ufffd";

/**
 * Matches one valid UTF-8 sequence, a run of printable ASCII, or else a single byte. The input must be a
 * latin1 string, in which each character stands for one byte.
 */
export const UTF8_SEQUENCE =
  /[\x20-\x7e]+|[\xc2-\xdf][\x80-\xbf]|\xe0[\xa0-\xbf][\x80-\xbf]|[\xe1-\xec\xee\xef][\x80-\xbf]{2}|\xed[\x80-\x9f][\x80-\xbf]|\xf0[\x90-\xbf][\x80-\xbf]{2}|[\xf1-\xf3][\x80-\xbf]{3}|\xf4[\x80-\x8f][\x80-\xbf]{2}|[^]/g;

/** Converts bytes to a command-line argument without loss: {@link argToBytes} restores the same bytes. */
export function bytesToArg(bytes: Buffer): string {
  if (isUtf8(bytes)) return bytes.toString();
  return bytes
    .toString("latin1")
    .replace(UTF8_SEQUENCE, (part) =>
      part.length === 1 ? byteToArg(part.charCodeAt(0)) : Buffer.from(part, "latin1").toString(),
    );
}

/** Converts one byte to a character of an argument. A byte outside ASCII becomes a lone surrogate. */
export function byteToArg(byte: number): string {
  return String.fromCharCode(byte < 0x80 ? byte : ESCAPED_BYTE_BASE + byte);
}

/** Converts an argument to the bytes of a key or value. */
export function argToBytes(arg: string): Uint8Array {
  const parts = arg
    .split(ESCAPED_BYTE)
    .map((part, index) =>
      index % 2 === 0 ? Buffer.from(part) : Buffer.of(part.charCodeAt(0) - ESCAPED_BYTE_BASE),
    );
  return new Uint8Array(Buffer.concat(parts));
}

/**
 * Returns the arguments of this process with their original bytes. In `process.argv`, Node has replaced bytes
 * that aren't valid UTF-8 with U+FFFD.
 *
 * @throws {CommandError} An argument contains U+FFFD, and the operating system doesn't provide the original
 *   bytes.
 */
export function originalArgs(
  decodedArgs: readonly string[] = process.argv.slice(2),
  commandLineFile = "/proc/self/cmdline",
): readonly string[] {
  if (!decodedArgs.some((arg) => arg.includes(REPLACEMENT_CHARACTER))) return decodedArgs;
  const rawArgs = readCommandLine(commandLineFile).slice(-decodedArgs.length);
  if (decodedArgs.every((arg, index) => rawArgs[index]?.toString() === arg)) return rawArgs.map(bytesToArg);
  throw usageError(
    "An argument is not UTF-8, and its bytes can't be read on this system. Give it on standard input, to put or txn.",
  );
}

function readCommandLine(commandLineFile: string): Buffer[] {
  try {
    const args = readFileSync(commandLineFile, "latin1").split("\0").slice(0, -1);
    return args.map((arg) => Buffer.from(arg, "latin1"));
  } catch {
    return []; // only Linux has this file
  }
}

/**
 * Checks that all text arguments are valid UTF-8, because a name, password or path would otherwise be
 * silently altered. Keys and values aren't affected, because they have already been converted to bytes.
 *
 * @throws {CommandError} An argument isn't valid UTF-8.
 */
export function checkTextArguments(command: Command): void {
  const values = [command.processedArgs as unknown[], Object.values<unknown>(command.opts())].flat(2);
  if (values.some((value) => typeof value === "string" && !value.isWellFormed()))
    throw usageError("An argument is not UTF-8. Only keys and values may have other bytes.");
}
