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
  /**
   * The member whose data a failover must use, as named by an earlier dry run. The failover is refused if it
   * would use another member.
   */
  readonly source?: string;
}

/**
 * The result of a request to make the members of one site the cluster's voters. See `SiteResponse` in
 * `sites.proto`.
 */
export interface SitePlan {
  readonly site: string;
  /** The names of the running members that become the voters. */
  readonly voters: readonly string[];
  /** Sentences for the operator: what happens, and what may be lost. */
  readonly notes: readonly string[];
  /** The id that the cluster has afterwards. A dry run gives the current id. */
  readonly clusterId: bigint;
  /** The member with whose data a failover continues. */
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
