import type { BatchCall } from "../calls/batch";
import type { ApiService } from "../subjects/public-subjects";

/**
 * The metadata of an API operation, apart from its handler. Its messages, streams and HTTP paths are in the
 * proto files.
 */
export interface Operation {
  readonly permission: Permission;
  /**
   * The operation's category in the audit log. Use `read` only if the operation never changes anything,
   * because the caller of a read is told that a failed call had no effect.
   */
  readonly audit: AuditKind | "none";
  /**
   * The extra fields of the operation's audit log entries. Maps the name of each log field to the request
   * field whose value it shows.
   */
  readonly logs?: Readonly<Record<string, string>>;
  /**
   * The last tokens of the operation's NATS subject. The default is the lower-case service and method, such
   * as `kv.deleterange`. `none` means that the operation is not served over NATS.
   */
  readonly subject?: NatsSubject | "none";
  /**
   * If set, NATS users with the role `client` may use this operation's subject. Otherwise the brokers allow
   * only operators to use subjects below `cluster` and `maintenance`.
   */
  readonly isForClients?: true;
  /**
   * If set, unknown fields in a JSON request are always rejected. Otherwise a mistyped `dry_run` would be
   * ignored, and the operation would really be carried out.
   */
  readonly isStrict?: true;
  /**
   * NATS clients can send several calls in one batch message. This is the `kind` that marks this operation in
   * such a batch. Missing if the operation can't be batched.
   */
  readonly inBatch?: BatchCall["kind"];
  /**
   * Exempts the operation from rate limits. By default, a request counts against the rate limits that
   * command-line flags and quotas set.
   *
   * - `outside-quotas`: no quota refuses the request, because it frees space or changes the quota
   * - `unlimited`: no limit refuses the request, because its client would lose a lease, give up a watch or a
   *   backup, or consider the gateway dead
   */
  readonly rate?: "outside-quotas" | "unlimited";
  /**
   * Says whether the call's request or its response stream may be large. While memory is short, large
   * requests and streams wait in a queue. Never set `request` for a call that may block for a long time.
   */
  readonly large?: "request" | "stream";
  /**
   * Set if the call waits for other clients, possibly forever. Such a call must be cancelled when its
   * connection closes. Otherwise a disconnected client could acquire a lock.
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
 * - `health`: every user, and also a caller with a health token (a restricted token that is issued without a
 *   leader)
 * - `status`: like `health`, but checked against the user list of the gateway's own member, so no quorum is
 *   needed
 * - `user-at-member`: every user. The members check the caller, as for a write
 * - `keys`: a user who may read or write the keys that the request names. Members check this
 * - `recipe`: like `keys`, for locks and elections, whose errors have no gRPC code of their own
 * - `watch`: every caller may open the stream, and each watch in it is checked by itself
 * - `lease-keys`: a user who may read or write the keys that are attached to the lease. Members check the
 *   keys
 * - `own-user`, `own-role`: a user who reads their own account, or a role that they have
 * - `root-to-change`: every user may read, only root may change
 * - `root`: only root
 * - `last-known-root`: only root. Without a leader, the last known user list decides, and root may also use a
 *   token for health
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
 * The category of an operation in the audit log.
 *
 * - `write`: changes of keys and leases
 * - `read`: requests that change nothing
 * - `renew`: renewals of leases
 * - `login`: users who ask for a token
 * - `admin`: users, roles, members, alarms, snapshots and other work on the cluster
 */
export type AuditKind = "write" | "read" | "renew" | "login" | "admin";
