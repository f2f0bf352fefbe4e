/** The name and ids of a member and its cluster, and what it remembers of its last start. */
export interface Identity {
  readonly name: string;
  readonly memberId: bigint;
  readonly clusterId: bigint;
  /** The name of the cluster. */
  readonly cluster: string;
  /**
   * How the member came into the cluster, which decides how its first start creates the data. "founder" means
   * an initial member: one that was in the first `--initial-cluster`.
   */
  readonly origin: "founder" | "joined";
  /** Whether a member has run in this directory. If so, an empty directory means that the data were lost. */
  readonly hasRun: boolean;
  /** The last known peer URLs of the other members. */
  readonly peers: readonly string[];
  /**
   * Set if the last start had `--force-new-cluster`. `token` is the `--initial-cluster-token` of that start.
   * `clusterId` is the id of the cluster that the flag creates. Once the flag has taken effect, that id
   * equals the `clusterId` of this identity.
   */
  readonly forced?: { readonly clusterId: bigint; readonly token?: string | undefined } | undefined;
}

/** The cluster id and the data directories on which the initial members agreed before the bootstrap. */
export interface BootstrapAgreement {
  readonly clusterId: bigint;
  /**
   * The random id of each initial member's data directory, by member id. If an initial member's directory has
   * a different id, the member has lost its disk since the bootstrap.
   */
  readonly directories: ReadonlyMap<bigint, string>;
  /**
   * Set if any initial member had `--initial-backup`. Then every initial member must restore that backup
   * before it starts.
   */
  readonly hasInitialBackup?: boolean | undefined;
}
