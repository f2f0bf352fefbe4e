import { usageError } from "../terminal/command-error";
import { byteToArg } from "../terminal/arg-bytes";

/** A text in double or single quotes, or else everything up to the next space. */
const WORD = /"[^"\\]*(?:\\.[^"\\]*)*"|'[^']*'|[^\t\n\f\r ]+/gs;
const QUOTED = /^(?:"[^"\\]*(?:\\.[^"\\]*)*"|'[^']*')$/s;
const ESCAPE = /\\(?:x(\p{AHex}{2})|([0-3][0-7]{2})|u(\p{AHex}{4})|U(\p{AHex}{8})|.)/gsu;
const ESCAPES: Readonly<Record<string, string>> = {
  "\\a": "\x07",
  "\\b": "\b",
  "\\f": "\f",
  "\\n": "\n",
  "\\r": "\r",
  "\\t": "\t",
  "\\v": "\v",
  '\\"': '"',
  "\\\\": "\\",
};
const SPACE = /\p{White_Space}/u;

/**
 * Removes what Go counts as space around a line. JavaScript's `trim` would also remove U+FEFF from the end of
 * a value.
 */
export function trimGoSpace(line: string): string {
  let start = 0;
  let end = line.length;
  while (start < end && SPACE.test(line[start]!)) start += 1;
  while (start < end && SPACE.test(line[end - 1]!)) end -= 1;
  return line.slice(start, end);
}

/**
 * Splits a line into words, as etcdctl does. A quote counts only at the start of a word, so `{"a":"b"}` stays
 * as it is.
 *
 * @throws {CommandError} A quote is not closed, or an escape is unknown.
 */
export function splitLine(line: string): string[] {
  return (line.match(WORD) ?? []).map(unquote);
}

/**
 * Removes the quotes of an argument. Double quotes allow Go's escapes, and single quotes none.
 *
 * @throws {CommandError} A quote is not closed, or an escape is unknown.
 */
export function unquote(arg: string): string {
  if (!/^["']/.test(arg)) return arg;
  if (!QUOTED.test(arg)) throw usageError(`The quote of ${arg} is not closed at its end.`);
  const inner = arg.slice(1, -1);
  return arg.startsWith("'") ? inner : inner.replace(ESCAPE, decodeEscape);
}

function decodeEscape(escape: string, ...[hex, octal, short, long]: (string | undefined)[]): string {
  if (hex !== undefined) return byteToArg(parseInt(hex, 16));
  if (octal !== undefined) return byteToArg(parseInt(octal, 8));
  const code = parseInt(short ?? long ?? "", 16);
  const isCharacter = code < 0xd800 || (code > 0xdfff && code <= 0x10ffff);
  const text = isCharacter ? String.fromCodePoint(code) : ESCAPES[escape];
  if (text === undefined)
    throw usageError(`${escape} is not a valid escape. A backslash is written as \\\\.`);
  return text;
}
