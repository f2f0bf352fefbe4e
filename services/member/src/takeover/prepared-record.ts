/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
import { existsSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { crc32, hexId, messageOf, utf8 } from "@quorate/base";
import type { LogBookmark } from "@quorate/etcd-data";
import { FORMATS } from "@quorate/raft-node";
import { StorageCorruptionError, readJsonFile, StorageFormatError, writeJsonFile } from "@quorate/storage";
import * as z from "zod";
import { TAKEOVER_SUBDIRECTORY } from "@quorate/member-directory";
import type { EtcdDirectory } from "./etcd-directory";
import { OTHER_HISTORY_REASON, compareHistory, type CopyProgress } from "./history-copy";

/**
 * The contents of `prepared.json`. The file describes the copy of etcd's data that was made ahead of a
 * takeover, in the adjacent directory `state/`.
 */
export interface PreparedRecord {
  /**
   * The resume point in etcd's WAL. It includes the member id and cluster id, and so ties the copy to that
   * WAL.
   */
  readonly bookmark: LogBookmark;
  /** The last recorded progress. The copy on disk may be further ahead. */
  readonly progress: CopyProgress;
  /**
   * The size and modification time of each store file that must not change, by file name. Checksums aren't
   * used, because they would require reading the whole store.
   */
  readonly files: Readonly<Record<string, string>>;
  /**
   * True if no process had the copy open when this record was written. Then none of `files` may be missing.
   */
  readonly isClosed: boolean;
}

/** Whether a data directory has a usable copy of etcd's data from `quorate takeover prepare`. */
export type PreparedVerdict =
  | { readonly kind: "none" }
  | { readonly kind: "unusable"; readonly why: string }
  /** "half-made": the copy is incomplete, and `quorate takeover prepare` can resume it. */
  | { readonly kind: "usable" | "half-made"; readonly record: PreparedRecord };

/**
 * The format of `prepared.json`. The record's fields aren't validated one by one, because the checksum covers
 * their JSON text.
 */
const PREPARED_FILE_FORMAT = {
  format: FORMATS.prepared,
  schema: z
    .object({ checksum: z.number(), record: z.custom<PreparedRecord>() })
    .refine(({ checksum, record }) => checksum === checksumOf(record)),
};

/** The file that describes the copy of etcd's data that `quorate takeover prepare` has made. */
export const RECORD_FILE = "prepared.json";
/** The reason to show if the data that were copied ahead of a takeover are incomplete. */
export const INCOMPLETE_REASON = "they are half made";
const ROCKSDB_DATA_FILE_PATTERN = /\.(?:sst|blob)$/;
/** Matches RocksDB's info logs and its lock file, which may change. */
const VOLATILE_FILE_PATTERN = /^(?:LOG|LOCK)/;

/** Returns where etcd's data are copied ahead of a takeover, inside etcd's data directory. */
export function preparedDirectory(directory: string): string {
  return join(directory, TAKEOVER_SUBDIRECTORY, "prepared");
}

/** Returns the path of the lock file that a process holds while it uses the prepared copy of etcd's data. */
export function preparedLock(directory: string): string {
  return `${preparedDirectory(directory)}.lock`;
}

/** Writes and syncs `prepared.json`. The copied data must already be durable up to `fields.progress`. */
export function writePrepared(directory: string, fields: Omit<PreparedRecord, "files">): void {
  const preparedPath = preparedDirectory(directory);
  const mustStayUnchanged = (name: string): boolean =>
    fields.isClosed ? !VOLATILE_FILE_PATTERN.test(name) : ROCKSDB_DATA_FILE_PATTERN.test(name);
  // While the store is open, RocksDB may still be writing table files. So list only the files of the previous
  // record: those were listed when the store was closed, and are complete.
  const previousRecord = fields.isClosed ? undefined : readPrepared(directory);
  const previousFileNames = typeof previousRecord === "object" ? Object.keys(previousRecord.files) : [];
  const files = (fields.isClosed ? readdirSync(join(preparedPath, "state")) : previousFileNames)
    .filter(mustStayUnchanged)
    .flatMap((name) => {
      const sizeAndMtime = readSizeAndMtime(join(preparedPath, "state", name));
      return sizeAndMtime === undefined ? [] : [[name, sizeAndMtime] as const];
    });
  const record: PreparedRecord = { ...fields, files: Object.fromEntries(files) };
  writeJsonFile(join(preparedPath, RECORD_FILE), PREPARED_FILE_FORMAT, {
    checksum: checksumOf(record),
    record,
  });
}

/** Reads `prepared.json`. If the file is missing or unusable, returns the reason as a string. */
export function readPrepared(directory: string): PreparedRecord | string {
  const path = join(preparedDirectory(directory), RECORD_FILE);
  try {
    return readJsonFile(path, PREPARED_FILE_FORMAT)?.record ?? INCOMPLETE_REASON;
  } catch (error) {
    if (error instanceof StorageFormatError) return error.message;
    if ((error as NodeJS.ErrnoException).code === "EACCES") return `this user may not read ${path}`;
    return `they are corrupt: ${RECORD_FILE} has changed`;
  }
}

/**
 * Returns the position at which reading etcd's WAL can resume, if `quorate takeover prepare` has recorded
 * one.
 */
export function preparedBookmark(directory: string): LogBookmark | undefined {
  const record = readPrepared(directory);
  return typeof record === "string" ? undefined : record.bookmark;
}

/**
 * Checks whether the copy from `quorate takeover prepare` still matches etcd's current data. Changes nothing,
 * and reads no keys.
 */
export function checkPreparedData(directory: string, etcd: EtcdDirectory): PreparedVerdict {
  if (!existsSync(preparedDirectory(directory))) return { kind: "none" };
  const record = readPrepared(directory);
  if (typeof record === "string") return { kind: "unusable", why: record };
  const problem =
    findIdentityMismatch(record, etcd) ??
    findChangedFile(directory, record) ??
    findHistoryMismatch(record, etcd);
  if (problem !== undefined) return { kind: "unusable", why: problem };
  return { kind: record.progress.wholeAt === undefined ? "half-made" : "usable", record };
}

/**
 * Describes an error that makes the prepared copy of etcd's data unusable. The message of a
 * `StorageCorruptionError` isn't used, because it would wrongly tell the operator to replace the member.
 */
export function whyUnusable(error: unknown): string {
  return error instanceof StorageCorruptionError
    ? `they are corrupt (${messageOf(error.cause ?? error)})`
    : messageOf(error);
}

function findIdentityMismatch(
  { bookmark: { memberId, clusterId } }: PreparedRecord,
  etcd: EtcdDirectory,
): string | undefined {
  if (clusterId !== hexId(etcd.clusterId)) return `they are of another cluster, ${clusterId}`;
  return memberId === hexId(etcd.memberId) ? undefined : `they are of another member, ${memberId}`;
}

function findChangedFile(directory: string, { files, isClosed }: PreparedRecord): string | undefined {
  for (const [name, recordedSizeAndMtime] of Object.entries(files)) {
    const actualSizeAndMtime = readSizeAndMtime(join(preparedDirectory(directory), "state", name));
    if (actualSizeAndMtime === undefined && isClosed) return `they are corrupt: state/${name} is missing`;
    if (actualSizeAndMtime !== undefined && actualSizeAndMtime !== recordedSizeAndMtime)
      return `they are corrupt, or were copied: state/${name} has changed`;
  }
  return undefined;
}

/**
 * Returns why the copy doesn't match etcd's history, or `undefined` if it matches. Comparing ids is not
 * enough: a cluster that was restored from a snapshot has the same ids as before. Only its WAL or its
 * database rows reveal the restore.
 */
function findHistoryMismatch(
  { bookmark, progress }: PreparedRecord,
  etcd: EtcdDirectory,
): string | undefined {
  const historyComparison = etcd.withStore((store) => compareHistory(progress, store));
  if (historyComparison === "other") return OTHER_HISTORY_REASON;
  if (etcd.hasBookmark(bookmark)) return undefined;
  if (!etcd.hasPurged(bookmark)) return "etcd's log does not go on from them: it was replaced since";
  return historyComparison === "same"
    ? undefined
    : "they are too old: neither etcd's log nor its history reaches back to them";
}

function readSizeAndMtime(path: string): string | undefined {
  const stats = statSync(path, { bigint: true, throwIfNoEntry: false });
  return stats && `${stats.size} ${stats.mtimeNs}`;
}

function checksumOf(record: PreparedRecord): number {
  return crc32(utf8(JSON.stringify(record)));
}
