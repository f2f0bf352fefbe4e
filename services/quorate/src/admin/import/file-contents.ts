import { createHash } from "node:crypto";
import { decodeTextFile, FILE_HEAD_BYTES, detectFileKind, bytesToHex } from "@quorate/base";
import {
  CorruptDatabaseError,
  DatabaseReader,
  isDatabase,
  type InputFile,
  hasSnapshotDigest,
  SNAPSHOT_DIGEST_BYTES,
} from "@quorate/etcd-data";
import { DecodeError } from "@quorate/protocol";
import { CommandError } from "../../terminal/command-error";
import { EtcdContents } from "./etcd-contents";
import { ExportedContents } from "./exported-contents";
import { readNumberedLines } from "./file-lines";
import type { ImportSource } from "./import-source";
import { refuseStaleDatabase, type StaleFlags } from "./stale-database";
import { HandwrittenContents } from "./handwritten-contents";

/**
 * Detects the format of a file, and checks its contents.
 *
 * @throws {CommandError} The file is corrupt, or its format can't be imported.
 */
export function openImportSource(
  file: InputFile,
  options: StaleFlags & { readonly checkHash: boolean },
): ImportSource {
  // A size of 0 may also mean a pipe. A pipe is rejected, because the import reads the file twice.
  if (file.size === 0) throw unsupportedFileError(file, "empty, or a pipe");
  const fileHead = file.readAt(0, FILE_HEAD_BYTES);
  const headText = decodeTextFile(fileHead).trimStart();
  const fileKind = detectFileKind(fileHead);
  if (fileKind === undefined && headText.startsWith("{")) return openJsonLines(file, options);
  // Check for an archive first. A tar archive may contain a database at the offset of bbolt's second meta
  // page, and would then be mistaken for a database.
  if (fileKind?.endsWith("archive") !== true && isDatabase(file.readAt)) {
    if (options.checkHash) checkSnapshotDigest(file);
    return withCorruptionErrors(file.path, () => {
      const reader = new DatabaseReader(file);
      refuseStaleDatabase(file, reader, options);
      return new EtcdContents(reader);
    });
  }
  if (fileKind !== undefined) throw unsupportedFileError(file, fileKind);
  if (/[^\P{Cc}\s]/u.test(headText)) throw unsupportedFileError(file, "binary data of an unknown kind");
  if (headText === "") throw unsupportedFileError(file, "blank");
  throw unsupportedFileError(
    file,
    headText.startsWith("[") ? "text that begins like a JSON array" : "text, but not lines of JSON",
  );
}

function openJsonLines(file: InputFile, options: { readonly checkHash: boolean }): ImportSource {
  const [firstLine] = readNumberedLines(file);
  const firstLineText = firstLine?.text.trim() ?? "";
  if (/^\{\s*"header"\s*:/.test(firstLineText))
    throw unsupportedFileError(file, "the output of `get -w json`");
  if (firstLineText === "{") throw unsupportedFileError(file, "JSON that is spread over several lines");
  const isExport =
    /[{,]\s*"format"\s*:/.test(firstLineText) && !/[{,]\s*"key(?:Base64)?"\s*:/.test(firstLineText);
  return isExport ? new ExportedContents(file, options) : new HandwrittenContents(file);
}

function unsupportedFileError({ path }: InputFile, contentDescription: string): CommandError {
  return new CommandError([
    `Cannot import ${path}: it is ${contentDescription}.`,
    'Give a file of `quorate export` or `etcdctl snapshot save`, or one with {"key": "…", "value": "…"} on each line.',
  ]);
}

/**
 * Runs `read`, and reports a corrupt database as an error of the command.
 *
 * @throws {CommandError} The file is corrupt.
 */
function withCorruptionErrors<T>(path: string, read: () => T): T {
  try {
    return read();
  } catch (cause) {
    if (!(cause instanceof CorruptDatabaseError || cause instanceof DecodeError)) throw cause;
    throw new CommandError(`Cannot import ${path}: ${cause.message}`, 1, { cause });
  }
}

const READ_CHUNK_BYTES = 1024 * 1024;

/**
 * Checks the digest at the end of an etcd snapshot.
 *
 * @throws {CommandError} The digest is missing or wrong.
 */
export function checkSnapshotDigest({
  path,
  size,
  readAt,
}: Pick<InputFile, "path" | "size" | "readAt">): void {
  if (!hasSnapshotDigest(size)) {
    throw new CommandError(
      `${path} has no digest at its end. \`etcdctl snapshot save\` adds one, so this file is incomplete, is not a snapshot, or is a copied database ` +
        "file. For the database of a stopped etcd, add --skip-hash-check",
    );
  }
  const digest = createHash("sha256");
  const digestOffset = size - SNAPSHOT_DIGEST_BYTES;
  for (let offset = 0; offset < digestOffset; offset += READ_CHUNK_BYTES)
    digest.update(readAt(offset, Math.min(READ_CHUNK_BYTES, digestOffset - offset)));
  if (digest.digest("hex") !== bytesToHex(readAt(digestOffset, SNAPSHOT_DIGEST_BYTES)))
    throw new CommandError(`${path} is corrupt: its digest does not match its contents`);
}
