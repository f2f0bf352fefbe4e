import { UTF8_SEQUENCE } from "../terminal/arg-bytes";

const PRINTABLE = /^[\p{L}\p{M}\p{N}\p{P}\p{S}]$/u;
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
 * Puts text in quotes as Go's `%q` does, which etcdctl uses for fields. Bytes that are not UTF-8 become
 * `\xff`.
 */
export function goQuoted(text: string | Uint8Array): string {
  const bytes = Buffer.from(text as Uint8Array).toString("latin1");
  return `"${bytes.replace(UTF8_SEQUENCE, quotedPart)}"`;
}

function quotedPart(part: string): string {
  const first = part.charCodeAt(0);
  if (first >= 0x20 && first < 0x7f) return part.replace(/["\\]/g, "\\$&");
  if (part.length === 1) return ESCAPES[part] ?? `\\x${hex(first, 2)}`;
  const character = Buffer.from(part, "latin1").toString("utf8");
  if (PRINTABLE.test(character)) return character;
  const code = character.codePointAt(0)!;
  return code > 0xffff ? `\\U${hex(code, 8)}` : `\\u${hex(code, 4)}`;
}

function hex(number: number, digits: number): string {
  return number.toString(16).padStart(digits, "0");
}
