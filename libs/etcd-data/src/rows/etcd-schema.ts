import { utf8 } from "@quorate/base";

/** The buckets of an etcd store. A new store must have all of them, because etcd's own tools expect them. */
export const EtcdBucket = {
  /** The history, by revision. For keys see `revision-key.ts`; values are `mvccpb.KeyValue`. */
  KEY: utf8("key"),
  META: utf8("meta"),
  LEASE: utf8("lease"),
  ALARM: utf8("alarm"),
  CLUSTER: utf8("cluster"),
  MEMBERS: utf8("members"),
  MEMBERS_REMOVED: utf8("members_removed"),
  AUTH: utf8("auth"),
  AUTH_USERS: utf8("authUsers"),
  AUTH_ROLES: utf8("authRoles"),
} as const;

/**
 * The bucket in which Quorate stores its quotas, and which etcd ignores. A row's key is an 8-byte sequence
 * number, and its value is the `QuotaCommand` that sets the quota.
 */
export const QUOTA_BUCKET = utf8("quorateQuotas");

/** Keys of the bucket `meta`. */
export const EtcdMeta = {
  /** The index of the last applied log entry (8 bytes, big endian), and its term (since etcd 3.5). */
  CONSISTENT_INDEX: utf8("consistent_index"),
  TERM: utf8("term"),
  /** `raftpb.ConfState` in JSON, since etcd 3.5. */
  CONF_STATE: utf8("confState"),
  /**
   * The revisions of the last requested compaction and of the last finished compaction, encoded like keys of
   * the bucket `key`.
   */
  SCHEDULED_COMPACTION: utf8("scheduledCompactRev"),
  FINISHED_COMPACTION: utf8("finishedCompactRev"),
} as const;

/**
 * The size of the SHA-256 digest that follows the database in a snapshot. The file's size shows whether the
 * file ends with a digest.
 */
export const SNAPSHOT_DIGEST_BYTES = 32;
const DATABASE_ALIGNMENT_BYTES = 512;

/**
 * Returns true if a file of this size ends with a SHA-256 digest. A snapshot that a client saved has a
 * digest, and a copied database file has none.
 */
export function hasSnapshotDigest(fileBytes: number): boolean {
  return fileBytes % DATABASE_ALIGNMENT_BYTES === SNAPSHOT_DIGEST_BYTES;
}
