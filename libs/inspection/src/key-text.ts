const ENCODER = new TextEncoder();
const DECODER = new TextDecoder("utf-8", { ignoreBOM: true });

const PLAIN = /^[ -$&-~]*$/;
/** One character of valid UTF-8 with several bytes, or else one byte, in a string with a character for each byte. */
const CHARACTER =
  /[\xc2-\xdf][\x80-\xbf]|\xe0[\xa0-\xbf][\x80-\xbf]|[\xe1-\xec\xee\xef][\x80-\xbf]{2}|\xed[\x80-\x9f][\x80-\xbf]|\xf0[\x90-\xbf][\x80-\xbf]{2}|[\xf1-\xf3][\x80-\xbf]{3}|\xf4[\x80-\x8f][\x80-\xbf]{2}|[^ -$&-~]/g;
const PRINTABLE = /^[\p{L}\p{M}\p{N}\p{P}\p{S}]$/u;

/**
 * Spells any bytes as readable text: letters, digits, signs and spaces stay, and all other bytes and `%` become `%` and two
 * hexadecimal digits. Two keys never have the same text.
 */
export function keyText(key: Uint8Array): string {
  const text = DECODER.decode(key);
  return PLAIN.test(text) ? text : latin1Of(key).replace(CHARACTER, spelled);
}

/** Reads what {@link keyText} has written. A `%` without two hexadecimal digits stands for itself. */
export function keyOfText(text: string): Uint8Array {
  const bytes = ENCODER.encode(text);
  if (!text.includes("%")) return bytes;
  const latin1 = latin1Of(bytes).replace(/%([0-9a-fA-F]{2})/g, (_whole: string, digits: string) =>
    String.fromCharCode(Number.parseInt(digits, 16)),
  );
  return bytesOfLatin1(latin1);
}

/** Returns a string with one character for each byte. It uses no `Buffer`, which browsers lack. */
export function latin1Of(bytes: Uint8Array): string {
  let text = "";
  for (const byte of bytes) text += String.fromCharCode(byte);
  return text;
}

export function bytesOfLatin1(text: string): Uint8Array {
  return Uint8Array.from(text, (character) => character.charCodeAt(0));
}

function spelled(part: string): string {
  const bytes = bytesOfLatin1(part);
  if (part.length > 1) {
    const character = DECODER.decode(bytes);
    if (PRINTABLE.test(character)) return character;
  }
  return Array.from(bytes, (byte) => `%${byte.toString(16).padStart(2, "0")}`).join("");
}
