import { binaryString, utf8 } from "@quorate/base";

/** The prefix or the user that a quota applies to. Exactly one of the two is not empty. */
interface QuotaSubject {
  readonly prefix: Uint8Array;
  readonly user: string;
}

type QuotaLimitName = keyof typeof QUOTA_UNITS;

/** The details of an exceeded quota. They are sent with the failure "quota-exceeded". */
export interface QuotaRefusal extends QuotaSubject {
  /** Which limit of the quota was exceeded. */
  readonly name: QuotaLimitName;
  readonly limit: number;
  /** The current usage, in the unit of the limit. */
  readonly use: number;
  /** For a rate limit: the milliseconds after which the request may be retried. */
  readonly retryMs?: number | undefined;
}

/** The unit of each quota limit, as error texts spell it. */
export const QUOTA_UNITS = {
  bytes: "bytes",
  keys: "keys",
  historyBytes: "bytes of history",
  writeRate: "written bytes a second",
  requestRate: "requests a second",
  leases: "leases",
  watchers: "watchers",
};

/**
 * Formats the error text for an exceeded rate limit or watcher limit. The other limits, such as bytes and
 * keys, are enforced by the members, and `quotaErrorText` formats their errors.
 */
export function quotaRefusalText(refusal: QuotaRefusal, requestedAmount = 1): string {
  const { use: currentUsage, retryMs } = refusal;
  const additionText = requestedAmount > 1 ? `; the request would add ${requestedAmount}` : "";
  const advice = retryMs === undefined ? "Close watches, or raise the quota" : `Try again in ${retryMs} ms`;
  return `quorate: quota exceeded: ${quotaLimitText(refusal)} and uses ${currentUsage}${additionText}. ${advice}`;
}

/**
 * Formats a limit, such as `prefix "/a/" has a limit of 5 keys`. The text is the same for all requests that
 * one limit rejects.
 */
export function quotaLimitText(refusal: QuotaRefusal): string {
  return `${quotaSubjectText(refusal)} has a limit of ${refusal.limit} ${QUOTA_UNITS[refusal.name]}`;
}

/** The JSON form of a {@link QuotaRefusal}. */
interface QuotaDetails {
  /** The prefix, in base64. */
  readonly prefix?: string;
  readonly user?: string;
  readonly resource: QuotaLimitName;
  readonly limit: number;
  readonly used: number;
  readonly retryMs?: number | undefined;
}

/**
 * Encodes the fields of a quota error as JSON. Non-ASCII characters are escaped, because the text is sent in
 * headers.
 */
export function quotaDetails({ prefix, user, name, limit, use, retryMs }: QuotaRefusal): string {
  const subject = user === "" ? { prefix: Buffer.from(prefix).toString("base64") } : { user };
  const details: QuotaDetails = { ...subject, resource: name, limit, used: use, retryMs };
  return JSON.stringify(details).replace(
    /[^ -~]/g,
    (codeUnit) => `\\u${codeUnit.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}

/**
 * Parses the JSON that {@link quotaDetails} produces.
 *
 * @returns `undefined` if the details are missing or malformed.
 */
export function parseQuotaDetails(details: string | undefined): QuotaRefusal | undefined {
  if (details === undefined || details === "") return undefined;
  try {
    const { prefix = "", user = "", resource, limit, used, retryMs } = JSON.parse(details) as QuotaDetails;
    if (!Number.isFinite(limit) || !Number.isFinite(used)) return undefined;
    const prefixBytes = new Uint8Array(Buffer.from(prefix, "base64"));
    return { prefix: prefixBytes, user, name: resource, limit, use: used, retryMs };
  } catch {
    return undefined;
  }
}

/**
 * Formats a quota's subject as `prefix "/a/"` or `user "ann"`. The text is ASCII, because it is sent in
 * headers.
 */
export function quotaSubjectText({ prefix, user }: QuotaSubject): string {
  const escapedName = binaryString(user === "" ? prefix : utf8(user)).replace(
    /[^ -~]|["\\]/g,
    (byte) => `\\x${byte.charCodeAt(0).toString(16).padStart(2, "0")}`,
  );
  return `${user === "" ? "prefix" : "user"} "${escapedName}"`;
}
