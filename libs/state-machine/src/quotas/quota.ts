import { crc32, utf8 } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";

// The numbers in this file decide whether commands succeed, so they must be equal on all members. Changing
// any of them needs a new cluster version.

export const QUOTAS_MAX = 20_000;
export const QUOTA_PREFIX_BYTES_MAX = 1024;
/** The highest value that any limit of a quota may have. */
export const QUOTA_LIMIT_MAX = 2 ** 50;
/**
 * The bytes that an old version of a key counts towards the history quota, in addition to its key and value.
 * This is about the overhead of the version's rows in the store.
 */
export const VERSION_OVERHEAD_BYTES = 64;
/** The default history limit of a prefix, as a multiple of its byte limit. */
const DEFAULT_HISTORY_LIMIT_FACTOR = 4;
/** The default history limit of a prefix is at least this. */
const HISTORY_BYTES_MIN = 16 * 1024;

/**
 * The kinds of quota limits, in their stored order. `label` is the name in the API. `of` says whether the
 * limit applies to prefixes, to users or to both.
 */
const LIMIT_KINDS = {
  bytes: { label: "bytes", of: "prefix" },
  keys: { label: "keys", of: "prefix" },
  historyBytes: { label: "history_bytes", of: "prefix" },
  writeRate: { label: "write_rate", of: "both" },
  requestRate: { label: "request_rate", of: "user" },
  leases: { label: "leases", of: "user" },
  watchers: { label: "watchers", of: "user" },
} as const;

export type QuotaLimitName = keyof typeof LIMIT_KINDS;
export const QUOTA_LIMIT_NAMES = Object.keys(LIMIT_KINDS) as readonly QuotaLimitName[];

/** The limits of a quota. A missing limit means unlimited. proto/api/v1/quotas.proto describes each limit. */
export type QuotaLimits = { readonly [name in QuotaLimitName]?: number };

/** The prefix or the user to which a quota applies. Exactly one of the two is not empty. */
export interface QuotaSubject {
  readonly prefix: Uint8Array;
  readonly user: string;
}

export interface QuotaDefinition extends QuotaSubject {
  readonly limits: QuotaLimits;
}

/** The current usage of a quota. */
export interface QuotaUse {
  readonly bytes: number;
  readonly keys: number;
  readonly historyBytes: number;
  readonly leases: number;
  /** True while the usage is incomplete, because some keys of the prefix are not counted yet. */
  readonly counting: boolean;
}

export interface Quota extends QuotaDefinition {
  readonly use: QuotaUse;
}

export type QuotaCommand =
  | ({ readonly action: "set" } & QuotaDefinition)
  | ({ readonly action: "remove" } & QuotaSubject)
  /** Continues the initial count of the keys under large prefixes. Only leaders propose this command. */
  | { readonly action: "count" };

/** A query for quotas. An empty `prefix` and `user` select all of them. */
export interface QuotaQuery extends QuotaSubject {
  /** The page token at which to continue. Empty for the first page. */
  readonly from: Uint8Array;
  /** The maximum number of quotas in the page. 0 means as many as a page may have. */
  readonly limit: number;
  /**
   * For gateways: returns only the quotas for which {@link isLiveQuota} is true, without a permission check.
   */
  readonly isLiveOnly: boolean;
}

export interface QuotaPage {
  readonly revision: Revision;
  readonly quotas: readonly Quota[];
  /** The token of the next page. It is empty on the last page. */
  readonly next: Uint8Array;
}

export interface QuotaExceededError extends QuotaSubject {
  readonly code: "quota-exceeded";
  /** The limit that the request would exceed. */
  readonly name: Extract<QuotaLimitName, keyof QuotaUse>;
  readonly limit: number;
  /** The usage before the request. */
  readonly use: number;
  /** What the request would have added. */
  readonly added: number;
}

export type QuotaError =
  | QuotaExceededError
  | ({ readonly code: "quota-not-found" } & QuotaSubject)
  | { readonly code: "quota-invalid"; readonly why: string }
  | { readonly code: "too-many-quotas" };

/** Returns the limits, with the default history limit added if only a byte limit is set. */
export function withDefaultLimits(limits: QuotaLimits): QuotaLimits {
  if (limits.bytes === undefined || limits.historyBytes !== undefined) return limits;
  const historyBytes = Math.max(DEFAULT_HISTORY_LIMIT_FACTOR * limits.bytes, HISTORY_BYTES_MIN);
  return { ...limits, historyBytes: Math.min(historyBytes, QUOTA_LIMIT_MAX) };
}

/** Validates a command without looking at the state. Returns the reason if it is invalid. */
export function validateQuotaCommand(command: QuotaCommand): string | undefined {
  if (command.action === "count") return undefined;
  const { prefix, user } = command;
  if (prefix.length === 0 && user === "")
    return "a quota needs a prefix that is not empty, or a user; --quota-backend-bytes limits the whole store";
  if (prefix.length > 0 && user !== "") return "a quota is for a prefix or for a user, not for both";
  if (prefix.length > QUOTA_PREFIX_BYTES_MAX)
    return `the prefix of a quota may have ${QUOTA_PREFIX_BYTES_MAX} bytes, and this one has ${prefix.length}`;
  return command.action === "set"
    ? validateLimits(command.limits, user === "" ? "prefix" : "user")
    : undefined;
}

function validateLimits(limits: QuotaLimits, subject: "prefix" | "user"): string | undefined {
  const appliesToSubject = (name: QuotaLimitName): boolean =>
    ["both", subject].includes(LIMIT_KINDS[name].of);
  const applicableLabels = QUOTA_LIMIT_NAMES.filter(appliesToSubject).map((name) => LIMIT_KINDS[name].label);
  const setLimitNames = QUOTA_LIMIT_NAMES.filter((name) => limits[name] !== undefined);
  if (setLimitNames.length === 0)
    return `the quota of a ${subject} needs one of these limits: ${applicableLabels.join(", ")}`;
  for (const name of setLimitNames) {
    const { label } = LIMIT_KINDS[name];
    const limit = limits[name]!;
    if (!appliesToSubject(name))
      return `a ${subject} has no limit of ${label}, only of ${applicableLabels.join(", ")}`;
    if (limit < 1) return `the limit of ${label} must be at least 1; for no limit, leave it out`;
    if (limit > QUOTA_LIMIT_MAX)
      return `the limit of ${label} may be at most ${QUOTA_LIMIT_MAX}; for no limit, leave it out`;
  }
  return undefined;
}

/**
 * True if the quota limits a rate or the number of watchers. Such a quota is called *live*. The state machine
 * can't enforce these limits, so the services that receive the requests do.
 */
export function isLiveQuota({ writeRate, requestRate, watchers }: QuotaLimits): boolean {
  return (writeRate ?? requestRate ?? watchers) !== undefined;
}

/**
 * Returns a digest of a live quota (one that limits a rate or watchers), and 0 for other quotas. Comparing
 * the sums of these digests shows whether two sets of live quotas are equal.
 */
export function liveQuotaDigest({ prefix, user, limits }: QuotaDefinition): number {
  if (!isLiveQuota(limits)) return 0;
  return 1 + crc32(prefix, crc32(utf8([user, ...QUOTA_LIMIT_NAMES.map((name) => limits[name])].join())));
}
