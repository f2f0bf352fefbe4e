import { usageError } from "../terminal/command-error";
import { byteToArg } from "../terminal/arg-bytes";

/**
 * Matches one argument of a transaction line: a text in double or single quotes, or else everything up to the
 * next space.
 */
const ARG_PATTERN = /"[^"\\]*(?:\\.[^"\\]*)*"|'[^']*'|[^\t\n\f\r ]+/gs;
const QUOTED_ARG_PATTERN = /^(?:"[^"\\]*(?:\\.[^"\\]*)*"|'[^']*')$/s;
const GO_ESCAPE_PATTERN = /\\(?:x(\p{AHex}{2})|([0-3][0-7]{2})|u(\p{AHex}{4})|U(\p{AHex}{8})|.)/gsu;
const SIMPLE_ESCAPES: Readonly<Record<string, string>> = {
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
const WHITESPACE_PATTERN = /\p{White_Space}/u;

/**
 * Trims whitespace from both ends of a line, as Go's `strings.TrimSpace` does. JavaScript's `trim` would also
 * remove U+FEFF from the end of a value.
 */
export function trimGoSpace(line: string): string {
  let start = 0;
  let end = line.length;
  while (start < end && WHITESPACE_PATTERN.test(line[start]!)) start += 1;
  while (start < end && WHITESPACE_PATTERN.test(line[end - 1]!)) end -= 1;
  return line.slice(start, end);
}

/**
 * Splits a line into words, as etcdctl does. A quote counts only at the start of a word, so `{"a":"b"}` stays
 * as it is.
 *
 * @throws {CommandError} A quote is not closed, or an escape is unknown.
 */
export function splitTxnLine(line: string): string[] {
  return (line.match(ARG_PATTERN) ?? []).map(unquote);
}

/**
 * Removes the quotes of an argument. Double quotes allow Go's escapes, and single quotes none.
 *
 * @throws {CommandError} A quote is not closed, or an escape is unknown.
 */
export function unquote(arg: string): string {
  if (!/^["']/.test(arg)) return arg;
  if (!QUOTED_ARG_PATTERN.test(arg)) throw usageError(`The quote of ${arg} is not closed at its end.`);
  const textInsideQuotes = arg.slice(1, -1);
  return arg.startsWith("'") ? textInsideQuotes : textInsideQuotes.replace(GO_ESCAPE_PATTERN, decodeEscape);
}

function decodeEscape(
  escape: string,
  ...[hex, octal, fourDigitHex, eightDigitHex]: (string | undefined)[]
): string {
  if (hex !== undefined) return byteToArg(parseInt(hex, 16));
  if (octal !== undefined) return byteToArg(parseInt(octal, 8));
  const codePoint = parseInt(fourDigitHex ?? eightDigitHex ?? "", 16);
  const isValidCodePoint = codePoint < 0xd800 || (codePoint > 0xdfff && codePoint <= 0x10ffff);
  const text = isValidCodePoint ? String.fromCodePoint(codePoint) : SIMPLE_ESCAPES[escape];
  if (text === undefined)
    throw usageError(`${escape} is not a valid escape. A backslash is written as \\\\.`);
  return text;
}
