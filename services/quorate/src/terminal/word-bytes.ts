import { isUtf8 } from "node:buffer";
import { readFileSync } from "node:fs";
import type { Command } from "commander";
import { usageError } from "./command-error";

// Keys and values are bytes, but commands are parsed as text. So a byte that isn't UTF-8 stands in a word as the lone surrogate
// U+DC00 + byte, which no valid text has.

const BYTE_BASE = 0xdc00;
const BYTE = /([\udc80-\udcff])/u;
const REPLACEMENT = "\ufffd";

/** One character of valid UTF-8 or a run of printable ASCII, or else one byte, in a string with a character for each byte. */
export const CHARACTER =
  /[\x20-\x7e]+|[\xc2-\xdf][\x80-\xbf]|\xe0[\xa0-\xbf][\x80-\xbf]|[\xe1-\xec\xee\xef][\x80-\xbf]{2}|\xed[\x80-\x9f][\x80-\xbf]|\xf0[\x90-\xbf][\x80-\xbf]{2}|[\xf1-\xf3][\x80-\xbf]{3}|\xf4[\x80-\x8f][\x80-\xbf]{2}|[^]/g;

/** Returns text from which {@link wordBytes} makes the same bytes again. */
export function wordOf(bytes: Buffer): string {
  if (isUtf8(bytes)) return bytes.toString();
  return bytes
    .toString("latin1")
    .replace(CHARACTER, (part) =>
      part.length === 1 ? wordOfByte(part.charCodeAt(0)) : Buffer.from(part, "latin1").toString(),
    );
}

export function wordOfByte(byte: number): string {
  return String.fromCharCode(byte < 0x80 ? byte : BYTE_BASE + byte);
}

/** Returns the bytes of a key or value. */
export function wordBytes(word: string): Uint8Array {
  const parts = word
    .split(BYTE)
    .map((part, at) => (at % 2 === 0 ? Buffer.from(part) : Buffer.of(part.charCodeAt(0) - BYTE_BASE)));
  return new Uint8Array(Buffer.concat(parts));
}

/**
 * Returns the arguments of this process with all their bytes. Node has replaced those that aren't UTF-8.
 *
 * @throws {CommandError} Bytes may have been replaced, and the system doesn't tell which.
 */
export function givenWords(
  decoded: readonly string[] = process.argv.slice(2),
  commandLineFile = "/proc/self/cmdline",
): readonly string[] {
  if (!decoded.some((word) => word.includes(REPLACEMENT))) return decoded;
  const originals = argumentsIn(commandLineFile).slice(-decoded.length);
  if (decoded.every((word, at) => originals[at]?.toString() === word)) return originals.map(wordOf);
  throw usageError(
    "An argument is not UTF-8, and its bytes can't be read on this system. Give it on standard input, to put or txn.",
  );
}

function argumentsIn(commandLineFile: string): Buffer[] {
  try {
    const words = readFileSync(commandLineFile, "latin1").split("\0").slice(0, -1);
    return words.map((word) => Buffer.from(word, "latin1"));
  } catch {
    return []; // only Linux has this file
  }
}

/** Keys and values are bytes by now. Names, passwords and paths would be changed. @throws {CommandError} One isn't UTF-8. */
export function checkTextArguments(command: Command): void {
  const values = [command.processedArgs as unknown[], Object.values<unknown>(command.opts())].flat(2);
  if (values.some((value) => typeof value === "string" && !value.isWellFormed()))
    throw usageError("An argument is not UTF-8. Only keys and values may have other bytes.");
}
