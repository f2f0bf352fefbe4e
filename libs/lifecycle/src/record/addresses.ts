/** The peer URLs that a member remembers. Those of its present peers are in its `Identity`. */
export interface Addresses {
  /** Its own at its last start. A clone of the data directory looks for its original there. */
  readonly own?: readonly string[] | undefined;
  /** Those of a cluster that it must join, whatever its flags say. They outlast a quarantine, and go once the member runs. */
  readonly rejoin?: readonly string[] | undefined;
  /** Those of members from before a recovery. The broker keeps calling them, so that none of them begins an empty cluster. */
  readonly formerPeers?: readonly string[] | undefined;
  /** All peers in the cluster that a recovery has replaced. A split brain is watched there, even if the operator has removed them. */
  readonly predecessorPeers?: readonly string[] | undefined;
  /** Those that this member or a peer has moved away from. If these data are a clone, their original may run there. */
  readonly vacated?: readonly Vacated[] | undefined;
  /** The cluster that it has left by `--force-new-cluster` under the same name. `voters` includes this member. The others may still serve. */
  readonly forcedFrom?: { readonly clusterId: bigint; readonly voters: readonly Voter[] } | undefined;
}

export interface Vacated {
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

/** Whether a member of the cluster has changed its address. Until the move is over, these data may be a clone of a cluster that lives. */
export function mayBeClone({ vacated = [] }: Addresses): boolean {
  return vacated.length > 0;
}
