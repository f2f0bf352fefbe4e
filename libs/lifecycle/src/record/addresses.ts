/**
 * The peer URLs that a member stores across restarts. The URLs of its current peers are not here, but in its
 * `Identity`.
 */
export interface Addresses {
  /**
   * The member's own peer URLs at its last start. If the data directory is cloned, the clone probes these
   * URLs to find out whether the original still runs.
   */
  readonly own?: readonly string[] | undefined;
  /**
   * The peer URLs of a cluster that the member must join, whatever its flags say. The URLs are kept when the
   * member's data are moved aside (quarantined), and are dropped once the member runs.
   */
  readonly rejoin?: readonly string[] | undefined;
  /**
   * The peer URLs of the members that the cluster had before a recovery. The broker keeps dialing them. A
   * former member with an empty disk then learns of this cluster, and doesn't bootstrap an empty one.
   */
  readonly formerPeers?: readonly string[] | undefined;
  /**
   * The peer URLs of all peers in the cluster that a recovery has replaced. During a split brain, the member
   * keeps probing these URLs, even if the operator has removed those peers from the member list.
   */
  readonly predecessorPeers?: readonly string[] | undefined;
  /**
   * The former peer URLs that this member or a peer has moved away from. If this member's data are a clone,
   * the original cluster may still run at these URLs.
   */
  readonly vacated?: readonly VacatedAddress[] | undefined;
  /**
   * The cluster that this member has left by running `--force-new-cluster`. Set only if the new cluster kept
   * the name. `voters` are the old cluster's voters, including this member. The other voters may still be
   * serving.
   */
  readonly forcedFrom?: { readonly clusterId: bigint; readonly voters: readonly Voter[] } | undefined;
}

/** A peer URL that a member has moved away from. */
export interface VacatedAddress {
  readonly memberId: bigint;
  readonly url: string;
}

export interface Voter {
  readonly name: string;
  readonly peerUrls: readonly string[];
}

export function vacatedUrls({ vacated = [] }: Addresses): string[] {
  return vacated.map(({ url }) => url);
}

/**
 * Whether this member's data may be a clone: a copy of a disk from a cluster that still runs. A clone can't
 * be told from a member that has moved to a new address. So this is true after any member has changed its
 * address, until `stillVacated` removes the former address.
 */
export function mayBeClone({ vacated = [] }: Addresses): boolean {
  return vacated.length > 0;
}
