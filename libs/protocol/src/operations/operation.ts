import type { BatchCall } from "../calls/batch";
import type { ApiService } from "../subjects/public-subjects";

/**
 * The metadata of an API operation, apart from its handler. Its messages, streams and HTTP paths are in the
 * proto files.
 */
export interface Operation {
  readonly permission: Permission;
  /**
   * Its category in the audit log. Use `read` only if no request changes anything, because the caller of a
   * read is told that a failed call had no effect.
   */
  readonly audit: AuditKind | "none";
  /** The details of its entries in the audit log, each with the field of the request that it shows. */
  readonly logs?: Readonly<Record<string, string>>;
  /**
   * Its NATS subject. The default is the lower-case service and method, such as `kv.deleterange`. `none`
   * means that it is not served over NATS.
   */
  readonly subject?: NatsSubject | "none";
  /**
   * Brokers let only operators use the subjects below `cluster` and `maintenance`. This opens one to the role
   * `client`.
   */
  readonly isForClients?: true;
  /**
   * Always rejects unknown fields in JSON, because with a mistyped `dry_run` the operation would really be
   * carried out.
   */
  readonly isStrict?: true;
  /** Its kind in a batch over NATS, if it can be part of one. */
  readonly inBatch?: BatchCall["kind"];
  /**
   * By default a request counts for the rates of flags and quotas.
   *
   * - `outside-quotas`: no quota refuses it, because it frees space or changes the quota
   * - `unlimited`: nothing refuses it, because its client would lose a lease, give up a watch or a backup, or
   *   take the gateway for dead
   */
  readonly rate?: "outside-quotas" | "unlimited";
  /**
   * Which part of the call may be large, and is therefore queued with other large ones while memory is short.
   * Never set `request` for a call that may wait long.
   */
  readonly large?: "request" | "stream";
  /**
   * The call waits for other clients, maybe for ever. It must end with its connection, or a client that is
   * gone could get a lock.
   */
  readonly waitsForOthers?: true;
}

/** The end of an operation's NATS subject, after `quorate.<cluster>.`. */
export type NatsSubject = `${ApiService}.${string}`;

/**
 * The users who may call an operation while authentication is on, as in etcd. The role root may call all of
 * them.
 *
 * - `anyone`: callers without a token too
 * - `user`: every user
 * - `health`: the same, and also a caller with a token for health, which needs no leader
 * - `status`: like `health`, but the users of the gateway's own member decide. So no majority is asked
 * - `user-at-member`: every user, for a write, which members check
 * - `keys`: a user who may read or write the keys that the request names. Members check this
 * - `recipe`: the same for locks and elections, whose errors have no gRPC code of their own
 * - `watch`: every caller may open the stream, and each watch in it is checked by itself
 * - `lease-keys`: a user who may read or write the keys that are attached to the lease. Members check the
 *   keys
 * - `own-user`, `own-role`: a user who reads their own account, or a role that they have
 * - `root-to-change`: every user may read, only root may change
 * - `root`: nobody else
 * - `last-known-root`: the same, but without a leader the last known users count, and so does a token for
 *   health
 */
export type Permission =
  | "anyone"
  | "user"
  | "health"
  | "status"
  | "user-at-member"
  | "keys"
  | "recipe"
  | "watch"
  | "lease-keys"
  | "own-user"
  | "own-role"
  | "root-to-change"
  | "root"
  | "last-known-root";

/**
 * - `write`: changes of keys and leases
 * - `read`: requests that change nothing
 * - `renew`: renewals of leases
 * - `login`: users who ask for a token
 * - `admin`: users, roles, members, alarms, snapshots and other work on the cluster
 */
export type AuditKind = "write" | "read" | "renew" | "login" | "admin";
