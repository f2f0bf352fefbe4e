import { pause, type Clock } from "@quorate/base";
import type { ServerInfoReader } from "@quorate/broker";
import { MEMBER_OPTIONS } from "../options/member-option-definitions";
import { parseBrokerName, parseServerName } from "./broker-names";

/**
 * Thrown during a takeover from etcd when the other members use a different cluster name. This member must
 * retry the takeover with that name.
 */
export class OtherClusterNameError extends Error {
  override readonly name = "OtherClusterNameError";

  constructor(
    readonly cluster: string,
    /**
     * Members normally adopt the cluster name that sorts first alphabetically. This is true if this member's
     * name sorted first, but the other members did not adopt it.
     */
    readonly gaveUpPreferredName = false,
  ) {
    super(`the other members call the cluster ${cluster}`);
  }
}

export interface ClusterNameNegotiationOptions {
  readonly cluster: string;
  /** The id of the etcd cluster. */
  readonly clusterId: bigint;
  readonly peerUrls: readonly string[];
  /**
   * True if this member has already given up its cluster name although that name sorted first alphabetically
   * (see {@link OtherClusterNameError}). It must then not switch again just because a peer's name sorts
   * first.
   */
  readonly gaveUpPreferredName: boolean;
}

const SERVER_INFO_TIMEOUT_MS = 1000;
const POLL_INTERVAL_MS = 200;
/**
 * How long this member waits for a peer to adopt this member's cluster name, if that name sorts first. A peer
 * that keeps its own name for longer has finished its takeover from etcd, and can no longer change the name.
 */
const NAME_FINAL_AFTER_MS = 3000;

/**
 * Makes the members that take over an etcd cluster agree on one cluster name.
 *
 * The name comes from `--initial-cluster-token`, which may differ between the members of an etcd cluster. But
 * only brokers with the same cluster name connect. So all members adopt the name that sorts first
 * alphabetically.
 *
 * This name only lets them connect. They then decide the final name in a Paxos ballot.
 */
export class ClusterNameNegotiation implements Disposable {
  /**
   * The cluster names of peers that differ from this member's name, by peer URL. `since` is when the name was
   * first seen.
   */
  readonly #otherNames = new Map<string, { readonly cluster: string; readonly since: number }>();
  #isDisposed = false;

  constructor(
    private readonly options: ClusterNameNegotiationOptions,
    private readonly dependencies: {
      readonly serverInfos: Pick<ServerInfoReader, "read">;
      readonly clock: Clock;
    },
  ) {
    for (const url of options.peerUrls) void this.#pollPeer(url);
  }

  [Symbol.dispose](): void {
    this.#isDisposed = true;
  }

  /**
   * Checks whether this member must switch to the cluster name of a peer.
   *
   * @throws {OtherClusterNameError} The member must switch.
   */
  check(): void {
    const { cluster: ownName, gaveUpPreferredName } = this.options;
    const otherNames = [...this.#otherNames.values()].sort((a, b) =>
      isPreferredName(a.cluster, b.cluster) ? -1 : 1,
    );
    const [preferredPeerName] = otherNames;
    if (
      preferredPeerName !== undefined &&
      !gaveUpPreferredName &&
      isPreferredName(preferredPeerName.cluster, ownName)
    )
      throw new OtherClusterNameError(preferredPeerName.cluster);
    const finalPeerName = otherNames.find(
      ({ since }) => this.dependencies.clock.now() - since >= NAME_FINAL_AFTER_MS,
    );
    if (finalPeerName !== undefined)
      throw new OtherClusterNameError(
        finalPeerName.cluster,
        !isPreferredName(finalPeerName.cluster, ownName),
      );
  }

  async #pollPeer(url: string): Promise<void> {
    const { serverInfos, clock } = this.dependencies;
    while (!this.#isDisposed) {
      const serverInfo = await serverInfos.read(url, SERVER_INFO_TIMEOUT_MS);
      // Check the etcd cluster id, because a member of another cluster may now run at the address of a lost
      // member.
      const isSameEtcdCluster =
        "server" in serverInfo && parseServerName(serverInfo.server).etcdClusterId === this.options.clusterId;
      const cluster = isSameEtcdCluster ? parseBrokerName(serverInfo.cluster)?.cluster : undefined;
      if (cluster === undefined || cluster === this.options.cluster) this.#otherNames.delete(url);
      else if (this.#otherNames.get(url)?.cluster !== cluster)
        this.#otherNames.set(url, { cluster, since: clock.now() });
      await pause(POLL_INTERVAL_MS, clock);
    }
  }
}

/**
 * Returns true if members should adopt the cluster name `name` rather than `other`. The alphabetically first
 * name wins. The default name always loses, because members that joined etcd later often have no token of
 * their own.
 */
function isPreferredName(name: string, other: string): boolean {
  const defaultName = MEMBER_OPTIONS.initialClusterToken.default;
  return name !== defaultName && (other === defaultName || name < other);
}
