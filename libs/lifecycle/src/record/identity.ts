/** Who a member is. */
export interface Identity {
  readonly name: string;
  readonly memberId: bigint;
  readonly clusterId: bigint;
  /** The name of the cluster. */
  readonly cluster: string;
  /** Decides how the first start creates the data. A *founder* is a member in the first `--initial-cluster`. */
  readonly origin: "founder" | "joined";
  /** Whether a member has run in this folder. From then on, missing data are lost data. */
  readonly hasRun: boolean;
  /** The last known peer URLs of the other members. */
  readonly peers: readonly string[];
  /**
   * Set if the last start had `--force-new-cluster`. `token` is the `--initial-cluster-token` that came with it. `clusterId` is the id of
   * the new cluster, so it equals the member's own once the flag has done its work.
   */
  readonly forced?: { readonly clusterId: bigint; readonly token?: string | undefined } | undefined;
}

/** What the founders have agreed on before the cluster began. */
export interface Agreement {
  readonly clusterId: bigint;
  /** The id of each founder's data directory, by member id. A founder with another directory has lost its disk since then. */
  readonly directories: ReadonlyMap<bigint, string>;
  /** A founder had `--initial-backup`, so none may begin without data. */
  readonly hasInitialBackup?: boolean | undefined;
}
