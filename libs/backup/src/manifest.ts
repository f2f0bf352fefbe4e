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

/**
 * The position of a backup in a stream, which is the unbroken series of backups that a continuous backup
 * writes. See `stream.ts`.
 */
export interface StreamPosition {
  /** The id of the stream, which all of its backups share. */
  readonly id: string;
  /**
   * An incremental backup has the log entries after this index, up to its `appliedIndex`. The value is 0 in a
   * full backup.
   */
  readonly sinceIndex: number;
  /** The number of continuous-backup segments in the backup. It is more than 1 in a merged backup. */
  readonly pieces: number;
}

/** The manifest fields that are known before the first row of a backup. */
export interface BackupHead extends Pick<BackupLineage, "lineage" | "branch" | "isLeaderless" | "starts"> {
  readonly id: string;
  readonly kind: BackupKind;
  /**
   * The backup on which this incremental backup is based, and the hash of that backup's data. The backups
   * that a continuous backup writes have no parent.
   */
  readonly parent: { readonly id: string; readonly sha256: string } | undefined;
  /** The backup's position in the series of a continuous backup. Missing for other backups. */
  readonly stream?: StreamPosition | undefined;
  readonly cluster: string;
  readonly clusterId: bigint;
  /** The id of the member from which the backup was read. */
  readonly memberId: bigint;
  readonly members: readonly { readonly id: bigint; readonly name: string; readonly learner: boolean }[];
  /** When the member opened its snapshot of the store, in milliseconds since 1970 by the agent's clock. */
  readonly createdAt: number;
  /** The version of the build that made the backup. */
  readonly version: string;
  /** The backup has the changes after this revision. The value is 0 in a full backup. */
  readonly sinceRevision: number;
}

/** The manifest fields that are known only after the last row. */
export interface BackupEnd extends Pick<BackupLineage, "endDigest" | "keyCount"> {
  readonly revision: number;
  /** The store's compact revision, or -1 if the store was never compacted. */
  readonly compactRevision: number;
  readonly appliedIndex: number;
  readonly appliedTerm: number;
  /** The number of database rows in the backup. */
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
  /** Identifies the backup's cluster history. Only manifests of format 2 have this label. */
  readonly label?: HistoryLabel | undefined;
  /**
   * Where the backup was found: its directory, relative to the cluster's directory. `undefined` if the
   * directory's name is just the backup id. This field is not written to the manifest file, so moving a
   * backup doesn't make its manifest wrong.
   */
  readonly path?: string | undefined;
}

/**
 * Decides whether all timestamps of a manifest are decoded. `count` is their total number. The `manifest`
 * argument holds only a sample of them (see {@link coarseTimestamps}).
 */
export type WantsTimestamps = (manifest: Manifest, count: number) => boolean;

/**
 * A manifest without its timestamps and its member list. An agent keeps such a record of every backup in
 * memory. The timestamps are left out because there are many of them.
 */
export type BackupRecord = Omit<Manifest, "marks" | "members">;

export const CLUSTER_NAME_PATTERN = /^[A-Za-z0-9_-]{1,64}$/;
/** The size limit of a manifest: far more than a day's timestamps need, at one per second. */
export const MANIFEST_BYTES_MAX = 8 * 1024 * 1024;
const MEMBERS_MAX = 1000;
/** The maximum number of timestamps in one manifest. */
export const TIMESTAMPS_MAX = 100_000;

const backupIdSchema = z.string().regex(/^\d{8}t\d{6}z-\d{1,16}-(full|incr)-[0-9a-f]{8}$/);
const hexIdSchema = z.string().regex(/^[0-9a-f]{1,16}$/);
const sha256Schema = z.string().regex(/^[0-9a-f]{64}$/);
const nonNegativeInt = z.number().int().nonnegative();
const compactRevisionSchema = z.number().int().min(-1);

const manifestSchema = z.strictObject({
  formatVersion: z.int().min(1),
  id: backupIdSchema,
  kind: z.enum(["full", "incremental"]),
  parent: z.strictObject({ id: backupIdSchema, sha256: sha256Schema }).optional(),
  stream: z
    .strictObject({
      id: z.string().regex(/^[0-9a-f]{16}$/),
      sinceIndex: nonNegativeInt,
      pieces: nonNegativeInt.min(1),
    })
    .optional(),
  cluster: z.string().regex(CLUSTER_NAME_PATTERN),
  clusterId: hexIdSchema,
  ...HISTORY_FIELDS,
  memberId: hexIdSchema,
  members: z
    .array(z.strictObject({ id: hexIdSchema, name: z.string().max(1024), learner: z.boolean() }))
    .max(MEMBERS_MAX),
  createdAt: nonNegativeInt,
  version: z.string().max(256),
  sinceRevision: nonNegativeInt,
  revision: nonNegativeInt,
  compactRevision: compactRevisionSchema,
  appliedIndex: nonNegativeInt,
  appliedTerm: nonNegativeInt,
  rows: nonNegativeInt,
  rowBytes: nonNegativeInt,
  keys: nonNegativeInt,
  hashKv: z
    .strictObject({ hash: nonNegativeInt, revision: nonNegativeInt, compactRevision: compactRevisionSchema })
    .optional(),
  // A custom check is used, because `z.array` would allocate objects for each of the many numbers.
  marks: z.custom<number[]>(
    (deltas) =>
      Array.isArray(deltas) &&
      deltas.length <= NUMBERS_PER_TIMESTAMP * TIMESTAMPS_MAX &&
      deltas.every(Number.isSafeInteger),
  ),
  data: z.strictObject({ bytes: nonNegativeInt, sha256: sha256Schema }),
  encryption: z.strictObject({ algorithm: z.literal("aes-256-gcm"), keyId: z.string().max(64) }).optional(),
});

/**
 * Makes the id of a new backup. Ids sort by time and contain the kind.
 *
 * @param randomSuffix 8 hexadecimal digits.
 */
export function backupId(
  kind: BackupKind,
  createdAt: number,
  revision: number,
  randomSuffix: string,
): string {
  const time = new Date(createdAt)
    .toISOString()
    .replaceAll(/[-:]|\.\d+/g, "")
    .toLowerCase();
  return `${time}-${revision}-${kind === "full" ? "full" : "incr"}-${randomSuffix}`;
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

/** True if {@link backupId} could have made this id. Only such ids are used in blob names. */
export function isBackupId(text: string): boolean {
  return backupIdSchema.safeParse(text).success;
}

/**
 * Encodes a manifest as JSON, followed by a line that authenticates it: a hash, or an HMAC for an encrypted
 * backup.
 *
 * @param key The key of the backup; `undefined` if it isn't encrypted.
 */
export function encodeManifest(manifest: Manifest, key: BackupKey | undefined): Uint8Array {
  const { label: _label, path: _path, lineage, marks, ...otherFields } = manifest;
  const { mark: clusterNonce, ancestors, outlived, origin } = lineage ?? {};
  const body = JSON.stringify(
    {
      ...otherFields,
      lineage: lineage && { mark: clusterNonce, ancestors, outlived, origin },
      marks: packTimestamps(marks),
    },
    (_, value: unknown) => (typeof value === "bigint" ? hexId(value) : value),
  );
  return appendSeal(body, key);
}

/**
 * Parses and authenticates a stored manifest.
 *
 * @param expectedId The backup id under which the manifest is stored. The manifest must have the same id.
 * @param key The encryption key. Without it, the manifest of an encrypted backup is read but not
 *   authenticated.
 * @throws {BackupCorruptError} The manifest was changed or is incomplete.
 * @throws {BackupFormatError} A newer build wrote the manifest.
 * @throws {BackupKeyError} The backup was made with another key, or without a key.
 */
export function decodeManifest(
  expectedId: string,
  bytes: Uint8Array,
  key: BackupKey | undefined,
  wantsTimestamps: WantsTimestamps = () => true,
): Manifest {
  const text = Buffer.from(bytes).toString("utf8");
  const newlineIndex = text.indexOf("\n");
  if (newlineIndex < 0 || !text.endsWith("\n"))
    throw new BackupCorruptError(expectedId, "its manifest is cut short");
  const body = text.slice(0, newlineIndex);
  const { timestampDeltas, ...manifest } = parseManifestJson(expectedId, body);
  const { encryption } = manifest;
  // If a key is given, unencrypted backups are refused. Otherwise somebody without the key could replace an
  // encrypted backup with an unencrypted backup.
  if (encryption === undefined && key !== undefined) throw notEncryptedError(expectedId);
  const canAuthenticate = encryption === undefined || key !== undefined;
  if (canAuthenticate && !isSealValid(body, text.slice(newlineIndex + 1, -1), keyOfBackup(manifest, key)))
    throw new BackupCorruptError(expectedId, "its manifest was changed");
  if (manifest.id !== expectedId)
    throw new BackupCorruptError(expectedId, `its manifest is that of ${manifest.id}`);
  return wantsTimestamps(manifest, timestampDeltas.length / NUMBERS_PER_TIMESTAMP)
    ? { ...manifest, marks: unpackTimestamps(timestampDeltas) }
    : manifest;
}

/**
 * Returns the key with which a backup was encrypted. It is the current key or one of the former keys in
 * `keyWithFormerKeys`.
 *
 * @throws {BackupKeyError} The backup was encrypted with none of these keys.
 */
export function keyOfBackup(
  { id, encryption }: Pick<Manifest, "id" | "encryption">,
  keyWithFormerKeys: BackupKey | undefined,
): BackupKey | undefined {
  if (encryption === undefined || keyWithFormerKeys === undefined) return keyWithFormerKeys;
  const key = keyWithFormerKeys.findById(encryption.keyId);
  if (key !== undefined) return key;
  throw new BackupKeyError(
    id,
    `it is encrypted with another key (${encryption.keyId}, and the key file has ${keyWithFormerKeys.ids.join(", ")}). Add that key as a line of the file`,
  );
}

/** Returns the error for an unencrypted backup. With a key, only encrypted backups are accepted. */
export function notEncryptedError(id: string): BackupKeyError {
  return new BackupKeyError(
    id,
    "it is not encrypted, so the key does not vouch for it. To use a backup from before the key, leave the key out and name it with --backup. Or delete it",
  );
}

function parseManifestJson(
  id: string,
  body: string,
): Manifest & { readonly timestampDeltas: readonly number[] } {
  let json: unknown;
  try {
    json = JSON.parse(body);
  } catch {
    throw new BackupCorruptError(id, "its manifest is no JSON");
  }
  const formatVersion = (json as { formatVersion?: unknown } | null)?.formatVersion;
  if (typeof formatVersion === "number" && formatVersion > BACKUP_FORMAT)
    throw new BackupFormatError(id, formatVersion);
  const { json: upgradedJson, label } = upgradeManifest(json);
  const parsed = manifestSchema.safeParse(upgradedJson);
  if (!parsed.success) {
    const [issue] = parsed.error.issues;
    throw new BackupCorruptError(
      id,
      `its manifest is invalid at ${issue?.path.join(".")}: ${issue?.message}`,
    );
  }
  const { clusterId, memberId, members, parent, lineage, hashKv, encryption, ...otherFields } = parsed.data;
  const isBasedOnEarlierBackup = otherFields.stream ? otherFields.sinceRevision > 0 : parent !== undefined;
  if (otherFields.stream && parent)
    throw new BackupCorruptError(id, "its manifest names a parent in a stream");
  if (
    (otherFields.kind === "incremental") !== isBasedOnEarlierBackup ||
    (!isBasedOnEarlierBackup && otherFields.sinceRevision > 0)
  )
    throw new BackupCorruptError(id, "its manifest has no parent");
  return {
    ...otherFields,
    timestampDeltas: otherFields.marks,
    marks: coarseTimestamps(otherFields.marks),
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
