import { pause, type Clock } from "@quorate/base";
import type { ServerInfoReader } from "@quorate/broker";
import { MEMBER_OPTIONS } from "../options/member-option-definitions";
import { parseBrokerName, parseServerName } from "./broker-names";

/** The other members of a takeover use another cluster name. This member must start again with that name. */
export class OtherClusterNameError extends Error {
  override readonly name = "OtherClusterNameError";

  constructor(
    readonly cluster: string,
    /** Set if this member's name came first in the order, but the others did not adopt it. */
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
  /** See {@link OtherClusterNameError}. Such a member must not switch back to its own name at once. */
  readonly gaveUpPreferredName: boolean;
}

const SERVER_INFO_TIMEOUT_MS = 1000;
const PAUSE_MS = 200;
/** A member that keeps a less preferred name for this long has already taken over, and can't change it. */
const NAME_FINAL_AFTER_MS = 3000;

/**
 * Brings the members of a takeover under one cluster name. The members of an etcd may have different tokens,
 * but only brokers with the same name connect. So all adopt the name that sorts first. This only connects
 * them: the final name is decided by their ballot.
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

  /** @throws {OtherClusterNameError} */
  check(): void {
    const { cluster: own, gaveUpPreferredName } = this.options;
    const otherNames = [...this.#otherNames.values()].sort((a, b) =>
      comesFirst(a.cluster, b.cluster) ? -1 : 1,
    );
    const [first] = otherNames;
    if (first !== undefined && !gaveUpPreferredName && comesFirst(first.cluster, own))
      throw new OtherClusterNameError(first.cluster);
    const lasting = otherNames.find(
      ({ since }) => this.dependencies.clock.now() - since >= NAME_FINAL_AFTER_MS,
    );
    if (lasting !== undefined)
      throw new OtherClusterNameError(lasting.cluster, !comesFirst(lasting.cluster, own));
  }

  async #pollPeer(url: string): Promise<void> {
    const { serverInfos, clock } = this.dependencies;
    while (!this.#isDisposed) {
      const serverInfo = await serverInfos.read(url, SERVER_INFO_TIMEOUT_MS);
      // Another cluster may have got the address of a lost member.
      const isPeer =
        "server" in serverInfo && parseServerName(serverInfo.server).etcdClusterId === this.options.clusterId;
      const cluster = isPeer ? parseBrokerName(serverInfo.cluster)?.cluster : undefined;
      if (cluster === undefined || cluster === this.options.cluster) this.#otherNames.delete(url);
      else if (this.#otherNames.get(url)?.cluster !== cluster)
        this.#otherNames.set(url, { cluster, since: clock.now() });
      await pause(PAUSE_MS, clock);
    }
  }
}

/**
 * Orders cluster names alphabetically. The default comes last, because members that joined etcd later often
 * have no token.
 */
function comesFirst(name: string, other: string): boolean {
  const unnamed = MEMBER_OPTIONS.initialClusterToken.default;
  return name !== unnamed && (other === unnamed || name < other);
}
