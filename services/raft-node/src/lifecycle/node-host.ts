import { systemClock } from "@quorate/base";
import type { Flags, Folder, Network, Run, TakeoverOutcome, UnfinishedWork } from "@quorate/lifecycle";
import { anchorOf, readNodeFolder } from "@quorate/member-folder";
import type { MemberId } from "@quorate/raft";
import type { Logger } from "@quorate/service";
import type { BrokerDeniedError } from "@quorate/transport-nats";
import { Subjects } from "@quorate/wire";
import type { PeerAccess } from "../healing/ask-leader";
import { shownPeerUrls, type NodeOptions } from "../options";
import { connectToBroker } from "../startup/connect-to-broker";
import { claimMember } from "../startup/member-claim";
import { BaseHost, type HostOptions } from "./base-host";
import { runLifecycle, StartRefusedError, type LifecycleHost } from "./run-lifecycle";

export interface NodeHostDependencies {
  readonly logger: Logger;
  readonly denied: (error: BrokerDeniedError) => void;
}

const WHEN_EMPTY = { new: "found", join: "added", existing: "lost" } as const;

/** The disk and the brokers of a raft-node that runs by itself. */
export class NodeHost extends BaseHost implements LifecycleHost {
  #hasReachedBroker = false;

  constructor(
    private readonly given: NodeOptions,
    private readonly dependencies: NodeHostDependencies,
  ) {
    super();
  }

  /**
   * Resolves once the raft-node may open its data.
   *
   * @throws {StartRefusedError}
   * @throws {MemberClaimedError} It seems to have lost its data only because another process runs as this member.
   */
  async start(): Promise<Run> {
    try {
      return await runLifecycle(this, { ...this.dependencies, clock: systemClock });
    } catch (error) {
      if (!(error instanceof StartRefusedError) || !this.#hasReachedBroker) throw error;
      const access = await this.logIn(undefined);
      await using _connection = access.transport;
      await claimMember(this.given.memberId, access);
      throw error;
    }
  }

  flags(): Flags {
    const {
      name,
      cluster,
      memberId,
      clusterId,
      initialCluster,
      initialClusterState,
      autoHeal,
      forceNewCluster,
    } = this.given;
    return {
      ...{ name, cluster, autoHeal, forceNewCluster, founders: initialCluster },
      ...{ givenIds: { memberId, clusterId }, whenEmpty: WHEN_EMPTY[initialClusterState] },
      ...{ peerUrls: [], givenPeers: [], without: [], givenCluster: undefined },
      ...{ mustJoin: false, requestedRole: "return", hasOwnBroker: false, loneWaitMs: 0, joinWaitMs: 0 },
      clusterIdOf: () => clusterId,
      brokersOf: () => cluster,
    };
  }

  folder(): Folder {
    const { dataDir, forceNewCluster } = this.given;
    return {
      ...readNodeFolder(dataDir),
      ...(forceNewCluster && { clusterId: anchorOf(dataDir)?.clusterId }),
    };
  }

  /** A raft-node's directory has no other unfinished work. */
  async finish(work: UnfinishedWork): Promise<void> {
    if (work === "succession")
      return await this.finishSuccession(this.given.dataDir, this.dependencies.logger);
    this.dependencies.logger.warn("healing: the old data are set aside", {
      path: await this.setAside("data"),
    });
  }

  /** The flags name the brokers, and a question opens its connection. */
  connect(network: Network): Promise<void> {
    this.network = network;
    return Promise.resolve();
  }

  takeOver(): Promise<TakeoverOutcome> {
    throw new TypeError("only quorate member takes over the data of etcd");
  }

  protected get options(): HostOptions {
    return { ...this.given, peerUrls: shownPeerUrls(this.given) };
  }

  protected async logIn(as: bigint | undefined): Promise<PeerAccess> {
    const { given } = this;
    const waiting = { ...this.dependencies, waitMs: given.brokerWaitMs, purpose: "start" };
    const transport = await connectToBroker(
      { ...given, memberId: (as ?? given.memberId) as MemberId },
      waiting,
    );
    this.#hasReachedBroker = true;
    return { transport, subjects: new Subjects(given.cluster), clock: systemClock };
  }
}

/** Returns the options of the raft-node, as the lifecycle has decided them. */
export function decidedOptions(options: NodeOptions, { identity, lineage, data }: Run): NodeOptions {
  const { clusterId, origin } = identity;
  const memberId = identity.memberId as MemberId;
  const isFounder = origin === "founder" && options.initialCluster.some(({ id }) => id === memberId);
  return {
    ...options,
    ...{ clusterId, memberId, lineage, forceNewCluster: data === "force" },
    initialCluster: isFounder ? options.initialCluster : [],
    initialClusterState: data !== "create" ? "existing" : isFounder ? "new" : "join",
  };
}
