/** Control characters, line separators, and invisible ones that hide or reorder text. Some scripts and emoji need the two joiners. */
const UNPRINTABLE = /(?![\u200c\u200d])[\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}]/gu;
const SHORT_ESCAPES: Readonly<Record<string, string>> = { "\n": "\\n", "\r": "\\r", "\t": "\\t" };

/**
 * Makes one harmless line of a text that somebody else chose, so that it can't control a terminal or forge a line. The escapes are
 * JSON's, so a line of JSON keeps its meaning. A second call changes nothing.
 */
export function printable(text: string): string {
  // Most text is plain ASCII, which this simpler pattern finds out several times faster.
  if (!/[^ -~]/.test(text)) return text;
  return text.replace(UNPRINTABLE, (character) => SHORT_ESCAPES[character] ?? unicodeEscapes(character));
}

function unicodeEscapes(character: string): string {
  return character.replace(/[^]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`);
}
