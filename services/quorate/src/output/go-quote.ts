import { UTF8_SEQUENCE } from "../terminal/arg-bytes";

const PRINTABLE_CHARACTER = /^[\p{L}\p{M}\p{N}\p{P}\p{S}]$/u;
/** Go's short escape sequences for control characters. */
const ESCAPES: Readonly<Record<string, string>> = {
  "\x07": "\\a",
  "\b": "\\b",
  "\f": "\\f",
  "\n": "\\n",
  "\r": "\\r",
  "\t": "\\t",
  "\v": "\\v",
};

/**
 * Quotes text as Go's `%q` does, which etcdctl uses for `-w fields`. Bytes that aren't valid UTF-8 are
 * escaped, as in `\xff`.
 */
export function goQuoted(text: string | Uint8Array): string {
  const bytes = Buffer.from(text as Uint8Array).toString("latin1");
  return `"${bytes.replace(UTF8_SEQUENCE, escapeUtf8Sequence)}"`;
}

function escapeUtf8Sequence(latin1Bytes: string): string {
  const firstByte = latin1Bytes.charCodeAt(0);
  if (firstByte >= 0x20 && firstByte < 0x7f) return latin1Bytes.replace(/["\\]/g, "\\$&");
  if (latin1Bytes.length === 1) return ESCAPES[latin1Bytes] ?? `\\x${toPaddedHex(firstByte, 2)}`;
  const character = Buffer.from(latin1Bytes, "latin1").toString("utf8");
  if (PRINTABLE_CHARACTER.test(character)) return character;
  const codePoint = character.codePointAt(0)!;
  return codePoint > 0xffff ? `\\U${toPaddedHex(codePoint, 8)}` : `\\u${toPaddedHex(codePoint, 4)}`;
}

function toPaddedHex(number: number, digits: number): string {
  return number.toString(16).padStart(digits, "0");
}
