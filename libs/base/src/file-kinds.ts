import { binaryString } from "./bytes";

/** The bytes at the start of a file that tell its kind. */
export const FILE_HEAD_BYTES = 512;

const KINDS: readonly (readonly [offset: number, mark: string, kind: string])[] = [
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

/** Names a well-known kind of file, such as "a gzip archive", for somebody who gave the wrong file. */
export function fileKindOf(bytes: Uint8Array): string | undefined {
  const head = binaryString(bytes.subarray(0, FILE_HEAD_BYTES));
  return KINDS.find(([offset, mark]) => head.startsWith(mark, offset))?.[2];
}

/** UTF-16 shows by its byte order mark, or by the zero byte of a first character in ASCII. */
export function textEncodingOf([first, second]: Uint8Array): "utf-8" | "utf-16le" | "utf-16be" {
  if ((first === 0xff && second === 0xfe) || (first !== 0 && second === 0)) return "utf-16le";
  if ((first === 0xfe && second === 0xff) || (first === 0 && second !== 0)) return "utf-16be";
  return "utf-8";
}

/** Returns the text of a file as any editor saves it, without a byte order mark and with `\n` as line ends. */
export function editedText(bytes: Uint8Array): string {
  return new TextDecoder(textEncodingOf(bytes)).decode(bytes).replace(/\r\n?/g, "\n");
}
