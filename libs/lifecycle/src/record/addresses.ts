/** The peer URLs that a member remembers. Those of its present peers are in its `Identity`. */
export interface Addresses {
  /**
   * The member's own peer URLs at its last start. A clone of the data directory looks for its original there.
   */
  readonly own?: readonly string[] | undefined;
  /**
   * The peer URLs of a cluster that the member must join, whatever its flags say. They outlast a quarantine,
   * and are dropped once the member runs.
   */
  readonly rejoin?: readonly string[] | undefined;
  /**
   * The peer URLs of members from before a recovery. The broker keeps dialing them, so that none of them
   * bootstraps an empty cluster.
   */
  readonly formerPeers?: readonly string[] | undefined;
  /**
   * The peer URLs of all peers in the cluster that a recovery has replaced. During a split brain they are
   * monitored, even if the operator has removed those members.
   */
  readonly predecessorPeers?: readonly string[] | undefined;
  /**
   * The peer URLs that this member or a peer has moved away from. If these data are a clone, their original
   * may run there.
   */
  readonly vacated?: readonly VacatedAddress[] | undefined;
  /**
   * The cluster that the member has left with `--force-new-cluster`, keeping its name. `voters` includes this
   * member. The others may still serve.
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
 * Whether these data may be a clone of a live cluster. That is so from when any member changes its address
 * until the move is over.
 */
export function mayBeClone({ vacated = [] }: Addresses): boolean {
  return vacated.length > 0;
}
