import {
  type ActorRef,
  type Clock,
  hexId,
  Mailbox,
  type Prng,
  type Scheduler,
  seededPrng,
} from "@quorate/base";
import type { Lineage } from "@quorate/lineage";
import {
  crcChainHash,
  Raft,
  type Configuration,
  type EntryId,
  type LogIndex,
  type MemberId,
  type RaftOptions,
} from "@quorate/raft";
import { votersOf } from "@quorate/quorum";
import type { ClusterMember, Membership } from "@quorate/state-machine";
import type { LogStart } from "@quorate/storage";
import type { Logger, Tracer } from "@quorate/telemetry";
import type { Transport } from "@quorate/transport";
import type { NodeMember, Subjects } from "@quorate/wire";
import { listMembers } from "../responses/results";
import { LeaderLossDetector } from "./leader-loss-detector";
import { CommitNotices } from "./commit-notices";
import { EntryTraces } from "./entry-traces";
import { HeartbeatThrottle } from "./heartbeat-throttle";
import { LeaderNotices, type LeaderNoticesDependencies } from "./leader-notices";
import { PeerLink, type PeerLinkDependencies } from "./peer-link";
import { RaftActor, type RaftActorDependencies } from "./raft-actor";
import type { NodeView, LeadershipChange, RaftMessage } from "../messages/raft-messages";
import { Ticker } from "../messages/ticker";

export interface ConsensusOptions {
  readonly raft: RaftOptions;
  /** Length of one tick in milliseconds. */
  readonly tickMs: number;
  /** How many committed entries may wait to be applied before new proposals are refused. */
  readonly applyBacklogMax: number;
  /** The maximum number of pending reads. Further reads are refused. */
  readonly readsMax: number;
  /** The maximum bytes of entries in one NATS message to another member. */
  readonly publishBytesMax: number;
  /** The configured name and URLs of this member. */
  readonly self: NodeMember;
  /** The initial members from this member's configuration. Empty if this member joins a running cluster. */
  readonly members: readonly NodeMember[];
  /** The highest cluster version that this member can apply. */
  readonly clusterVersionMax: number;
  /** A random 32-bit number, chosen at each start of the process. */
  readonly bootNonce: number;
  /**
   * The cluster's lineage, from the member's `lifecycle.json`. It consists of a nonce, which tells apart
   * clusters with the same id, and of the earlier clusters that this cluster replaces. The cluster id is left
   * out, because the Raft log stores it. Default: no nonce and no earlier clusters.
   */
  readonly lineage?: Omit<Lineage, "clusterId"> | undefined;
}

export interface ConsensusDependencies
  extends
    Pick<LeaderNoticesDependencies, "surroundings" | "leaderLostAfterMs">,
    Pick<PeerLinkDependencies, "onRemoved" | "integrity" | "rolledBack">,
    Pick<
      RaftActorDependencies,
      | "snapshots"
      | "queryWitness"
      | "stateReplaced"
      | "repaired"
      | "logWriter"
      | "applier"
      | "lessor"
      | "quota"
      | "membershipApplied"
      | "position"
      | "membership"
      | "condition"
      | "wallClock"
    > {
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** Schedules the runs of the Raft loop through its mailbox. Default: `scheduler`. */
  readonly raftScheduler?: Scheduler;
  readonly prng: Prng;
  readonly logger: Logger;
  readonly tracer: Tracer;
  /** The state that this member has read from its Raft log at startup. */
  readonly start: LogStart;
  /**
   * The newest entry that this member's log has lost, if any. The log must regain that entry before this
   * member serves; see `start-up.ts`.
   */
  readonly repairUntil: EntryId | undefined;
  readonly leaderChanged: (leadership: LeadershipChange) => void;
  /** Called after each tick. */
  readonly onTick: () => void;
  /** Called when the cluster version is newer than this build can apply. The process must then exit. */
  readonly outdated: (why: string) => void;
}

/**
 * The capacity of the Raft loop's mailbox, in messages. Proposals, reads and messages from peers all have
 * their own limits, which together are far lower. So only a bug fills the mailbox.
 */
const MAILBOX_CAPACITY = 1_000_000;
const MESSAGES_PER_TURN_MAX = 4096;
/** While writes are frequent, the last commit may stay unknown to followers for this many milliseconds. */
const COMMIT_NOTICE_DELAY_MS = 20;
/**
 * How long the leader waits for its quickest followers to confirm a read before it sends the heartbeat to the
 * other followers as well, in milliseconds.
 */
const HEARTBEAT_DELAY_MS = 10;

/** The Raft loop with its links to the other members. `tell` puts a message into the loop's mailbox. */
export class Consensus implements ActorRef<RaftMessage> {
  readonly peers: PeerLink;
  /** Publishes on NATS which member is the leader. */
  readonly leaderNotices: LeaderNotices;
  /** The Raft actor, for queries only. Messages must go through {@link tell}. */
  readonly loop: Pick<RaftActor, "view" | "lacks" | "readCounts" | "traceOf">;
  /** How many leaders this member has seen since its start. */
  leaderChanges = 0;
  #lastLeaderAndTerm: string | undefined;
  /** Delays appends that only announce a commit, while writes are frequent. */
  readonly #commitNotices: CommitNotices;
  readonly #heartbeatThrottle: HeartbeatThrottle;
  readonly #leaderLossDetector: LeaderLossDetector;
  readonly #mailbox: Mailbox<RaftMessage>;
  readonly #ticker: Ticker;
  /** Continues the traces of sampled writes on followers. `undefined` if tracing is off. */
  readonly #traces: EntryTraces | undefined;

  constructor(
    private readonly options: ConsensusOptions,
    private readonly dependencies: ConsensusDependencies,
  ) {
    const { transport, clock, scheduler, logger, start, onTick, tracer } = dependencies;
    const { raft, tickMs, self, members } = options;
    this.#traces = tracer.enabled ? new EntryTraces(self.name, tracer) : undefined;
    this.peers = this.#createPeerLink();
    const heartbeatMs = tickMs * raft.heartbeatTicks;
    this.#heartbeatThrottle = new HeartbeatThrottle(
      { memberId: raft.memberId, delayMs: HEARTBEAT_DELAY_MS, heartbeatMs },
      { clock, peers: this.peers },
    );
    this.#heartbeatThrottle.setConfiguration(initialConfiguration(dependencies));
    this.#commitNotices = new CommitNotices(
      { delayMs: COMMIT_NOTICE_DELAY_MS },
      { clock, peers: this.#heartbeatThrottle },
    );
    this.leaderNotices = new LeaderNotices(
      {
        self,
        members,
        startTerm: start.hardState.term,
        lineage: { ancestors: [], ...options.lineage, clusterId: start.identity.clusterId },
      },
      dependencies,
    );
    this.#leaderLossDetector = new LeaderLossDetector(
      {
        memberId: raft.memberId,
        heartbeatMs,
        afterReconnectionMs: tickMs * raft.electionTimeoutTicks,
      },
      {
        clock,
        logger,
        raft: this,
        peers: this.peers,
        onHeartbeat: () => this.#ticker.nudge(),
        voters: () => votersOf(this.view().raft.configuration),
      },
    );
    const actor = this.#createRaftActor();
    this.loop = actor;
    this.#mailbox = new Mailbox(
      { name: `raft ${hexId(raft.memberId)}`, capacity: MAILBOX_CAPACITY, turnMax: MESSAGES_PER_TURN_MAX },
      { actor, scheduler: dependencies.raftScheduler ?? scheduler },
    );
    this.#ticker = new Ticker(
      { intervalMs: tickMs },
      {
        clock,
        scheduler,
        tick: () => {
          this.#mailbox.tell({ kind: "tick" });
          onTick();
        },
      },
    );
    transport.onStatus((status) => {
      logger.info("broker connection changed", { status });
      if (status !== "connected") return this.#leaderLossDetector.disconnected();
      this.#leaderLossDetector.reconnected();
      this.leaderNotices.reconnected();
    });
  }

  tell(message: RaftMessage): void {
    this.#mailbox.tell(message);
  }

  view(): NodeView {
    return this.loop.view();
  }

  /** Stops the connections to the other members, the tick timer and the Raft loop. */
  stop(): void {
    this.leaderNotices.stop();
    this.#leaderLossDetector.stop();
    this.#commitNotices.stop();
    this.#heartbeatThrottle.clear();
    this.peers.stop();
    this.#ticker[Symbol.dispose]();
    this.#mailbox.close();
  }

  startTicking(): void {
    this.#ticker.start();
    this.#leaderLossDetector.started(this.dependencies.start.hardState.term);
  }

  /**
   * Passes the applied membership to the components that need it: the publisher of leader notices, and the
   * link to the other members.
   */
  setMembership(membership: Membership): void {
    this.leaderNotices.setMembership(listMembers(membership));
    this.peers.setRemoved(membership.removed);
    this.peers.setClusterVersion(membership.clusterVersion);
  }

  /**
   * Transfers the leadership before an orderly stop, so that nobody has to wait for an election timeout.
   * Resolves when the transfer has ended, with or without success, or after `withinMs`.
   */
  transferLeadership(withinMs: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.dependencies.clock.setTimer(withinMs, resolve);
      const onTransferEnded = (): void => {
        timer.cancel();
        resolve();
      };
      this.#mailbox.tell({ kind: "hand-over", settled: onTransferEnded });
    });
  }

  #createPeerLink(): PeerLink {
    const { transport, subjects, logger, start, onRemoved, integrity, outdated } = this.dependencies;
    const { raft, bootNonce, publishBytesMax, clusterVersionMax } = this.options;
    const { identity, incarnation } = start;
    const { memberId } = raft;
    return new PeerLink(
      {
        clusterId: identity.clusterId,
        mark: this.options.lineage?.mark,
        memberId,
        incarnation,
        bootNonce,
        publishBytesMax,
        clusterVersionMax,
      },
      {
        transport,
        subjects,
        raft: this,
        logger,
        traces: this.#traces,
        onRemoved,
        rolledBack: this.dependencies.rolledBack,
        onMessages: (from, messages) => {
          this.#leaderLossDetector.onMessages(from, messages);
          this.#heartbeatThrottle.onMessages(from, messages);
        },
        outdated: (reporter, version) =>
          outdated(describeOutdatedBuild(reporter, version, clusterVersionMax)),
        integrity,
      },
    );
  }

  #createRaftActor(): RaftActor {
    const { options, dependencies } = this;
    const { start, position, repairUntil, prng, logger } = dependencies;
    const configuration = initialConfiguration(dependencies);
    return new RaftActor(
      {
        ...options,
        clusterId: start.identity.clusterId,
        initialMembers: listInitialMembers(start, options.members),
        // A leader whose disk can't sync is as useless as a dead leader. So both are replaced after the same
        // time, one election timeout.
        diskStallTicks: options.raft.electionTimeoutTicks,
      },
      {
        ...dependencies,
        raft: new Raft(
          options.raft,
          { ...start, configuration, applied: position.index as LogIndex, repairUntil },
          { prng, chainHash: crcChainHash },
        ),
        peers: this.#commitNotices,
        traces: this.#traces,
        leadershipChanged: (leadership) => this.#leadershipChanged(leadership),
        membershipApplied: (membership) => this.#membershipApplied(membership),
        onLogLossDetected: (lostEntry) =>
          logger.error("repair mode: the leader holds entries that the log of this member has lost", {
            lost: lostEntry,
          }),
        diskStalled: (index) =>
          logger.warn("the disk has not synced for an election timeout", {
            index,
            leading: this.view().raft.role === "leader",
          }),
      },
    );
  }

  #leadershipChanged(leadership: LeadershipChange): void {
    const { role, term, leader, established } = leadership;
    const leaderAndTerm = leader === undefined ? this.#lastLeaderAndTerm : `${leader}@${term}`;
    if (leaderAndTerm !== this.#lastLeaderAndTerm) this.leaderChanges += 1;
    this.#lastLeaderAndTerm = leaderAndTerm;
    this.dependencies.logger.info("leadership", {
      role,
      term,
      leader: leader === undefined ? "none" : hexId(leader),
      established,
    });
    this.#heartbeatThrottle.clear();
    this.#leaderLossDetector.leadershipChanged(leadership);
    this.leaderNotices.leadershipChanged(leadership);
    this.dependencies.leaderChanged(leadership);
  }

  #membershipApplied(membership: Membership): void {
    this.#heartbeatThrottle.setConfiguration(membership.configuration);
    const { incoming, outgoing, learners } = membership.configuration;
    const formatIds = (ids: readonly MemberId[]): string => ids.map(hexId).join(" ");
    this.dependencies.logger.info("membership", {
      voters: formatIds(incoming),
      outgoing: formatIds(outgoing),
      learners: formatIds(learners),
    });
    this.dependencies.membershipApplied(membership);
  }
}

/**
 * Returns the Raft configuration of the applied state. Before the cluster has committed a configuration,
 * returns the bootstrap configuration instead.
 */
export function initialConfiguration({
  membership,
  start,
}: {
  readonly membership: Membership;
  readonly start: LogStart;
}): Configuration {
  return membership.isBootstrapped ? membership.configuration : start.configuration;
}

function listInitialMembers(
  { configuration }: LogStart,
  members: readonly NodeMember[],
): readonly ClusterMember[] {
  return configuration.incoming.map((id) => {
    const { name = "", peerUrls = [] } = members.find((member) => member.id === id) ?? {};
    return { id, name, peerUrls, clientUrls: [] };
  });
}

function describeOutdatedBuild(reporter: MemberId, version: number, clusterVersionMax: number): string {
  return (
    `member ${hexId(reporter)} says that the cluster is at version ${version}, and this build applies entries up to version ` +
    `${clusterVersionMax}. Start the newer build that the other members run`
  );
}

/**
 * Creates the random number generator for election timeouts. Its seed differs between members and between
 * starts.
 */
export function electionPrng(memberId: MemberId, bootNonce: number): Prng {
  return seededPrng(Number(BigInt.asUintN(21, memberId)) * 0x1_0000_0000 + bootNonce);
}
