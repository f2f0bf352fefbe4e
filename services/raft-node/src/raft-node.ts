import { hexId, type ActorRef } from "@quorate/base";
import { lossIndexOf, precedesRecovery, type LogEnd } from "@quorate/lineage";
import type { Revision } from "@quorate/mvcc";
import type { EntryId, LogIndex, MemberId, RaftStatus } from "@quorate/raft";
import { hasPendingRevisionJump, type Membership } from "@quorate/state-machine";
import type { Transport } from "@quorate/transport";
import type { NodeStatus, StatusReport } from "@quorate/wire";
import { LargeResponses } from "./responses/large-responses";
import { ApplyFailureHandler } from "./integrity/apply-failure-handler";
import { SiteRequestHandler, type SiteRequestHandlerDependencies } from "./sites/site-request-handler";
import type { AutoCompaction } from "./space/auto-compaction";
import { createAutoCompactionTicker } from "./space/auto-compactor";
import { SpaceAlarm, type QuotaOptions } from "./space/space-alarm";
import type { RevisionAge } from "./space/history-samples";
import { SpaceMonitor } from "./space/space-monitor";
import {
  Consensus,
  initialConfiguration,
  type ConsensusDependencies,
  type ConsensusOptions,
} from "./consensus/consensus";
import { ApplyBatcher } from "./consensus/apply-batcher";
import type { LogWriterReport, ScrubReport } from "./messages/log-writer-messages";
import type { NodeView, RaftMessage } from "./messages/raft-messages";
import type { PeerTraffic } from "./meters/peer-traffic";
import type { ReadCounts } from "./consensus/pending-reads";
import { Ticker } from "./messages/ticker";
import { CorruptionMonitor } from "./integrity/corruption-monitor";
import { HashCheck } from "./integrity/hash-check";
import { ExpiredLeases } from "./leases/expired-leases";
import { LeaseLimit, type LeaseLimitOptions } from "./leases/lease-limit";
import { LeaseKeeper } from "./leases/lease-keeper";
import { AttributePublisher } from "./membership/attribute-publisher";
import { ClusterVersionRaiser } from "./membership/cluster-version-raiser";
import { RemovalHandshake } from "./membership/removal-handshake";
import { NodeServer, type NodeServerDependencies } from "./server/node-server";
import type { Timeline } from "./timeline/timeline";
import { FeedServer } from "./watch-feed/feed-server";
import type { ApplierReport } from "./messages/applier-messages";
import { createBackupServer, createSnapshotServer } from "./snapshots/chunk-servers";
import { SnapshotFetcher } from "./snapshots/snapshot-fetcher";
import { createMaintenanceServer } from "./server/maintenance-server";
import type { RelayServer } from "./messages/relay-server";
import { Healer, type HealerOptions } from "./healing/healer";
import type { Placement } from "./sites/placements";
import { RemovalCheck } from "./healing/removal-check";
import { NodeWitness, type NodeWitnessDependencies } from "./witness/node-witness";
import { NodeParts, type NodePart, type NodeReport, type HandlingAllReports } from "./node-parts";

export interface RaftNodeOptions extends ConsensusOptions {
  /** The rate limit for fetching a snapshot from another member. */
  readonly snapshotBytesPerSecondMax: number;
  /** How many chunks of a snapshot may be in flight at once while it is fetched. */
  readonly snapshotWindowChunks: number;
  readonly quota: QuotaOptions;
  /** How often the remaining TTL of a long lease is written to the log; by default once a minute. */
  readonly leaseCheckpointMs?: number | undefined;
  /** Limits on the number of leases. Default: no limit. */
  readonly leases?: LeaseLimitOptions;
  readonly integrity: {
    /** How often the leader compares HashKV of all members, in milliseconds. `undefined`: never. */
    readonly corruptCheckMs: number | undefined;
    /** Whether a member compares its state with the others before it serves. */
    readonly initialCorruptCheck: boolean;
  };
  readonly healing: Pick<HealerOptions, "spareAfterMs" | "replacementsPerHourMax" | "initialMembers">;
  /** Whether this member rejoins the cluster automatically after it was replaced. */
  readonly autoHeal: boolean;
  /** This member's site and leader priority. Default: no site, and `DEFAULT_LEADER_PRIORITY`. */
  readonly placement?: Placement | undefined;
  /** The address of `--witness`. */
  readonly witness?: string | undefined;
  /** The settings of automatic compaction. If `undefined`, only clients compact the history. */
  readonly autoCompaction: AutoCompaction | undefined;
  /**
   * The unsafe flags with which this process was started. The member's status lists them until the next
   * start.
   */
  readonly unsafeOptions: readonly string[];
  /** The Quorate version, which the member's status shows. */
  readonly version: string;
}

export interface RaftNodeDependencies
  extends
    Omit<
      ConsensusDependencies,
      | "onTick"
      | "leaderChanged"
      | "lessor"
      | "quota"
      | "snapshots"
      | "queryWitness"
      | "leaderLostAfterMs"
      | "onRemoved"
      | "integrity"
      | "stateReplaced"
      | "repaired"
      | "membershipApplied"
    >,
    Pick<SiteRequestHandlerDependencies, "failover">,
    Pick<NodeWitnessDependencies, "witness">,
    Pick<NodeServerDependencies, "waits" | "backupsReported" | "backupMemory"> {
  /**
   * Returns the facts about this machine for the member's status, such as memory and disk space. `RaftNode`
   * adds the fields that this type omits.
   */
  readonly machine: () => Omit<
    ReturnType<NodeServerDependencies["machine"]>,
    "space" | "spares" | "absences" | "sites" | "standbys"
  >;
  /**
   * A second connection to the broker, for bulk traffic (watch events, snapshots and large responses), so
   * that this traffic doesn't delay Raft messages.
   */
  readonly feedTransport: Transport;
  /**
   * Called when this member was removed from the cluster and no election needs its vote. The process must
   * then exit. The callback may be called repeatedly until the process has exited.
   */
  readonly removed: (why: string) => void;
  /** Returns the milliseconds since 1970. */
  readonly wallClock: () => number;
  /** Returns this member's metrics as text, for gateways. */
  readonly metrics: () => string;
  /**
   * Returns the total size of the current keys and values without their history, or 0 if that size has not
   * been counted yet. Default: 0.
   */
  readonly liveBytes?: () => number;
  /** How long ago past revisions were written, as of this member's start, oldest first. Default: unknown. */
  readonly historyAges?: readonly RevisionAge[];
  /** Records the cluster's events and the times of revisions. Default: nothing is recorded. */
  readonly timeline?: Timeline;
  /**
   * Whether the member starts fenced: until {@link RaftNode.unfence} is called, it neither votes nor leads,
   * and stores nothing. Default: false.
   */
  readonly isFenced?: boolean;
  /**
   * Called when this member's state differs from the state of the other members. The member must then fence
   * itself (stop voting and serving). The callback is repeated until that has happened.
   */
  readonly onCorrupt: (why: string) => void;
}

/** A member's counters for metrics, since the start of its process. */
export interface NodeCounts extends Readonly<ReadCounts> {
  readonly traffic: PeerTraffic;
  /** The members to which messages go over a direct link. See `PeerLink`. */
  readonly directPeers: readonly MemberId[];
  /** The number of reads that gateways have requested. */
  readonly reads: number;
  readonly leaderChanges: number;
}

/** How often the leader looks for expired leases (etcd: 500 ms). A lease may outlive its TTL by as much. */
const LEASE_SCAN_MS = 500;
/**
 * After a recovery, this member needs data from the recovery's source member. This is how many lease scans (3
 * seconds in all) it waits for that member while it has no leader. After that, it accepts requests anyway, so
 * that an operator can log in.
 */
const RECOVERY_SOURCE_WAIT_TICKS = 3000 / LEASE_SCAN_MS;
/**
 * The timeouts of a snapshot fetch. The fetch is abandoned after `giveUpMs`, which is slightly shorter than
 * the time for which the sender keeps an idle snapshot open.
 */
const SNAPSHOT_TIMEOUTS = { responseTimeoutMs: 2000, giveUpMs: 25_000 };

/**
 * One member: the actors of a raft-node, with the transport, disk and clock that it is given. Requests take
 * these paths:
 * - Put: `NodeServer` gives the proposal to `Consensus`, where the log writer and the other members store the
 *   entry. Once it is committed the applier applies it. Its response comes back through `reports` to
 *   `Consensus`, which sends it.
 * - Read: `NodeServer` gives the request to `Consensus`, where a quorum confirms the leadership. The applier
 *   reads the state, and its response takes the same way back.
 * - Lease: a grant and a revocation are proposals, like a put. `NodeServer` gives renewals and queries to the
 *   lessor. It answers once `Consensus` has confirmed the leadership.
 * - Watch: a fan-out asks `FeedServer` for the feed. The applier then reports the events of each batch
 *   through `reports` to `FeedServer`, which publishes them.
 */
export class RaftNode {
  readonly #applier: ApplyBatcher;
  readonly #lessor: LeaseKeeper;
  readonly #expiredLeases = new ExpiredLeases();
  /** Raises the NOSPACE alarm when the store reaches its quota. */
  readonly #spaceAlarm: SpaceAlarm;
  readonly #spaceMonitor: SpaceMonitor;
  readonly #consensus: Consensus;
  /** Decides when this member may exit after it was removed from the cluster. */
  readonly #removalHandshake: RemovalHandshake;
  /** Publishes this member's name and client URLs through the Raft log. */
  readonly #attributePublisher: AttributePublisher;
  readonly #versionRaiser: ClusterVersionRaiser;
  readonly #healer: Healer;
  readonly #siteRequestHandler: SiteRequestHandler;
  readonly #witness: NodeWitness;
  /**
   * Asks the leader whether this member was removed while it was out of contact. Only set with `--auto-heal`.
   */
  readonly #removalCheck: RemovalCheck | undefined;
  readonly #corruptionMonitor: CorruptionMonitor;
  readonly #hashCheck: HashCheck;
  /** The number of completed scrubs (full corruption scans) of each database since the start. */
  readonly #completedScrubs = { state: 0, log: 0 };
  readonly #applyFailureHandler: ApplyFailureHandler;
  readonly #largeResponses: LargeResponses;
  readonly #server: NodeServer;
  readonly #feedServer: FeedServer;
  readonly #maintenanceServer: RelayServer;
  readonly #snapshotServer: RelayServer;
  readonly #backupServer: RelayServer;
  readonly #snapshotFetcher: SnapshotFetcher;
  /** Drives leases, the quota and other work that is less urgent than Raft. */
  readonly #slowTicker: Ticker;
  /** All components of the raft-node, with their hooks for start, stop, ticks and reports. */
  readonly #parts: NodeParts;
  #hasStartedServing = false;
  /**
   * Whether the applied state belongs to the current cluster. For that, the state must have the member list,
   * from the log or a snapshot. After a restore or recovery, it must also include the revision jump, which
   * raises the revision above all that clients may have seen.
   */
  #hasClusterState = false;
  #isLeavingAfterCorruption = false;
  #isStatusEndpointOpen = false;
  #ticksWaitingForRecoverySource = 0;
  #isFenced: boolean;
  #membership: Membership;

  /** The mailbox to which the log writer and the applier send their reports. */
  readonly reports: ActorRef<LogWriterReport | ApplierReport> = {
    tell: (report) => this.#parts.report(report),
  };

  constructor(
    private readonly options: RaftNodeOptions,
    private readonly dependencies: RaftNodeDependencies,
  ) {
    const { transport, feedTransport, subjects, clock, scheduler, logger, tracer } = dependencies;
    const applier = new ApplyBatcher(dependencies);
    this.#applier = applier;
    const { start, position, membership, condition, onCorrupt, removed: onRemoved } = dependencies;
    const { memberId } = options.raft;
    const { clusterId } = start.identity;
    // The Raft loop and the other components depend on each other, and the loop doesn't exist yet. So the
    // components get a reference that looks up the loop for each message.
    const raft: ActorRef<RaftMessage> = { tell: (message) => this.#consensus.tell(message) };
    const view = (): NodeView => this.#consensus.view();

    const electionTimeoutMs = options.tickMs * options.raft.electionTimeoutTicks;
    const leaseLimit =
      options.leases &&
      new LeaseLimit(options.leases, {
        logger,
        notifyGateways: (isFull) => this.#consensus.leaderNotices.setFullOfLeases(isFull),
      });
    this.#lessor = new LeaseKeeper(
      {
        clusterId,
        memberId,
        electionTimeoutMs,
        checkpointEveryMs: options.leaseCheckpointMs,
        lossIndex: options.lineage && lossIndexOf(options.lineage),
      },
      {
        raft,
        applier,
        clock,
        tracer,
        position,
        limit: leaseLimit,
        isAuthEnabled: () => view().condition.isAuthEnabled,
      },
    );
    this.#spaceAlarm = new SpaceAlarm({ ...options.quota, memberId }, { raft, condition });
    this.#spaceMonitor = this.#createSpaceMonitor(raft, view);
    const bulkTransferDependencies = { transport: feedTransport, subjects, applier, clock };
    const { snapshotWindowChunks: windowChunks, snapshotBytesPerSecondMax: bytesPerSecondMax } = options;
    this.#snapshotFetcher = new SnapshotFetcher(
      { clusterId, memberId, windowChunks, bytesPerSecondMax, ...SNAPSHOT_TIMEOUTS },
      { ...bulkTransferDependencies, raft, logger },
    );
    this.#consensus = this.#createConsensus();
    const { peers } = this.#consensus;
    this.#corruptionMonitor = new CorruptionMonitor(
      { memberId, incarnation: start.incarnation, alarmClearing: options.quota.alarmClearing },
      { raft, view, peers, clock, logger, onCorrupt },
    );
    this.#hashCheck = new HashCheck(
      { memberId, everyMs: options.integrity.corruptCheckMs },
      {
        transport,
        subjects,
        clock,
        logger,
        view,
        isDisputed: () => this.#corruptionMonitor.hasStoppedWrites,
        onVerdict: (verdict, why) => this.#corruptionMonitor.handleVerdict(verdict, why),
      },
    );
    this.#corruptionMonitor.opened(position);
    this.#applyFailureHandler = new ApplyFailureHandler({ memberId }, { raft, view, clock, logger });
    const scheduleOnRemoved = (why: string): void => scheduler.post(() => onRemoved(why));
    this.#membership = membership;
    this.#isFenced = dependencies.isFenced === true;
    this.#removalHandshake = new RemovalHandshake(
      { memberId },
      { queryRemoval: (member) => peers.queryRemoval(member), retire: scheduleOnRemoved },
    );
    this.#attributePublisher = new AttributePublisher(options, {
      transport,
      subjects,
      leader: () => view().raft.leader,
    });
    this.#versionRaiser = new ClusterVersionRaiser(
      { memberId, clusterVersionMax: options.clusterVersionMax },
      {
        raft,
        status: () => view().raft,
        reportedVersion: (member) => peers.clusterVersionMaxOf(member),
        membership,
      },
    );
    this.#healer = new Healer(
      {
        ...options.healing,
        placement: options.placement,
        // After a recovery, the former members rejoin as new members, so they must be admitted even without
        // `--auto-heal`. After a failover that is unnecessary, because the former members are still in the
        // member list.
        admitsOnlyReplacements:
          !options.autoHeal && !options.lineage?.ancestors.some(({ isFailover }) => isFailover !== true),
        memberId,
        clusterIdentity: { clusterId, mark: options.lineage?.mark },
        incarnation: start.incarnation,
        peerUrls: options.self.peerUrls,
        electionTimeoutMs,
      },
      {
        ...dependencies,
        raft,
        view,
        isServing: () => this.isServing,
        lacks: (entry) => this.lacks(entry),
        isStoppedAtFailedEntry: () => this.#applyFailureHandler.heldIndex > 0,
        agrees: (member) => this.#corruptionMonitor.agrees(member),
      },
    );
    this.#siteRequestHandler = new SiteRequestHandler(
      { ancestors: [], ...options.lineage, clusterId },
      {
        ...dependencies,
        raft,
        view,
        isWorking: () =>
          (this.isServing || this.#awaitsRecovery) && this.#applyFailureHandler.heldIndex === 0,
        writtenAt: () => dependencies.timeline?.newestWrite.latest,
        voterActivity: () => this.#witness.voterActivity,
      },
    );
    this.#witness = new NodeWitness(
      {
        memberId,
        cluster: { clusterId, mark: options.lineage?.mark },
        electionTimeoutMs,
        tickMs: options.tickMs,
        address: options.witness,
      },
      { ...dependencies, raft, status: () => view().raft, lacks: (entry) => this.lacks(entry) },
    );
    if (options.autoHeal) {
      const receivedBytesOf = (member: MemberId): number => peers.traffic.countsFor(member).receivedBytes;
      this.#removalCheck = new RemovalCheck(
        { memberId, clusterId },
        {
          transport,
          subjects,
          clock,
          clusterIdentity: { clusterId, mark: options.lineage?.mark },
          retire: scheduleOnRemoved,
          receivedBytesOf,
          leader: () => view().raft.leader,
        },
      );
    }

    this.#largeResponses = new LargeResponses({ applier, clock });
    this.#server = this.#createServer(this.#spaceMonitor.withAdmissionControl(raft));
    this.#maintenanceServer = createMaintenanceServer(memberId, {
      transport,
      subjects,
      applier,
      view,
      timeline: dependencies.timeline,
    });
    this.#feedServer = new FeedServer(
      { clusterId, memberId },
      {
        ...bulkTransferDependencies,
        raft,
        view,
        logger,
        tracer,
        storeStatusReport: (report) => this.#server.storeStatusReport(report),
        leaderLostAfterMs: () => this.#witness.leaderLostAfterMs,
      },
    );
    this.#snapshotServer = createSnapshotServer({ clusterId, memberId }, bulkTransferDependencies);
    this.#backupServer = createBackupServer(memberId, bulkTransferDependencies);
    this.#slowTicker = new Ticker(
      { intervalMs: LEASE_SCAN_MS },
      { clock, scheduler, tick: () => this.#parts.tick() },
    );
    this.#parts = new NodeParts(this.#listParts(raft, view));

    const configuration = initialConfiguration(dependencies);
    this.#hasClusterState = configuration.incoming.length > 0 && !this.#precedesRevisionJump(membership);
    this.#removalHandshake.configurationApplied(configuration, membership.removed.includes(memberId));
    if (membership.isBootstrapped) this.#distributeMembership(membership);
  }

  start(): void {
    this.#parts.start();
    const { isStateIntact, repairUntil } = this.#consensus.view().raft;
    const { start, position, logger, onCorrupt } = this.dependencies;
    if (repairUntil !== undefined && !this.#precedesRecovery(this.dependencies.membership)) {
      logger.error(
        "repair mode: the log lost entries that were acknowledged. Until a leader has sent them again, this member serves " +
          "nothing, does not campaign, and votes only for members that hold these entries",
        { lost: repairUntil, applied: position.index },
      );
    }
    if (isStateIntact) {
      if (!this.options.integrity.initialCorruptCheck) return this.#serve();
      this.#maintenanceServer.open();
      return this.#hashCheck.checkAtStartup((why) => (why === undefined ? this.#serve() : onCorrupt(why)));
    }
    logger.error(
      "the state is corrupt: it ends before the log begins. This member serves nothing until a snapshot has replaced it",
      {
        applied: position.index,
        logBegins: start.compacted.index + 1,
      },
    );
  }

  /** Lets a member that was started with `isFenced` begin to take part in Raft. */
  unfence(): void {
    if (!this.#isFenced) return;
    this.#isFenced = false;
    this.#consensus.peers.start();
    this.#consensus.startTicking();
  }

  /** The membership in the applied state. */
  get membership(): Membership {
    return this.#membership;
  }

  /** Returns true if this member's log is certain not to contain the given entry. */
  lacks(entry: LogEnd): boolean {
    return this.#consensus.loop.lacks(entry as EntryId);
  }

  /** Transfers the leadership, if this member has it. See {@link Consensus.transferLeadership}. */
  transferLeadership(withinMs: number): Promise<void> {
    return this.#consensus.transferLeadership(withinMs);
  }

  /**
   * Transfers the leadership before a graceful stop. If the cluster has a witness, this method also waits
   * until the other members can serve without this member.
   */
  prepareStop(transferTimeoutMs: number): Promise<void> {
    return this.#witness.leave(() => this.transferLeadership(transferTimeoutMs));
  }

  get witness(): Pick<NodeWitness, "status" | "awaitsRenewal" | "announceStop" | "stopped"> {
    return this.#witness;
  }

  /**
   * Checks whether another member has disappeared from the brokers, which means that it has no subscription
   * there. See `PeerLink.probe`.
   */
  probe(member: MemberId, withinMs: number, onResult: (isAbsent: boolean) => void): void {
    this.#consensus.peers.probe(member, withinMs, onResult);
  }

  /**
   * Sets the function that creates the status report of a service in this process. See
   * `StatusReportStore.onDemand`.
   */
  setReportProvider(createReport: (() => StatusReport) | undefined): void {
    this.#server.statusReports.onDemand = createReport;
  }

  /** Whether this member serves clients, and is not about to stop. */
  get isServing(): boolean {
    return (
      this.#hasStartedServing &&
      !this.#isLeavingAfterCorruption &&
      this.#consensus.view().raft.repairUntil === undefined
    );
  }

  /**
   * Whether this member has the only copy of the state: it is the only voter, and its log is compacted, so
   * the state can't be rebuilt from the log.
   */
  get isOnlyCopy(): boolean {
    const { configuration, compacted } = this.#consensus.view().raft;
    return configuration.incoming.length <= 1 && compacted > 0;
  }

  /**
   * Called before a stop because of corruption. Closes all servers, tells the other members the reason so
   * that the leader raises the alarm, and transfers the leadership if it can.
   */
  async leaveAfterCorruption(why: string, withinMs: number): Promise<void> {
    this.#isLeavingAfterCorruption = true;
    this.#parts.stopServing();
    this.#snapshotServer.close();
    this.#corruptionMonitor.announceCorruption(why);
    await this.transferLeadership(withinMs);
    this.#corruptionMonitor.announceCorruption(why); // again, for the new leader
  }

  stop(): void {
    this.#parts.stop();
  }

  get raftStatus(): RaftStatus {
    return this.#consensus.view().raft;
  }

  /** Whether the cluster has a standby member (a learner at another site), which a site failover requires. */
  get hasStandbys(): boolean {
    return this.#siteRequestHandler.hasStandbys;
  }

  /** Whether this member is serving, and its leader is at a different site. */
  get isLeaderAtOtherSite(): boolean {
    const site = this.options.placement?.site;
    if (site === undefined) return false;
    const { leader } = this.raftStatus;
    return leader !== undefined && this.isServing && this.#healer.sites[hexId(leader)] !== site;
  }

  /**
   * Keeps the history from `revision` on for a limited time, even if it gets compacted. The watch fan-out in
   * this process still needs that history. `undefined` releases it.
   */
  keepHistoryFrom(revision: Revision | undefined): void {
    this.#applier.tell({ kind: "keep-history", from: revision });
  }

  get standbys(): SiteRequestHandler["standbys"] {
    return this.#siteRequestHandler.standbys;
  }

  /** The counters behind this member's metrics. */
  get counts(): NodeCounts {
    const { peers, loop, leaderChanges } = this.#consensus;
    const { traffic, directPeers } = peers;
    return { traffic, directPeers, ...loop.readCounts, reads: this.#server.reads, leaderChanges };
  }

  /** Returns the member list, which costs less than the whole status. */
  members(): NodeStatus["members"] {
    return this.#consensus.leaderNotices.members();
  }

  status(): NodeStatus {
    const { raft, position, databaseBytes, condition } = this.#consensus.view();
    const { quotaBytes } = this.options.quota;
    const { identity, incarnation } = this.dependencies.start;
    const { status: witness, witnessKeys: witnessObjects } = this.#witness;
    return {
      clusterId: identity.clusterId,
      memberId: identity.memberId,
      term: raft.term,
      leader: raft.leader,
      lastIndex: raft.last.index,
      lastTerm: raft.last.term,
      commitIndex: raft.commit,
      appliedIndex: position.index as LogIndex,
      revision: position.revision,
      compactRevision: position.compactRevision,
      dbSizeBytes: databaseBytes,
      effectHash: position.effectHash,
      members: this.#consensus.leaderNotices.members(),
      version: this.options.version,
      incarnation,
      storedBytes: condition.storedBytes,
      quotaBytes: Number.isFinite(quotaBytes) ? quotaBytes : 0,
      alarms: this.#applyFailureHandler.alarms(condition.alarms),
      unsafeOptions: this.options.unsafeOptions,
      clusterVersion: this.#membership.clusterVersion,
      clusterVersionMax: this.options.clusterVersionMax,
      integrity: {
        stateScrubs: this.#completedScrubs.state,
        logScrubs: this.#completedScrubs.log,
        hashChecks: this.#hashCheck.completedChecks,
      },
      repairing: raft.repairUntil !== undefined,
      heldIndex: this.#applyFailureHandler.heldIndex,
      voidedRequests: this.#applyFailureHandler.voidedRequests,
      authVersion: condition.authVersion,
      // Keep the spreads last: V8 adds each property that follows a spread with a slow call, and the
      // simulation tests request the status at every step.
      ...(raft.configuration.outgoing.length > 0 && { joint: raft.configuration }),
      ...(condition.alarms.length > 0 && {
        removedWithAlarm: this.#corruptionMonitor.removedMembersWithAlarm(),
      }),
      ...(witness !== undefined && { witness: witness.state }),
      ...(witnessObjects.length > 0 && { witnessObjects }),
      ...(this.#healer.status !== undefined && { healing: this.#healer.status }),
    };
  }

  /**
   * Lists the components of the raft-node with their hooks. The Raft loop is the last to receive each report,
   * so that all other components have seen the report before the loop sends responses to clients.
   */
  #listParts(raft: ActorRef<RaftMessage>, view: () => NodeView): NodePart[] {
    const { clock, scheduler, logger, tracer, timeline } = this.dependencies;
    const { autoCompaction } = this.options;
    const consensus = this.#consensus;
    const autoCompactionTicker =
      autoCompaction !== undefined && autoCompaction.mode !== "space"
        ? createAutoCompactionTicker(autoCompaction, { raft, view, clock, scheduler, logger })
        : undefined;
    const forwardToFeedServer = this.#feedServer.handleReport.bind(this.#feedServer);
    const forwardToSnapshotFetcher = this.#snapshotFetcher.handleReport.bind(this.#snapshotFetcher);
    const forwardToFailureHandler = this.#applyFailureHandler.handleReport.bind(this.#applyFailureHandler);
    const forwardToRaftLoop = (report: NodeReport & RaftMessage): void => consensus.tell(report);
    const parts = [
      { stop: () => this.#applier.stop() },
      {
        start: () => {
          if (!this.#isFenced) consensus.peers.start();
          consensus.leaderNotices.start();
        },
        stop: () => consensus.stop(),
      },
      {
        serve: () => this.#server.open(),
        stopServing: () => this.#server.close(),
        // After a recovery, the source member (whose data the cluster continues with) may never appear. The
        // operator must then be able to log in here and fail over again. So the request server opens after a
        // timeout, but watches are not served yet. A restored member without a leader accepts logins too, for
        // `quorate doctor`.
        tick: () => {
          const isRecoveryPending = this.#awaitsRecovery || hasPendingRevisionJump(this.#membership);
          this.#ticksWaitingForRecoverySource =
            isRecoveryPending && !view().raft.leader ? this.#ticksWaitingForRecoverySource + 1 : 0;
          if (
            this.#ticksWaitingForRecoverySource === RECOVERY_SOURCE_WAIT_TICKS &&
            !this.#isLeavingAfterCorruption
          )
            this.#server.open();
        },
      },
      {
        serve: () => this.#feedServer.open(),
        stopServing: () => this.#feedServer.close(),
        reports: {
          feed: forwardToFeedServer,
          "history-answer": forwardToFeedServer,
          // Save the trace of the answered proposals for the next feed report, which contains their events.
          // This must happen now, because the Raft loop ends the traces when it handles the responses.
          answers: ({ responses }) => {
            if (tracer.enabled) this.#feedServer.nextTrace = consensus.loop.traceOf(responses);
          },
        },
      },
      {
        serve: () => this.#backupServer.open(),
        stopServing: () => this.#backupServer.close(),
        reports: { "backup-chunk": ({ id, chunk }) => this.#backupServer.respond(id, chunk) },
      },
      {
        serve: () => this.#maintenanceServer.open(),
        stopServing: () => this.#maintenanceServer.close(),
        reports: { "maintenance-answer": ({ id, bytes }) => this.#maintenanceServer.respond(id, bytes) },
      },
      {
        start: () => this.#snapshotServer.open(),
        stop: () => this.#snapshotServer.close(),
        reports: { "snapshot-chunk": ({ id, chunk }) => this.#snapshotServer.respond(id, chunk) },
      },
      {
        stop: () => this.#snapshotFetcher.close(),
        reports: {
          "snapshot-written": forwardToSnapshotFetcher,
          "snapshot-staged": forwardToSnapshotFetcher,
          "snapshot-rejected": forwardToSnapshotFetcher,
        },
      },
      {
        stop: () => this.#largeResponses.close(),
        reports: { "answer-parts": (report) => this.#largeResponses.handleReport(report) },
      },
      {
        tick: () => this.#lessor.handle({ kind: "tick" }),
        reports: { applied: ({ position, leases }) => this.#expiredLeases.applied(position, leases) },
      },
      { membershipApplied: (membership) => this.#versionRaiser.applied(membership) },
      { membershipApplied: (membership) => this.#attributePublisher.applied(membership) },
      this.#removalHandshake,
      {
        tick: () => this.#corruptionMonitor.tick(),
        membershipApplied: ({ removed }) => this.#corruptionMonitor.membershipApplied(removed),
        reports: {
          applied: ({ position, effectHashes }) => this.#corruptionMonitor.applied(position, effectHashes),
          "snapshot-installed": ({ position }) => this.#corruptionMonitor.opened(position),
          scrubbed: (report) => this.#recordCompletedScrub(report),
        },
      },
      this.#hashCheck,
      {
        start: () => this.#healer.open(),
        stop: () => this.#healer.close(),
        tick: () => this.#healer.tick(),
        membershipApplied: (membership) => this.#healer.applied(membership),
      },
      {
        start: () => this.#siteRequestHandler.open(),
        stop: () => this.#siteRequestHandler.close(),
        membershipApplied: (membership) => this.#siteRequestHandler.membershipApplied(membership),
        reports: { applied: ({ position }) => this.#siteRequestHandler.applied(position) },
      },
      this.#witness,
      { stop: () => this.#removalCheck?.close(), tick: () => this.#removalCheck?.tick() },
      {
        tick: () => this.#applyFailureHandler.tick(),
        reports: {
          "answer-failed": forwardToFailureHandler,
          "apply-failed": forwardToFailureHandler,
          "apply-retried": forwardToFailureHandler,
          "apply-held": forwardToFailureHandler,
          "apply-resumed": forwardToFailureHandler,
          "requests-voided": forwardToFailureHandler,
          "snapshot-installed": () => this.#applyFailureHandler.stateReplaced(),
        },
      },
      this.#spaceAlarm,
      {
        start: () => this.#spaceMonitor.start(),
        tick: () => this.#spaceMonitor.tick(),
        reports: {
          answers: () => this.#spaceMonitor.onResponses(),
          applied: (report) => this.#spaceMonitor.applied(report),
          "store-compacted": (report) => this.#spaceMonitor.compacted(report),
          "snapshot-installed": (report) => this.#spaceMonitor.replaced(report),
        },
      },
      {
        start: () => timeline?.start(),
        stop: () => timeline?.stop(),
        tick: () => timeline?.tick(),
        reports: {
          applied: (report) => timeline?.applied(report),
          "snapshot-installed": (report) => timeline?.replaced(report),
        },
      },
      {
        start: () => void (this.#isFenced || consensus.startTicking()),
        reports: {
          persisted: forwardToRaftLoop,
          fetched: forwardToRaftLoop,
          compacted: forwardToRaftLoop,
          applied: forwardToRaftLoop,
          "applied-durably": forwardToRaftLoop,
          answers: forwardToRaftLoop,
          "read-answer": forwardToRaftLoop,
          "lease-list": forwardToRaftLoop,
          "lease-keys": forwardToRaftLoop,
          "apply-held": forwardToRaftLoop,
          "apply-resumed": forwardToRaftLoop,
          "store-compacted": forwardToRaftLoop,
          "snapshot-opened": forwardToRaftLoop,
          "snapshot-closed": forwardToRaftLoop,
          "snapshot-installed": forwardToRaftLoop,
          // "snapshot-staged" is omitted, because the snapshot fetcher forwards that report to Raft.
        } satisfies Record<Exclude<Extract<NodeReport, RaftMessage>["kind"], "snapshot-staged">, unknown>,
      },
      { start: () => this.#slowTicker.start(), stop: () => this.#slowTicker[Symbol.dispose]() },
      { start: () => autoCompactionTicker?.start(), stop: () => autoCompactionTicker?.[Symbol.dispose]() },
    ] satisfies NodePart[];
    return parts satisfies HandlingAllReports<typeof parts>;
  }

  #recordCompletedScrub({ database, rows, bytes, tookMs }: ScrubReport): void {
    this.#completedScrubs[database] += 1;
    this.dependencies.logger.info("scrub complete: no corruption found", { database, rows, bytes, tookMs });
  }

  #createConsensus(): Consensus {
    return new Consensus(this.options, {
      ...this.dependencies,
      applier: this.#spaceMonitor.withKeySampling(this.#applier),
      onTick: () => {
        this.#slowTicker.nudge();
        // The version raiser and the attribute publisher run on every Raft tick, because their work is
        // urgent. Until the cluster version is raised, a new cluster can't have users and stores large values
        // twice. Until this member's attributes are in the log, the member counts as never started.
        this.#versionRaiser.tick();
        this.#attributePublisher.tick();
      },
      leaderChanged: (leadership) => this.dependencies.timeline?.leadershipChanged(leadership),
      lessor: this.#lessor,
      quota: this.#spaceAlarm,
      snapshots: this.#snapshotFetcher,
      queryWitness: (witnessKey, claim) => void this.#witness.client.readOrClaim(witnessKey, claim),
      leaderLostAfterMs: () => this.#witness.leaderLostAfterMs,
      onRemoved: (confirmingMember) => this.#removalHandshake.confirm(confirmingMember),
      integrity: {
        currentReport: () => {
          const effectDigest = this.#corruptionMonitor.digest;
          return {
            ...(effectDigest === undefined ? {} : { effects: effectDigest }),
            ...this.#applyFailureHandler.integrityReport,
          };
        },
        receiveReport: (from, incarnation, report) => {
          this.#corruptionMonitor.receiveReport(from, incarnation, report);
          this.#applyFailureHandler.receiveReport(from, report);
        },
      },
      stateReplaced: ({ index, revision }) => {
        this.dependencies.logger.info("a snapshot is the state now", { index, revision });
        this.#serve();
      },
      repaired: (lastEntry) => {
        this.dependencies.logger.info("repaired: the log is as complete again as it was", {
          last: lastEntry,
        });
        if (this.#consensus.view().raft.isStateIntact) this.#serve();
      },
      membershipApplied: (membership) => {
        this.#distributeMembership(membership);
        this.dependencies.timeline?.membershipApplied(membership);
        const isRemoved = membership.removed.includes(this.options.raft.memberId);
        this.#removalHandshake.configurationApplied(membership.configuration, isRemoved);
        if (this.#hasClusterState || this.#precedesRevisionJump(membership)) return;
        this.#hasClusterState = true;
        this.#serve();
        // After a recovery, the source member (whose data the cluster continues with) is the only voter. So
        // it campaigns without waiting for an election timeout.
        if (!this.#isFenced && this.#precedesRecovery(this.dependencies.membership))
          this.#consensus.tell({ kind: "campaign", term: this.raftStatus.term });
      },
    });
  }

  #createSpaceMonitor(raft: ActorRef<RaftMessage>, view: () => NodeView): SpaceMonitor {
    const { clock, logger, liveBytes = () => 0, historyAges = [] } = this.dependencies;
    return new SpaceMonitor(
      { ...this.options.quota, autoCompaction: this.options.autoCompaction },
      {
        raft,
        view,
        clock,
        logger,
        liveBytes,
        historyAges,
        freeSpaceChanged: (freeSpace) => this.#consensus.leaderNotices.freeSpaceChanged(freeSpace),
      },
      this.dependencies,
    );
  }

  #createServer(raft: ActorRef<RaftMessage>): NodeServer {
    const { feedTransport, start } = this.dependencies;
    return new NodeServer(
      { memberId: this.options.raft.memberId, startTerm: start.hardState.term },
      {
        ...this.dependencies,
        raft,
        lessor: this.#lessor,
        status: () => this.status(),
        machine: () => ({
          ...this.dependencies.machine(),
          space: this.#spaceMonitor.status,
          growingPrefix: this.#spaceMonitor.growingPrefix,
          spares: this.#healer.spares,
          absences: this.#healer.absences,
          sites: this.#healer.sites,
          standbys: this.standbys,
          witness: this.#witness.status,
        }),
        handleSiteRequest: (request) => this.#siteRequestHandler.handle(request),
        handleWitnessRequest: (address) => this.#witness.changes.handleRequest(address),
        leaderChosen: (member) => this.#healer.leaderChosen(member),
        directPeers: () => this.#consensus.peers.directPeers,
        expiredLeases: this.#expiredLeases,
        clusterVersion: () => this.#membership.clusterVersion,
        isRevisionJumpPending: () => hasPendingRevisionJump(this.#membership),
        responsePart: (request, send) => this.#largeResponses.handlePartRequest(request, send),
        partsTransport: feedTransport,
      },
    );
  }

  /**
   * Whether the state still has the revisions from before a restore or recovery. Both of these make the
   * revision jump to a higher value. A watcher that started before the jump would continue across it, and
   * never learn that writes were lost.
   */
  #precedesRevisionJump(membership: Membership): boolean {
    const { clusterId, refoundedFrom } = this.dependencies.start.identity;
    // After `--force-new-cluster`, the log begins with the entries of the former cluster. That is true even
    // for a member that joins later.
    const isOfFormerCluster =
      membership.clusterId !== clusterId && (membership.isBootstrapped || refoundedFrom !== undefined);
    return isOfFormerCluster || hasPendingRevisionJump(membership) || this.#precedesRecovery(membership);
  }

  #precedesRecovery(membership: Membership): boolean {
    const { clusterId } = this.dependencies.start.identity;
    return precedesRecovery({ ancestors: [], ...this.options.lineage, clusterId }, membership);
  }

  /**
   * Whether this member has joined a recovered cluster, but still lacks the log entry that begins that
   * cluster. The entry comes from the source member, whose data the cluster continues with. If the source
   * member is lost, another failover must be possible with this member's data.
   */
  get #awaitsRecovery(): boolean {
    const { repairUntil, isStateIntact } = this.raftStatus;
    return isStateIntact && repairUntil?.index === 0 && this.#precedesRecovery(this.#membership);
  }

  /**
   * Starts serving clients, unless this member is stopping or its log is incomplete. Status requests are
   * served even while the log is being repaired.
   */
  #serve(): void {
    if (this.#isLeavingAfterCorruption) return;
    if (!this.#isStatusEndpointOpen) this.#server.openStatus();
    this.#isStatusEndpointOpen = true;
    if (
      this.#hasStartedServing ||
      !this.#hasClusterState ||
      this.#consensus.view().raft.repairUntil !== undefined
    )
      return;
    this.#hasStartedServing = true;
    this.#parts.serve();
  }

  #distributeMembership(membership: Membership): void {
    this.#consensus.setMembership(membership);
    const { clusterVersion: version } = membership;
    if (version !== this.#membership.clusterVersion)
      this.dependencies.logger.info("cluster version", { version });
    this.#membership = membership;
    this.#parts.membershipApplied(membership);
  }
}
