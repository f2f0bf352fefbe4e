/** The name and ids of a member and its cluster, and what it remembers of its last start. */
export interface Identity {
  readonly name: string;
  readonly memberId: bigint;
  readonly clusterId: bigint;
  /** The name of the cluster. */
  readonly cluster: string;
  /**
   * Decides how the first start creates the data. "founder" stands for an initial member: one that was in the
   * first `--initial-cluster`.
   */
  readonly origin: "founder" | "joined";
  /** Whether a member has run in this directory. From then on, missing data are lost data. */
  readonly hasRun: boolean;
  /** The last known peer URLs of the other members. */
  readonly peers: readonly string[];
  /**
   * Set if the last start had `--force-new-cluster`. `token` is the `--initial-cluster-token` that came with
   * it. `clusterId` is the id of the new cluster, so it equals the member's own once the flag has done its
   * work.
   */
  readonly forced?: { readonly clusterId: bigint; readonly token?: string | undefined } | undefined;
}

/** The cluster id and the data directories on which the initial members agreed before the bootstrap. */
export interface BootstrapAgreement {
  readonly clusterId: bigint;
  /**
   * The id of each initial member's data directory, by member id. An initial member with another directory
   * has lost its disk since then.
   */
  readonly directories: ReadonlyMap<bigint, string>;
  /** Set if an initial member had `--initial-backup`. Then none may begin without data. */
  readonly hasInitialBackup?: boolean | undefined;
}
