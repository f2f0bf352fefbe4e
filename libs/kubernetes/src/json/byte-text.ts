/**
 * Byte helpers that work in browsers. The web UI runs this library, so it can't use the helpers of
 * `@quorate/base`, which need Node's `Buffer`.
 */
const LENIENT_DECODER = new TextDecoder("utf-8", { ignoreBOM: true });
const STRICT_DECODER = new TextDecoder("utf-8", { ignoreBOM: true, fatal: true });

/** Decodes UTF-8. Invalid bytes become the replacement character, as in Go's JSON. */
export function utf8Text(bytes: Uint8Array): string {
  return LENIENT_DECODER.decode(bytes);
}

/**
 * Decodes bytes that are text: valid UTF-8 without a zero byte. Otherwise returns `undefined`. The text may
 * have other control characters.
 */
export function validText(bytes: Uint8Array): string | undefined {
  try {
    return bytes.includes(0) ? undefined : STRICT_DECODER.decode(bytes);
  } catch {
    return undefined;
  }
}

export function base64Text(bytes: Uint8Array): string {
  let binary = "";
  for (const byte of bytes) binary += String.fromCharCode(byte);
  return btoa(binary);
}

/** Decodes base64 to text. Returns `undefined` if the input isn't valid base64. */
export function decodeBase64Text(base64: string): string | undefined {
  try {
    return utf8Text(Uint8Array.from(atob(base64), (character) => character.charCodeAt(0)));
  } catch {
    return undefined;
  }
}

/** Returns true if the bytes begin with `prefix`. Each character code of `prefix` stands for one byte. */
export function startsWith(bytes: Uint8Array, prefix: string): boolean {
  for (let index = 0; index < prefix.length; index += 1)
    if (bytes[index] !== prefix.charCodeAt(index)) return false;
  return true;
}

export function sameBytes(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && a.every((byte, index) => byte === b[index]);
}
