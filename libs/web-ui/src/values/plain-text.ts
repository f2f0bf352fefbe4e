const DECODER = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/**
 * Returns `undefined` unless the bytes are UTF-8 without control characters other than tabs and line ends.
 */
export function decodePlainText(bytes: Uint8Array): string | undefined {
  try {
    const text = DECODER.decode(bytes);
    return /[^\P{Cc}\t\n\r]/u.test(text) ? undefined : text;
  } catch {
    return undefined;
  }
}
