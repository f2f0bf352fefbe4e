import { crc32, utf8 } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";

// All members decide by the numbers in this file. Another value needs a new cluster version.

export const QUOTAS_MAX = 20_000;
export const QUOTA_PREFIX_BYTES_MAX = 1024;
export const QUOTA_LIMIT_MAX = 2 ** 50;
/** What a version in the history counts beside its key and value. It is about what its rows take. */
export const VERSION_BYTES = 64;
/** The default limit of history, as a multiple of the limit of bytes. */
const HISTORY_PER_BYTE = 4;
const HISTORY_BYTES_MIN = 16 * 1024;

/** The limits in their stored order, with their names in the API and what may have them. */
const LIMITS = {
  bytes: { label: "bytes", of: "prefix" },
  keys: { label: "keys", of: "prefix" },
  historyBytes: { label: "history_bytes", of: "prefix" },
  writeRate: { label: "write_rate", of: "both" },
  requestRate: { label: "request_rate", of: "user" },
  leases: { label: "leases", of: "user" },
  watchers: { label: "watchers", of: "user" },
} as const;

export type QuotaLimitName = keyof typeof LIMITS;
export const QUOTA_LIMIT_NAMES = Object.keys(LIMITS) as readonly QuotaLimitName[];

/** An absent limit doesn't limit. proto/api/v1/quotas.proto tells the meaning of each. */
export type QuotaLimits = { readonly [name in QuotaLimitName]?: number };

/** What a quota is for. Exactly one of the two is not empty. */
export interface QuotaSubject {
  readonly prefix: Uint8Array;
  readonly user: string;
}

export interface QuotaDefinition extends QuotaSubject {
  readonly limits: QuotaLimits;
}

export interface QuotaUse {
  readonly bytes: number;
  readonly keys: number;
  readonly historyBytes: number;
  readonly leases: number;
  /** Some keys are not counted yet. */
  readonly counting: boolean;
}

export interface Quota extends QuotaDefinition {
  readonly use: QuotaUse;
}

export type QuotaCommand =
  | ({ readonly action: "set" } & QuotaDefinition)
  | ({ readonly action: "remove" } & QuotaSubject)
  /** Counts some more keys of large prefixes. Only leaders propose it. */
  | { readonly action: "count" };

/** An empty `prefix` and `user` ask for all quotas. */
export interface QuotaQuery extends QuotaSubject {
  readonly from: Uint8Array;
  /** 0: as many as a page may have. */
  readonly limit: number;
  /** For gateways: only the quotas for which {@link isLiveQuota} holds, whoever asks. */
  readonly isLiveOnly: boolean;
}

export interface QuotaPage {
  readonly revision: Revision;
  readonly quotas: readonly Quota[];
  /** Empty on the last page. */
  readonly next: Uint8Array;
}

export interface QuotaExceededError extends QuotaSubject {
  readonly code: "quota-exceeded";
  readonly name: Extract<QuotaLimitName, keyof QuotaUse>;
  readonly limit: number;
  readonly use: number;
  /** What the request would have added. */
  readonly added: number;
}

export type QuotaError =
  | QuotaExceededError
  | ({ readonly code: "quota-not-found" } & QuotaSubject)
  | { readonly code: "quota-invalid"; readonly why: string }
  | { readonly code: "too-many-quotas" };

/** Returns the limits with the default for history. */
export function appliedLimits(limits: QuotaLimits): QuotaLimits {
  if (limits.bytes === undefined || limits.historyBytes !== undefined) return limits;
  const historyBytes = Math.max(HISTORY_PER_BYTE * limits.bytes, HISTORY_BYTES_MIN);
  return { ...limits, historyBytes: Math.min(historyBytes, QUOTA_LIMIT_MAX) };
}

/** Tells why no state would accept the command. */
export function faultOfQuotaCommand(command: QuotaCommand): string | undefined {
  if (command.action === "count") return undefined;
  const { prefix, user } = command;
  if (prefix.length === 0 && user === "")
    return "a quota needs a prefix that is not empty, or a user; --quota-backend-bytes limits the whole store";
  if (prefix.length > 0 && user !== "") return "a quota is for a prefix or for a user, not for both";
  if (prefix.length > QUOTA_PREFIX_BYTES_MAX)
    return `the prefix of a quota may have ${QUOTA_PREFIX_BYTES_MAX} bytes, and this one has ${prefix.length}`;
  return command.action === "set"
    ? faultOfLimits(command.limits, user === "" ? "prefix" : "user")
    : undefined;
}

function faultOfLimits(limits: QuotaLimits, subject: "prefix" | "user"): string | undefined {
  const fits = (name: QuotaLimitName): boolean => ["both", subject].includes(LIMITS[name].of);
  const fitting = QUOTA_LIMIT_NAMES.filter(fits).map((name) => LIMITS[name].label);
  const given = QUOTA_LIMIT_NAMES.filter((name) => limits[name] !== undefined);
  if (given.length === 0) return `the quota of a ${subject} needs one of these limits: ${fitting.join(", ")}`;
  for (const name of given) {
    const { label } = LIMITS[name];
    const limit = limits[name]!;
    if (!fits(name)) return `a ${subject} has no limit of ${label}, only of ${fitting.join(", ")}`;
    if (limit < 1) return `the limit of ${label} must be at least 1; for no limit, leave it out`;
    if (limit > QUOTA_LIMIT_MAX)
      return `the limit of ${label} may be at most ${QUOTA_LIMIT_MAX}; for no limit, leave it out`;
  }
  return undefined;
}

/** True if it limits a rate or watchers. The replicated state can't decide those, so the services that see the requests do. */
export function isLiveQuota({ writeRate, requestRate, watchers }: QuotaLimits): boolean {
  return (writeRate ?? requestRate ?? watchers) !== undefined;
}

/** The sum of this number over all quotas tells whether two sets of live quotas are equal. 0 for other quotas. */
export function liveDigestOf({ prefix, user, limits }: QuotaDefinition): number {
  if (!isLiveQuota(limits)) return 0;
  return 1 + crc32(prefix, crc32(utf8([user, ...QUOTA_LIMIT_NAMES.map((name) => limits[name])].join())));
}
