const STRICT_UTF8_DECODER = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/**
 * Decodes bytes as UTF-8 text. Returns `undefined` if they are invalid UTF-8, or contain control characters
 * other than tabs and line breaks.
 */
export function decodePlainText(bytes: Uint8Array): string | undefined {
  try {
    const text = STRICT_UTF8_DECODER.decode(bytes);
    return /[^\P{Cc}\t\n\r]/u.test(text) ? undefined : text;
  } catch {
    return undefined;
  }
}
