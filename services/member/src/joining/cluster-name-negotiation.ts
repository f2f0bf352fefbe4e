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
     * True if this member's cluster name sorted first and so should have won, but the other members did not
     * adopt it.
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
   * True if this member has already given up a cluster name that sorted first (see {@link
   * OtherClusterNameError}). It must then not switch again just because a peer's name sorts first.
   */
  readonly gaveUpPreferredName: boolean;
}

const SERVER_INFO_TIMEOUT_MS = 1000;
const POLL_INTERVAL_MS = 200;
/**
 * How long to wait for a peer to adopt a cluster name that sorts before its own. A peer that keeps its name
 * for longer has finished its takeover, and can no longer change the name.
 */
const NAME_FINAL_AFTER_MS = 3000;

/**
 * Makes the members that take over an etcd cluster agree on one cluster name. The members of an etcd cluster
 * may have different tokens, but only brokers with the same name connect. So all members adopt the name that
 * sorts first. This name only serves to connect them. The final name is decided by their Paxos ballot.
 */
export class ClusterNameNegotiation implements Disposable {
  /** The cluster names of peers that differ from this member's, by peer URL. */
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
      const isPeer =
        "server" in serverInfo && parseServerName(serverInfo.server).etcdClusterId === this.options.clusterId;
      const cluster = isPeer ? parseBrokerName(serverInfo.cluster)?.cluster : undefined;
      if (cluster === undefined || cluster === this.options.cluster) this.#otherNames.delete(url);
      else if (this.#otherNames.get(url)?.cluster !== cluster)
        this.#otherNames.set(url, { cluster, since: clock.now() });
      await pause(POLL_INTERVAL_MS, clock);
    }
  }
}

/**
 * Orders cluster names alphabetically. The default comes last, because members that joined etcd later often
 * have no token.
 */
function isPreferredName(name: string, other: string): boolean {
  const defaultName = MEMBER_OPTIONS.initialClusterToken.default;
  return name !== defaultName && (other === defaultName || name < other);
}
