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

/** What `prepared.json` says about the copy in `state/` beside it. */
export interface PreparedRecord {
  /** Names the member and the cluster, and ties the copy to their log. */
  readonly bookmark: LogBookmark;
  /** The copy has come at least this far. */
  readonly progress: CopyProgress;
  /**
   * Size and time of the files that must not change. Reading them would take as long as the store is large.
   */
  readonly files: Readonly<Record<string, string>>;
  /** No process had the copy open, so no file may be missing. */
  readonly isClosed: boolean;
}

export type PreparedVerdict =
  | { readonly kind: "none" }
  | { readonly kind: "unusable"; readonly why: string }
  /** `prepare` can go on with a half-made copy. */
  | { readonly kind: "usable" | "half-made"; readonly record: PreparedRecord };

/** The checksum covers the text of the record, so it also vouches for the record's fields. */
const PREPARED_JSON = {
  format: FORMATS.prepared,
  schema: z
    .object({ checksum: z.number(), record: z.custom<PreparedRecord>() })
    .refine(({ checksum, record }) => checksum === checksumOf(record)),
};

export const RECORD_FILE = "prepared.json";
export const INCOMPLETE_REASON = "they are half made";
const TABLE_FILE = /\.(?:sst|blob)$/;
/** Matches RocksDB's info logs and its lock file, which may change. */
const VOLATILE_FILE = /^(?:LOG|LOCK)/;

/** The directory of the prepared data in a directory of etcd. */
export function preparedDirectory(directory: string): string {
  return join(directory, TAKEOVER_SUBDIRECTORY, "prepared");
}

/** The process that uses the prepared data locks this file. */
export function preparedLock(directory: string): string {
  return `${preparedDirectory(directory)}.lock`;
}

/** Writes the file and syncs it. The copy must be durable as far as `progress` says. */
export function writePrepared(directory: string, fields: Omit<PreparedRecord, "files">): void {
  const preparedPath = preparedDirectory(directory);
  const isListed = (name: string): boolean =>
    fields.isClosed ? !VOLATILE_FILE.test(name) : TABLE_FILE.test(name);
  // The engine may still write the tables of an open store. Those that a record of the closed store has
  // listed are complete.
  const complete = fields.isClosed ? undefined : readPrepared(directory);
  const names = typeof complete === "object" ? Object.keys(complete.files) : [];
  const files = (fields.isClosed ? readdirSync(join(preparedPath, "state")) : names)
    .filter(isListed)
    .flatMap((name) => {
      const stamp = fileStamp(join(preparedPath, "state", name));
      return stamp === undefined ? [] : [[name, stamp] as const];
    });
  const record: PreparedRecord = { ...fields, files: Object.fromEntries(files) };
  writeJsonFile(join(preparedPath, RECORD_FILE), PREPARED_JSON, { checksum: checksumOf(record), record });
}

/** @returns Why there is no usable record, as a text. */
export function readPrepared(directory: string): PreparedRecord | string {
  const path = join(preparedDirectory(directory), RECORD_FILE);
  try {
    return readJsonFile(path, PREPARED_JSON)?.record ?? INCOMPLETE_REASON;
  } catch (error) {
    if (error instanceof StorageFormatError) return error.message;
    if ((error as NodeJS.ErrnoException).code === "EACCES") return `this user may not read ${path}`;
    return `they are corrupt: ${RECORD_FILE} has changed`;
  }
}

/** From where etcd's log can be read, if the directory was prepared. */
export function preparedBookmark(directory: string): LogBookmark | undefined {
  const record = readPrepared(directory);
  return typeof record === "string" ? undefined : record.bookmark;
}

/** Decides whether the prepared data belong to what etcd has now. Changes nothing, and reads no keys. */
export function checkPreparedData(directory: string, etcd: EtcdDirectory): PreparedVerdict {
  if (!existsSync(preparedDirectory(directory))) return { kind: "none" };
  const record = readPrepared(directory);
  if (typeof record === "string") return { kind: "unusable", why: record };
  const why = ownerProblem(record, etcd) ?? fileProblem(directory, record) ?? historyProblem(record, etcd);
  if (why !== undefined) return { kind: "unusable", why };
  return { kind: record.progress.wholeAt === undefined ? "half-made" : "usable", record };
}

/**
 * Why prepared data have failed. The store's own text about corruption would tell the operator to replace the
 * member.
 */
export function whyUnusable(error: unknown): string {
  return error instanceof StorageCorruptionError
    ? `they are corrupt (${messageOf(error.cause ?? error)})`
    : messageOf(error);
}

function ownerProblem(
  { bookmark: { memberId, clusterId } }: PreparedRecord,
  etcd: EtcdDirectory,
): string | undefined {
  if (clusterId !== hexId(etcd.clusterId)) return `they are of another cluster, ${clusterId}`;
  return memberId === hexId(etcd.memberId) ? undefined : `they are of another member, ${memberId}`;
}

function fileProblem(directory: string, { files, isClosed }: PreparedRecord): string | undefined {
  for (const [name, stamp] of Object.entries(files)) {
    const actual = fileStamp(join(preparedDirectory(directory), "state", name));
    if (actual === undefined && isClosed) return `they are corrupt: state/${name} is missing`;
    if (actual !== undefined && actual !== stamp)
      return `they are corrupt, or were copied: state/${name} has changed`;
  }
  return undefined;
}

/** A restored cluster has the ids of the former one, so only its log or its rows tell it apart. */
function historyProblem({ bookmark, progress }: PreparedRecord, etcd: EtcdDirectory): string | undefined {
  const relation = etcd.withStore((store) => compareHistory(progress, store));
  if (relation === "other") return OTHER_HISTORY_REASON;
  if (etcd.hasBookmark(bookmark)) return undefined;
  if (!etcd.hasPurged(bookmark)) return "etcd's log does not go on from them: it was replaced since";
  return relation === "same"
    ? undefined
    : "they are too old: neither etcd's log nor its history reaches back to them";
}

function fileStamp(path: string): string | undefined {
  const stats = statSync(path, { bigint: true, throwIfNoEntry: false });
  return stats && `${stats.size} ${stats.mtimeNs}`;
}

function checksumOf(record: PreparedRecord): number {
  return crc32(utf8(JSON.stringify(record)));
}
