/** Converts bytes to text without `Buffer`, which browsers lack. */
const LENIENT = new TextDecoder("utf-8", { ignoreBOM: true });
const STRICT = new TextDecoder("utf-8", { ignoreBOM: true, fatal: true });

/** Invalid UTF-8 becomes the replacement character, as in Go's JSON. */
export function utf8Text(bytes: Uint8Array): string {
  return LENIENT.decode(bytes);
}

/** Returns `undefined` unless the bytes are UTF-8 without a zero byte. The text may have other control characters. */
export function validText(bytes: Uint8Array): string | undefined {
  try {
    return bytes.includes(0) ? undefined : STRICT.decode(bytes);
  } catch {
    return undefined;
  }
}

export function base64Text(bytes: Uint8Array): string {
  let binary = "";
  for (const byte of bytes) binary += String.fromCharCode(byte);
  return btoa(binary);
}

/** Returns the text that base64 stands for, or `undefined` if it is no base64. */
export function textOfBase64(base64: string): string | undefined {
  try {
    return utf8Text(Uint8Array.from(atob(base64), (character) => character.charCodeAt(0)));
  } catch {
    return undefined;
  }
}

/** @param start One character for each byte. */
export function startsWith(bytes: Uint8Array, start: string): boolean {
  for (let at = 0; at < start.length; at += 1) if (bytes[at] !== start.charCodeAt(at)) return false;
  return true;
}

export function sameBytes(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && a.every((byte, at) => byte === b[at]);
}
