/** What a request did, or tried to do, with a key or a range of keys. */
export const KEY_ACTIONS = ["compare", "read", "put", "delete", "watch", "grant", "revoke"] as const;
export type KeyAction = (typeof KEY_ACTIONS)[number];

/** One key or range of a request. Keys are percent-encoded (see `keyText`). */
export interface AuditedKey {
  /** What the request did with the key, or tried to do. */
  readonly do: KeyAction;
  readonly key: string;
  /** The end of a range, as in etcd: `%00` means all keys from `key` on. Absent: only `key`. */
  readonly end?: string;
  /**
   * The length and hash of a key that is longer than `KEY_BYTES_MAX`. The field `key` then has only the key's
   * beginning.
   */
  readonly keyBytes?: number;
  readonly keySha256?: string;
  /** The length and hash of a range end that is longer than `KEY_BYTES_MAX`. */
  readonly endBytes?: number;
  readonly endSha256?: string;
  /** The lease that a put attaches the key to, in hexadecimal. */
  readonly lease?: string;
  /** True for a put that leaves the key's lease as it was. */
  readonly keepsLease?: true;
  /** How many keys were deleted. */
  readonly deleted?: number;
}

/**
 * How a request ended:
 * - `denied`: a check of users and permissions refused the request
 * - `unknown`: the request may have taken effect, but the caller got no response that says so
 */
export type AuditOutcome = "ok" | "denied" | "failed" | "unknown";

/**
 * The keys, lease and other parameters of a request, as the audit log records them. Values, passwords and
 * tokens are never included.
 */
export interface AuditedRequest {
  readonly keys?: readonly AuditedKey[];
  /** The id of the request's lease, in hexadecimal. */
  readonly lease?: string;
  /** Further parameters of the request, such as numbers and the names of users, roles and members. */
  readonly details?: Readonly<Record<string, string>>;
}

/** One line of the audit log. */
export interface AuditEntry extends AuditedRequest {
  /** The time of the response, in UTC. */
  readonly time: string;
  /** The name of the gateway or member that wrote the entry. */
  readonly gateway: string;
  /** The sequence number of the entry since the gateway's start. A gap shows that an entry is missing. */
  readonly n: number;
  /** The authenticated user. Absent if authentication is off, or if the caller could not be identified. */
  readonly user?: string;
  readonly protocol?: "grpc" | "http" | "nats";
  /** IP address and port. Over NATS it is the caller's inbox, because the broker doesn't reveal addresses. */
  readonly address?: string;
  /** The service name that a NATS client reports for itself. It is not authenticated. */
  readonly service?: string | undefined;
  /** The name of the method in etcd's API, such as `DeleteRange`, or one of {@link SystemOperation}. */
  readonly operation: string;
  /** The outer operation, such as `Unlock`, on whose behalf the gateway made this request. */
  readonly within?: string;
  /**
   * A request with many keys is split over several entries. This is 2 for the second entry, 3 for the third,
   * and so on.
   */
  readonly part?: number;
  /** The revision of the store after the request. */
  readonly revision?: number;
  readonly outcome: AuditOutcome;
  /** Why the request failed, as a `FailureCode`. */
  readonly error?: string;
  /**
   * True if the gateway could not describe the request because of a bug. The entry then has no keys, details
   * or revision.
   */
  readonly incomplete?: true;
  /** The id of the W3C trace. */
  readonly trace?: string;
}

/**
 * The operations of the entries that don't belong to a request:
 * - `AuditStart`, `AuditStop`: the gateway has started or shut down gracefully
 * - `EntriesLost`: entries could not be written. `details` says how many
 * - `LeaseExpired`: the cluster ended a lease that nobody renewed, and deleted its keys
 */
export const SYSTEM_OPERATIONS = ["AuditStart", "AuditStop", "EntriesLost", "LeaseExpired"] as const;
export type SystemOperation = (typeof SYSTEM_OPERATIONS)[number];
