/**
 * Matches control characters, line separators, and invisible characters that hide or reorder text. The two
 * zero-width joiners are exempt, because some scripts and emoji need them.
 */
const UNPRINTABLE = /(?![\u200c\u200d])[\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}]/gu;
const SHORT_ESCAPES: Readonly<Record<string, string>> = { "\n": "\\n", "\r": "\\r", "\t": "\\t" };

/**
 * Escapes untrusted text into one printable line, so that it can't control a terminal or forge a log line.
 * The escapes are JSON's, so a line of JSON keeps its meaning. The function is idempotent.
 */
export function printable(text: string): string {
  // Fast path: most text is printable ASCII, and this simple pattern checks that several times faster than
  // the Unicode pattern.
  if (!/[^ -~]/.test(text)) return text;
  return text.replace(UNPRINTABLE, (character) => SHORT_ESCAPES[character] ?? unicodeEscapes(character));
}

function unicodeEscapes(character: string): string {
  return character.replace(
    /[^]/g,
    (codeUnit) => `\\u${codeUnit.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}
