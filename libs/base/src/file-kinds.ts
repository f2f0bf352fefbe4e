import { binaryString } from "./bytes";

/** How many bytes at the start of a file are needed to detect its type. */
export const FILE_HEAD_BYTES = 512;

const MAGIC_NUMBERS: readonly (readonly [offset: number, magic: string, kind: string])[] = [
  [0, "\x1f\x8b", "a gzip archive"],
  [0, "\x28\xb5\x2f\xfd", "a zstd archive"],
  [0, "\xfd7zXZ\0", "an xz archive"],
  [4, "1AY&SY", "a bzip2 archive"],
  [0, "PK\x03\x04", "a zip archive"],
  [257, "ustar", "a tar archive"],
  [0, "%PDF-", "a PDF document"],
  [0, "SQLite format 3\0", "an SQLite database"],
  [0, "-----BEGIN ", "a certificate or key in PEM format"],
  [0, "QRTBACKUP", "a part of a Quorate backup"],
  [0, '{"formatVersion":', "a part of a Quorate backup"],
  [16, "\xed\xda\x0c\xed", "a snapshot or database of etcd"],
];

/**
 * Detects a well-known file type by its magic number, and returns a description such as "a gzip archive".
 * Error messages include the description when a user has passed the wrong file.
 */
export function detectFileKind(bytes: Uint8Array): string | undefined {
  const startOfFile = binaryString(bytes.subarray(0, FILE_HEAD_BYTES));
  return MAGIC_NUMBERS.find(([offset, magic]) => startOfFile.startsWith(magic, offset))?.[2];
}

/**
 * Detects the encoding of a text file. UTF-16 is recognized by its byte order mark, or by the zero byte of a
 * leading ASCII character.
 */
export function detectTextEncoding([firstByte, secondByte]: Uint8Array): "utf-8" | "utf-16le" | "utf-16be" {
  if ((firstByte === 0xff && secondByte === 0xfe) || (firstByte !== 0 && secondByte === 0)) return "utf-16le";
  if ((firstByte === 0xfe && secondByte === 0xff) || (firstByte === 0 && secondByte !== 0)) return "utf-16be";
  return "utf-8";
}

/**
 * Decodes a text file that any editor may have saved, in UTF-8 or UTF-16. Removes the byte order mark, and
 * normalizes line ends to `\n`.
 */
export function decodeTextFile(bytes: Uint8Array): string {
  return new TextDecoder(detectTextEncoding(bytes)).decode(bytes).replace(/\r\n?/g, "\n");
}
