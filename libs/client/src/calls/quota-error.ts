import { parseLegacyQuotaError, parseQuotaDetails } from "@quorate/protocol";
import { QuorateError } from "../errors";

/** The call exceeds a quota. Nothing was changed, and the library doesn't retry the call. */
export class QuotaError extends QuorateError {
  /**
   * The prefix whose quota is exceeded, including the client's namespace. `undefined` if a user's quota is
   * exceeded.
   */
  readonly prefix: Uint8Array | undefined;
  /** The user whose quota is exceeded. `undefined` if the quota of a prefix is exceeded. */
  readonly user: string | undefined;
  /** Which limit is reached. */
  readonly resource: "bytes" | "keys" | "historyBytes" | "writeRate" | "requestRate" | "leases" | "watchers";
  /** The quota's limit for `resource`. */
  readonly limit: number;
  /** The current usage of `resource`. */
  readonly used: number;
  /**
   * For a rate limit: the milliseconds after which the call may succeed. `undefined` for other limits, where
   * waiting doesn't help.
   */
  readonly retryMs: number | undefined;

  constructor(
    message: string,
    quotaDetails: Pick<QuotaError, "prefix" | "user" | "resource" | "limit" | "used" | "retryMs">,
  ) {
    super("RESOURCE_EXHAUSTED", message, "definite", { failure: "quota-exceeded" });
    this.prefix = quotaDetails.prefix;
    this.user = quotaDetails.user;
    this.resource = quotaDetails.resource;
    this.limit = quotaDetails.limit;
    this.used = quotaDetails.used;
    this.retryMs = quotaDetails.retryMs;
  }
}

/**
 * Converts a server's failure to a `QuotaError`. Returns `undefined` for any other failure.
 *
 * @param message The error's message. Default: the server's.
 */
export function toQuotaError(
  report: {
    readonly message: string;
    readonly name?: string | undefined;
    readonly details?: string | undefined;
  },
  message = report.message,
): QuotaError | undefined {
  if (report.name !== undefined && report.name !== "quota-exceeded") return undefined;
  const quotaDetails = parseQuotaDetails(report.details) ?? parseLegacyQuotaError(report.message);
  if (quotaDetails === undefined) return undefined;
  const { prefix, user, name: resource, limit, use: used, retryMs } = quotaDetails;
  const owner = user === "" ? { prefix, user: undefined } : { prefix: undefined, user };
  return new QuotaError(message, { ...owner, resource, limit, used, retryMs });
}
