import { decodeMessage, unsignedId, wireId, quorate } from "@quorate/protocol";

const { SiteResult } = quorate.internal.v1;

/**
 * An operator's request to make the members of one site the cluster's voters. See `SiteRequest` in
 * `sites.proto`.
 */
export interface SiteChangeRequest {
  readonly kind: "site";
  readonly isFailover: boolean;
  /**
   * The site whose members become the voters. Empty for a failover, which selects the site of the reachable
   * members.
   */
  readonly site: string;
  readonly dryRun: boolean;
  readonly source?: string;
}

/**
 * The result of a request to make the members of one site the cluster's voters. See `SiteResponse` in
 * `sites.proto`.
 */
export interface SitePlan {
  readonly site: string;
  readonly voters: readonly string[];
  readonly notes: readonly string[];
  readonly clusterId: bigint;
  readonly source?: string;
}

/**
 * The rejection of a site switchover or failover. The text says why nothing was done, and what the operator
 * can do.
 */
export interface SiteRefusal {
  readonly refusal: string;
}

export function encodeSiteResult(result: SitePlan | SiteRefusal): Uint8Array {
  if ("refusal" in result) return SiteResult.encode(result).finish();
  const { voters, notes, clusterId } = result;
  return SiteResult.encode({
    ...result,
    voters: [...voters],
    notes: [...notes],
    clusterId: wireId(clusterId),
  }).finish();
}

/** @throws {DecodeError} */
export function decodeSiteResult(bytes: Uint8Array): SitePlan | SiteRefusal {
  const { refusal, site, voters, notes, clusterId, source } = decodeMessage("SiteResult", SiteResult, bytes);
  return refusal === "" ? { site, voters, notes, source, clusterId: unsignedId(clusterId) } : { refusal };
}
