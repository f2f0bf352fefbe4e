import { hexId, parseHexId } from "@quorate/base";
import * as z from "zod";
import type { BackupKey } from "./backup-key";
import { BackupCorruptError, BackupFormatError, BackupKeyError } from "./errors";
import { HISTORY_FIELDS, type BackupLineage } from "./lineage";
import { upgradeManifest, type HistoryLabel } from "./migrations/upgrade-manifest";
import {
  coarseTimestamps,
  NUMBERS_PER_TIMESTAMP,
  packTimestamps,
  unpackTimestamps,
  type RevisionTimestamp,
} from "./packed-timestamps";
import { isSealValid, appendSeal } from "./seal";

export type BackupKind = "full" | "incremental";

/** The format of new backups. */
export const BACKUP_FORMAT = 4;

/** The position of a backup in the stream of a continuous backup. See `stream.ts`. */
export interface StreamPosition {
  readonly id: string;
  /** An incremental backup has the log entries after this one, up to its `appliedIndex`. 0 in a full one. */
  readonly sinceIndex: number;
  /** The number of segments in the backup: more than 1 in a merged one. */
  readonly pieces: number;
}

/** The manifest fields that are known before the first row of a backup. */
export interface BackupHead extends Pick<BackupLineage, "lineage" | "branch" | "isLeaderless" | "starts"> {
  readonly id: string;
  readonly kind: BackupKind;
  /**
   * The backup on which an incremental one is based, and the hash of its data. A backup in a stream has none.
   */
  readonly parent: { readonly id: string; readonly sha256: string } | undefined;
  readonly stream?: StreamPosition | undefined;
  readonly cluster: string;
  readonly clusterId: bigint;
  /** The member whose state it is. */
  readonly memberId: bigint;
  readonly members: readonly { readonly id: bigint; readonly name: string; readonly learner: boolean }[];
  /** When the member opened its snapshot of the store, in milliseconds since 1970 by the agent's clock. */
  readonly createdAt: number;
  /** The version of the build that made it. */
  readonly version: string;
  /** The backup has the changes after this revision; 0: everything. */
  readonly sinceRevision: number;
}

/** The manifest fields that are known only after the last row. */
export interface BackupEnd extends Pick<BackupLineage, "endDigest" | "keyCount"> {
  readonly revision: number;
  /** -1: never compacted. */
  readonly compactRevision: number;
  readonly appliedIndex: number;
  readonly appliedTerm: number;
  readonly rows: number;
  /** Bytes of all keys and values. */
  readonly rowBytes: number;
  /** The number of existing keys; 0 in an incremental backup, which doesn't have all of them. */
  readonly keys: number;
  /**
   * HashKV of the member at `revision`; `undefined` if it wasn't requested or the member didn't return it.
   */
  readonly hashKv:
    { readonly hash: number; readonly revision: number; readonly compactRevision: number } | undefined;
  /**
   * Timestamps that say which revision was the newest at certain times, oldest first. A restore to a time
   * needs them.
   */
  readonly marks: readonly RevisionTimestamp[];
}

export type { RevisionTimestamp };

/** The description of a backup, stored beside its data. A backup without a manifest doesn't exist. */
export interface Manifest extends BackupHead, BackupEnd {
  readonly formatVersion: number;
  readonly data: { readonly bytes: number; readonly sha256: string };
  readonly encryption: { readonly algorithm: "aes-256-gcm"; readonly keyId: string } | undefined;
  /** Only in format 2. */
  readonly label?: HistoryLabel | undefined;
  /**
   * Its directory below that of the cluster, if that isn't named by its id. This is not stored, so a backup
   * may be moved.
   */
  readonly path?: string | undefined;
}

/**
 * Decides whether a manifest gets all of its `count` timestamps. The manifest that it receives has only the
 * {@link coarseTimestamps}.
 */
export type WantsTimestamps = (manifest: Manifest, count: number) => boolean;

/**
 * The part of a manifest that an agent keeps in memory for all backups. The many timestamps stay in the
 * store.
 */
export type BackupRecord = Omit<Manifest, "marks" | "members">;

export const CLUSTER_NAME = /^[A-Za-z0-9_-]{1,64}$/;
/** The size limit of a manifest: far more than a day's timestamps need, at one per second. */
export const MANIFEST_BYTES_MAX = 8 * 1024 * 1024;
const MEMBERS_MAX = 1000;
export const TIMESTAMPS_MAX = 100_000;

const id = z.string().regex(/^\d{8}t\d{6}z-\d{1,16}-(full|incr)-[0-9a-f]{8}$/);
const hex = z.string().regex(/^[0-9a-f]{1,16}$/);
const sha256 = z.string().regex(/^[0-9a-f]{64}$/);
const count = z.number().int().nonnegative();
const signed = z.number().int().min(-1);

const schema = z.strictObject({
  formatVersion: z.int().min(1),
  id,
  kind: z.enum(["full", "incremental"]),
  parent: z.strictObject({ id, sha256 }).optional(),
  stream: z
    .strictObject({ id: z.string().regex(/^[0-9a-f]{16}$/), sinceIndex: count, pieces: count.min(1) })
    .optional(),
  cluster: z.string().regex(CLUSTER_NAME),
  clusterId: hex,
  ...HISTORY_FIELDS,
  memberId: hex,
  members: z
    .array(z.strictObject({ id: hex, name: z.string().max(1024), learner: z.boolean() }))
    .max(MEMBERS_MAX),
  createdAt: count,
  version: z.string().max(256),
  sinceRevision: count,
  revision: count,
  compactRevision: signed,
  appliedIndex: count,
  appliedTerm: count,
  rows: count,
  rowBytes: count,
  keys: count,
  hashKv: z.strictObject({ hash: count, revision: count, compactRevision: signed }).optional(),
  // `z.array` would make objects for each of the numbers.
  marks: z.custom<number[]>(
    (deltas) =>
      Array.isArray(deltas) &&
      deltas.length <= NUMBERS_PER_TIMESTAMP * TIMESTAMPS_MAX &&
      deltas.every(Number.isSafeInteger),
  ),
  data: z.strictObject({ bytes: count, sha256 }),
  encryption: z.strictObject({ algorithm: z.literal("aes-256-gcm"), keyId: z.string().max(64) }).optional(),
});

/**
 * Makes the id of a new backup. Ids sort by time and contain the kind.
 *
 * @param random 8 hexadecimal digits.
 */
export function backupId(kind: BackupKind, createdAt: number, revision: number, random: string): string {
  const time = new Date(createdAt)
    .toISOString()
    .replaceAll(/[-:]|\.\d+/g, "")
    .toLowerCase();
  return `${time}-${revision}-${kind === "full" ? "full" : "incr"}-${random}`;
}

/** Returns the time, to the second, and the revision that a backup id contains. */
export function parseBackupId(
  text: string,
): { readonly time: number; readonly revision: number } | undefined {
  return isBackupId(text) ? { time: parseTimeOfName(text), revision: Number(text.split("-")[1]) } : undefined;
}

/**
 * Parses the time at the start of a backup id or of a segment directory's name, in milliseconds since 1970.
 */
export function parseTimeOfName(name: string): number {
  return Date.parse(name.replace(/^(....)(..)(..)t(..)(..)(..)z.*/, "$1-$2-$3T$4:$5:$6Z"));
}

/** True if {@link backupId} could have made this id. Only such ids become part of a name. */
export function isBackupId(text: string): boolean {
  return id.safeParse(text).success;
}

/**
 * Encodes a manifest as JSON, followed by a line that authenticates it: a hash, or an HMAC for an encrypted
 * backup.
 *
 * @param key The key of the backup; `undefined` if it isn't encrypted.
 */
export function encodeManifest(manifest: Manifest, key: BackupKey | undefined): Uint8Array {
  const { label: _label, path: _path, lineage, marks, ...rest } = manifest;
  const { mark, ancestors, outlived, origin } = lineage ?? {};
  const body = JSON.stringify(
    { ...rest, lineage: lineage && { mark, ancestors, outlived, origin }, marks: packTimestamps(marks) },
    (_, value: unknown) => (typeof value === "bigint" ? hexId(value) : value),
  );
  return appendSeal(body, key);
}

/**
 * @param name The stored name. The manifest must have the same id.
 * @param key Without it the manifest of an encrypted backup is read but not authenticated.
 * @throws {BackupCorruptError} The manifest was changed or is incomplete.
 * @throws {BackupFormatError} A newer build wrote it.
 * @throws {BackupKeyError} It was made with another key, or without one.
 */
export function decodeManifest(
  name: string,
  bytes: Uint8Array,
  key: BackupKey | undefined,
  wantsTimestamps: WantsTimestamps = () => true,
): Manifest {
  const text = Buffer.from(bytes).toString("utf8");
  const newlineIndex = text.indexOf("\n");
  if (newlineIndex < 0 || !text.endsWith("\n"))
    throw new BackupCorruptError(name, "its manifest is cut short");
  const body = text.slice(0, newlineIndex);
  const { timestampDeltas: steps, ...manifest } = parse(name, body);
  const { encryption } = manifest;
  // Otherwise somebody without the key could replace an encrypted backup by an unencrypted one.
  if (encryption === undefined && key !== undefined) throw notEncryptedError(name);
  const canAuthenticate = encryption === undefined || key !== undefined;
  if (canAuthenticate && !isSealValid(body, text.slice(newlineIndex + 1, -1), keyOfBackup(manifest, key)))
    throw new BackupCorruptError(name, "its manifest was changed");
  if (manifest.id !== name) throw new BackupCorruptError(name, `its manifest is that of ${manifest.id}`);
  return wantsTimestamps(manifest, steps.length / NUMBERS_PER_TIMESTAMP)
    ? { ...manifest, marks: unpackTimestamps(steps) }
    : manifest;
}

/**
 * Returns the one of `keys` with which a backup was encrypted.
 *
 * @throws {BackupKeyError} It is none of them.
 */
export function keyOfBackup(
  { id, encryption }: Pick<Manifest, "id" | "encryption">,
  keys: BackupKey | undefined,
): BackupKey | undefined {
  if (encryption === undefined || keys === undefined) return keys;
  const key = keys.findById(encryption.keyId);
  if (key !== undefined) return key;
  throw new BackupKeyError(
    id,
    `it is encrypted with another key (${encryption.keyId}, and the key file has ${keys.ids.join(", ")}). Add that key as a line of the file`,
  );
}

/** Returns the error for an unencrypted backup. With a key, only encrypted backups are accepted. */
export function notEncryptedError(name: string): BackupKeyError {
  return new BackupKeyError(
    name,
    "it is not encrypted, so the key does not vouch for it. To use a backup from before the key, leave the key out and name it with --backup. Or delete it",
  );
}

function parse(name: string, body: string): Manifest & { readonly timestampDeltas: readonly number[] } {
  let json: unknown;
  try {
    json = JSON.parse(body);
  } catch {
    throw new BackupCorruptError(name, "its manifest is no JSON");
  }
  const version = (json as { formatVersion?: unknown } | null)?.formatVersion;
  if (typeof version === "number" && version > BACKUP_FORMAT) throw new BackupFormatError(name, version);
  const { json: upgraded, label } = upgradeManifest(json);
  const parsed = schema.safeParse(upgraded);
  if (!parsed.success) {
    const [issue] = parsed.error.issues;
    throw new BackupCorruptError(
      name,
      `its manifest is invalid at ${issue?.path.join(".")}: ${issue?.message}`,
    );
  }
  const { clusterId, memberId, members, parent, lineage, hashKv, encryption, ...rest } = parsed.data;
  const hasPredecessor = rest.stream ? rest.sinceRevision > 0 : parent !== undefined;
  if (rest.stream && parent) throw new BackupCorruptError(name, "its manifest names a parent in a stream");
  if ((rest.kind === "incremental") !== hasPredecessor || (!hasPredecessor && rest.sinceRevision > 0))
    throw new BackupCorruptError(name, "its manifest has no parent");
  return {
    ...rest,
    timestampDeltas: rest.marks,
    marks: coarseTimestamps(rest.marks),
    ...(label && { label }),
    ...(lineage && { lineage: { ...lineage, clusterId: parseHexId(clusterId) } }),
    parent,
    hashKv,
    encryption,
    clusterId: parseHexId(clusterId),
    memberId: parseHexId(memberId),
    members: members.map((member) => ({ ...member, id: parseHexId(member.id) })),
  };
}
