/** What a request did, or tried to do, with a key or a range of keys. */
export type KeyAction = "compare" | "read" | "put" | "delete" | "watch" | "grant" | "revoke";

/** One key or range of a request. Keys are formatted by `keyText`. */
export interface AuditedKey {
  readonly do: KeyAction;
  readonly key: string;
  /** The end of a range, as in etcd: `%00` means all keys from `key` on. Absent: only `key`. */
  readonly end?: string;
  /** Set if `key` is longer than `KEY_BYTES_MAX`: its length and hash. The text is its beginning. */
  readonly keyBytes?: number;
  readonly keySha256?: string;
  /** Set if `end` is longer than `KEY_BYTES_MAX`: its length and hash. */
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

/** What a request is about, without values, passwords and tokens. */
export interface AuditedRequest {
  readonly keys?: readonly AuditedKey[];
  /** In hexadecimal. */
  readonly lease?: string;
  /** Names of users, roles and members, and the numbers of a request. */
  readonly details?: Readonly<Record<string, string>>;
}

/** One line of the audit log. */
export interface AuditEntry extends AuditedRequest {
  /** The time of the response, in UTC. */
  readonly time: string;
  /** The name of the gateway or member that wrote the entry. */
  readonly gateway: string;
  /** The sequence number of the entry since the gateway's start, so that a missing one is noticed. */
  readonly n: number;
  /** Absent without users, and for a caller who could not be identified. */
  readonly user?: string;
  readonly protocol?: "grpc" | "http" | "nats";
  /** IP address and port. Over NATS it is the caller's inbox, because the broker doesn't reveal addresses. */
  readonly address?: string;
  /** The name that a NATS client gives itself. Nobody has checked it. */
  readonly service?: string | undefined;
  /** The name of the method in etcd's API, such as `DeleteRange`, or one of {@link SystemOperation}. */
  readonly operation: string;
  /** The request that this one is a part of, such as `Unlock`. */
  readonly within?: string;
  /** A request with many keys has several entries: 2 for the second one, and so on. */
  readonly part?: number;
  /** The revision of the store after the request. */
  readonly revision?: number;
  readonly outcome: AuditOutcome;
  /** Why the request failed: the code of `FailureCode`. */
  readonly error?: string;
  /** True if a bug kept the request from being described. Keys, details and revision are missing. */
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
export type SystemOperation = "AuditStart" | "AuditStop" | "EntriesLost" | "LeaseExpired";
