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
  /** How fast a snapshot is fetched. */
  readonly snapshotBytesPerSecondMax: number;
  readonly snapshotWindowChunks: number;
  readonly quota: QuotaOptions;
  /** How often the remaining TTL of a long lease is written to the log; by default once a minute. */
  readonly leaseCheckpointMs?: number | undefined;
  /** Default: any number of leases. */
  readonly leases?: LeaseLimitOptions;
  readonly integrity: {
    /** How often the leader compares HashKV of all members, in milliseconds. `undefined`: never. */
    readonly corruptCheckMs: number | undefined;
    /** Whether a member compares its state with the others before it serves. */
    readonly initialCorruptCheck: boolean;
  };
  readonly healing: Pick<HealerOptions, "spareAfterMs" | "replacementsPerHourMax" | "initialMembers">;
  /** Whether this member comes back by itself after it was replaced. */
  readonly autoHeal: boolean;
  /** This member's site and leader priority. Default: no site, and the usual priority. */
  readonly placement?: Placement | undefined;
  /** The address of `--witness`. */
  readonly witness?: string | undefined;
  /** `undefined`: only clients compact. */
  readonly autoCompaction: AutoCompaction | undefined;
  /** The unsafe options of this start. The status shows them until the next start. */
  readonly unsafeOptions: readonly string[];
  /** The product's version, shown in its status. */
  readonly version: string;
}

export interface RaftNodeDependencies
  extends
    Omit<
      ConsensusDependencies,
      | "ticked"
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
  /** Returns the part of the machine's status that the process knows. The node adds its own part. */
  readonly machine: () => Omit<
    ReturnType<NodeServerDependencies["machine"]>,
    "space" | "spares" | "absences" | "sites" | "standbys"
  >;
  /**
   * Another connection to the broker, for fan-outs, snapshots and large responses, so that they don't hold up
   * Raft.
   */
  readonly feedTransport: Transport;
  /**
   * Called when this member was removed, and no election needs its vote: the process must exit. It may be
   * called again before that.
   */
  readonly removed: (why: string) => void;
  /** Returns the milliseconds since 1970. */
  readonly wallClock: () => number;
  /** Returns this member's metrics as text, for gateways. */
  readonly metrics: () => string;
  /** Returns the bytes of the current keys and values, or 0 while they are not counted. Default: 0. */
  readonly liveBytes?: () => number;
  /** How old the revisions are at the start, oldest first. Default: unknown. */
  readonly historyAges?: readonly RevisionAge[];
  /** Records the cluster's events and the times of revisions. Default: none is kept. */
  readonly timeline?: Timeline;
  /**
   * Raft stands still until {@link RaftNode.unfence}: this member neither votes nor leads, and stores
   * nothing. Default: no.
   */
  readonly isFenced?: boolean;
  /**
   * Called when the state differs from that of the other members: this member must fence itself. It is called
   * again until it does.
   */
  readonly onCorrupt: (why: string) => void;
}

/** What a member counts since its start. */
export interface NodeCounts extends Readonly<ReadCounts> {
  readonly traffic: PeerTraffic;
  /** The members to which messages go over a direct link. See `PeerLink`. */
  readonly directPeers: readonly MemberId[];
  /** Reads that gateways requested. */
  readonly reads: number;
  readonly leaderChanges: number;
}

/** How often the leader looks for expired leases (etcd: 500 ms). A lease may outlive its TTL by as much. */
const LEASE_SCAN_MS = 500;
/**
 * After this many slow ticks without a leader, a member that waits for the source of a recovery opens its
 * server.
 */
const SOURCE_WAIT_TICKS = 3000 / LEASE_SCAN_MS;
/**
 * The timeouts of a snapshot fetch. A transfer survives a pause for nearly as long as its sender keeps the
 * view open.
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
  readonly #quota: SpaceAlarm;
  readonly #space: SpaceMonitor;
  readonly #consensus: Consensus;
  readonly #removalHandshake: RemovalHandshake;
  readonly #attributes: AttributePublisher;
  readonly #versionRaiser: ClusterVersionRaiser;
  readonly #healer: Healer;
  readonly #sites: SiteRequestHandler;
  readonly #witness: NodeWitness;
  readonly #removalCheck: RemovalCheck | undefined;
  readonly #corruption: CorruptionMonitor;
  readonly #hashCheck: HashCheck;
  /** Completed scrubs since the start. */
  readonly #scrubs = { state: 0, log: 0 };
  readonly #applyFailureHandler: ApplyFailureHandler;
  readonly #largeResponses: LargeResponses;
  readonly #server: NodeServer;
  readonly #feed: FeedServer;
  readonly #maintenance: RelayServer;
  readonly #snapshots: RelayServer;
  readonly #backups: RelayServer;
  readonly #fetcher: SnapshotFetcher;
  /** Drives leases, the quota and other work that is less urgent than Raft. */
  readonly #slowTicker: Ticker;
  readonly #parts: NodeParts;
  #serving = false;
  /**
   * False until the state is the cluster's: it has the members from the log or a snapshot, and is past a
   * revision jump.
   */
  #hasClusterState = false;
  #isLeaving = false;
  #statusOpen = false;
  #ticksWithoutSource = 0;
  #isFenced: boolean;
  #membership: Membership;

  /** The log writer and the applier report here. */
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
    const { start, position, membership, condition, onCorrupt: corrupt, removed } = dependencies;
    const { memberId } = options.raft;
    const { clusterId } = start.identity;
    // The Raft loop and the other parts need each other. So these parts get a reference that looks up the
    // loop with each message.
    const raft: ActorRef<RaftMessage> = { tell: (message) => this.#consensus.tell(message) };
    const view = (): NodeView => this.#consensus.view();

    const electionTimeoutMs = options.tickMs * options.raft.electionTimeoutTicks;
    const limit =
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
      { raft, applier, clock, tracer, position, limit, isAuthEnabled: () => view().condition.isAuthEnabled },
    );
    this.#quota = new SpaceAlarm({ ...options.quota, memberId }, { raft, condition });
    this.#space = this.#createSpace(raft, view);
    const bulkDependencies = { transport: feedTransport, subjects, applier, clock };
    const { snapshotWindowChunks: windowChunks, snapshotBytesPerSecondMax: bytesPerSecondMax } = options;
    this.#fetcher = new SnapshotFetcher(
      { clusterId, memberId, windowChunks, bytesPerSecondMax, ...SNAPSHOT_TIMEOUTS },
      { ...bulkDependencies, raft, logger },
    );
    this.#consensus = this.#createConsensus();
    const { peers } = this.#consensus;
    this.#corruption = new CorruptionMonitor(
      { memberId, incarnation: start.incarnation, alarmClearing: options.quota.alarmClearing },
      { raft, view, peers, clock, logger, onCorrupt: corrupt },
    );
    this.#hashCheck = new HashCheck(
      { memberId, everyMs: options.integrity.corruptCheckMs },
      {
        transport,
        subjects,
        clock,
        logger,
        view,
        onMismatch: (verdict, why) => this.#corruption.handleVerdict(verdict, why),
      },
    );
    this.#corruption.opened(position);
    this.#applyFailureHandler = new ApplyFailureHandler({ memberId }, { raft, view, clock, logger });
    const retire = (why: string): void => scheduler.post(() => removed(why));
    this.#membership = membership;
    this.#isFenced = dependencies.isFenced === true;
    this.#removalHandshake = new RemovalHandshake(
      { memberId },
      { queryRemoval: (member) => peers.queryRemoval(member), retire },
    );
    this.#attributes = new AttributePublisher(options, {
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
        // The former members of a recovered cluster come back by themselves. After a failover they are still
        // listed.
        admitsNoOthers:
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
        isHeld: () => this.#applyFailureHandler.heldIndex > 0,
        agrees: (member) => this.#corruption.agrees(member),
      },
    );
    this.#sites = new SiteRequestHandler(
      { ancestors: [], ...options.lineage, clusterId },
      {
        ...dependencies,
        raft,
        view,
        isWorking: () =>
          (this.isServing || this.#awaitsRecovery) && this.#applyFailureHandler.heldIndex === 0,
        writtenAt: () => dependencies.timeline?.newestWrite.latest,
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
      const receivedBytesOf = (member: MemberId): number => peers.traffic.of(member).receivedBytes;
      this.#removalCheck = new RemovalCheck(
        { memberId, clusterId },
        {
          transport,
          subjects,
          clock,
          clusterIdentity: { clusterId, mark: options.lineage?.mark },
          retire,
          receivedBytesOf,
          leader: () => view().raft.leader,
        },
      );
    }

    this.#largeResponses = new LargeResponses({ applier, clock });
    this.#server = this.#createServer(this.#space.withAdmissionControl(raft));
    this.#maintenance = createMaintenanceServer(memberId, {
      transport,
      subjects,
      applier,
      view,
      timeline: dependencies.timeline,
    });
    this.#feed = new FeedServer(
      { clusterId, memberId },
      {
        ...bulkDependencies,
        raft,
        view,
        logger,
        tracer,
        storeStatusReport: (note) => this.#server.storeStatusReport(note),
        leaderLostAfterMs: () => this.#witness.leaderLostAfterMs,
      },
    );
    this.#snapshots = createSnapshotServer({ clusterId, memberId }, bulkDependencies);
    this.#backups = createBackupServer(memberId, bulkDependencies);
    this.#slowTicker = new Ticker(
      { intervalMs: LEASE_SCAN_MS },
      { clock, scheduler, tick: () => this.#parts.tick() },
    );
    this.#parts = new NodeParts(this.#listParts(raft, view));

    const configuration = initialConfiguration(dependencies);
    this.#hasClusterState = configuration.incoming.length > 0 && !this.#precedesJump(membership);
    this.#removalHandshake.configurationApplied(configuration, membership.removed.includes(memberId));
    if (membership.isBootstrapped) this.#distributeMembership(membership);
  }

  start(): void {
    this.#parts.start();
    const { isStateIntact: stateIsWhole, repairUntil } = this.#consensus.view().raft;
    const { start, position, logger, onCorrupt: corrupt } = this.dependencies;
    if (repairUntil !== undefined && !this.#precedesRecovery(this.dependencies.membership)) {
      logger.error(
        "repair mode: the log lost entries that were acknowledged. Until a leader has sent them again, this member serves " +
          "nothing, does not campaign, and votes only for members that hold these entries",
        { lost: repairUntil, applied: position.index },
      );
    }
    if (stateIsWhole) {
      if (!this.options.integrity.initialCorruptCheck) return this.#serve();
      this.#maintenance.open();
      return this.#hashCheck.checkAtStartup((why) => (why === undefined ? this.#serve() : corrupt(why)));
    }
    logger.error(
      "the state is corrupt: it ends before the log begins. This member serves nothing until a snapshot has replaced it",
      {
        applied: position.index,
        logBegins: start.compacted.index + 1,
      },
    );
  }

  /** Lets a member that has started fenced take part in Raft. */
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

  /** Whether this member's log certainly lacks an entry. */
  lacks(entry: LogEnd): boolean {
    return this.#consensus.loop.lacks(entry as EntryId);
  }

  /** Transfers the leadership, if this member has it. See {@link Consensus.transferLeadership}. */
  transferLeadership(withinMs: number): Promise<void> {
    return this.#consensus.transferLeadership(withinMs);
  }

  /**
   * Transfers the leadership before a graceful stop. With a witness it also waits until the others can serve
   * without this member.
   */
  prepareStop(transferTimeoutMs: number): Promise<void> {
    return this.#witness.leave(() => this.transferLeadership(transferTimeoutMs));
  }

  get witness(): Pick<NodeWitness, "status" | "awaitsRenewal" | "announceStop" | "stopped"> {
    return this.#witness;
  }

  /** Asks the brokers whether another member has no subscription. See `PeerLink.probe`. */
  probe(member: MemberId, withinMs: number, settled: (isAbsent: boolean) => void): void {
    this.#consensus.peers.probe(member, withinMs, settled);
  }

  /**
   * Sets the function that creates the status report of a service in this process. See
   * `StatusReportStore.onDemand`.
   */
  setReportProvider(create: (() => StatusReport) | undefined): void {
    this.#server.statusReports.onDemand = create;
  }

  /** Whether it answers clients, and is not about to stop. */
  get isServing(): boolean {
    return this.#serving && !this.#isLeaving && this.#consensus.view().raft.repairUntil === undefined;
  }

  /** Whether no other member has this state, and the log no longer holds the entries to build it again. */
  get isOnlyCopy(): boolean {
    const { configuration, compacted } = this.#consensus.view().raft;
    return configuration.incoming.length <= 1 && compacted > 0;
  }

  /**
   * Called before a stop because of corruption. Closes all servers, tells the other members the reason so
   * that the leader raises the alarm, and transfers the leadership if it can.
   */
  async leaveAfterCorruption(why: string, withinMs: number): Promise<void> {
    this.#isLeaving = true;
    this.#parts.stopServing();
    this.#snapshots.close();
    this.#corruption.announceCorruption(why);
    await this.transferLeadership(withinMs);
    this.#corruption.announceCorruption(why); // again, for the new leader
  }

  stop(): void {
    this.#parts.stop();
  }

  get raftStatus(): RaftStatus {
    return this.#consensus.view().raft;
  }

  /** Whether the cluster has a standby, so that a site can fail over. */
  get hasStandbys(): boolean {
    return this.#sites.hasStandbys;
  }

  /** Whether it serves under a leader at another site. */
  get isLeaderAtOtherSite(): boolean {
    const site = this.options.placement?.site;
    if (site === undefined) return false;
    const { leader } = this.raftStatus;
    return leader !== undefined && this.isServing && this.#healer.sites[hexId(leader)] !== site;
  }

  /**
   * Keeps compacted history from `revision` on for the fan-out of this process, for a limited time.
   * `undefined`: it needs none.
   */
  keepHistoryFrom(revision: Revision | undefined): void {
    this.#applier.tell({ kind: "keep-history", from: revision });
  }

  get standbys(): SiteRequestHandler["standbys"] {
    return this.#sites.standbys;
  }

  /** The counters behind this member's metrics. */
  get counts(): NodeCounts {
    const { peers, loop, leaderChanges: leaders } = this.#consensus;
    const { traffic, directPeers } = peers;
    return { traffic, directPeers, ...loop.readCounts, reads: this.#server.reads, leaderChanges: leaders };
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
        stateScrubs: this.#scrubs.state,
        logScrubs: this.#scrubs.log,
        hashChecks: this.#hashCheck.rounds,
      },
      repairing: raft.repairUntil !== undefined,
      heldIndex: this.#applyFailureHandler.heldIndex,
      voidedRequests: this.#applyFailureHandler.voidedRequests,
      authVersion: condition.authVersion,
      // Keep the spreads last: V8 adds each later property by a slow call, and the simulation asks for the
      // status at every step.
      ...(raft.configuration.outgoing.length > 0 && { joint: raft.configuration }),
      ...(condition.alarms.length > 0 && { removedWithAlarm: this.#corruption.removedWithAlarm() }),
      ...(witness !== undefined && { witness: witness.state }),
      ...(witnessObjects.length > 0 && { witnessObjects }),
      ...(this.#healer.status !== undefined && { healing: this.#healer.status }),
    };
  }

  /**
   * Lists all parts of the node, each once. The Raft loop gets a report last, so that all other parts know of
   * it before its responses are sent.
   */
  #listParts(raft: ActorRef<RaftMessage>, view: () => NodeView): NodePart[] {
    const { clock, scheduler, logger, tracer, timeline } = this.dependencies;
    const { autoCompaction } = this.options;
    const consensus = this.#consensus;
    const compaction =
      autoCompaction !== undefined && autoCompaction.mode !== "space"
        ? createAutoCompactionTicker(autoCompaction, { raft, view, clock, scheduler, logger })
        : undefined;
    const toFeed = this.#feed.handleReport.bind(this.#feed);
    const toFetcher = this.#fetcher.handleReport.bind(this.#fetcher);
    const toFailures = this.#applyFailureHandler.handleReport.bind(this.#applyFailureHandler);
    const toLoop = (report: NodeReport & RaftMessage): void => consensus.tell(report);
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
        // If the source of a recovery stays away, the operator must be able to log in here and fail over
        // again. Watches still wait. A restored member without a leader allows logins too, for
        // `quorate doctor`.
        tick: () => {
          const isWaiting = this.#awaitsRecovery || hasPendingRevisionJump(this.#membership);
          this.#ticksWithoutSource = isWaiting && !view().raft.leader ? this.#ticksWithoutSource + 1 : 0;
          if (this.#ticksWithoutSource === SOURCE_WAIT_TICKS && !this.#isLeaving) this.#server.open();
        },
      },
      {
        serve: () => this.#feed.open(),
        stopServing: () => this.#feed.close(),
        reports: {
          feed: toFeed,
          "history-answer": toFeed,
          // The next feed report holds the events of these proposals. Their traces end when Raft handles the
          // responses.
          answers: ({ responses }) => {
            if (tracer.enabled) this.#feed.nextTrace = consensus.loop.traceOf(responses);
          },
        },
      },
      {
        serve: () => this.#backups.open(),
        stopServing: () => this.#backups.close(),
        reports: { "backup-chunk": ({ id, chunk }) => this.#backups.respond(id, chunk) },
      },
      {
        serve: () => this.#maintenance.open(),
        stopServing: () => this.#maintenance.close(),
        reports: { "maintenance-answer": ({ id, bytes }) => this.#maintenance.respond(id, bytes) },
      },
      {
        start: () => this.#snapshots.open(),
        stop: () => this.#snapshots.close(),
        reports: { "snapshot-chunk": ({ id, chunk }) => this.#snapshots.respond(id, chunk) },
      },
      {
        stop: () => this.#fetcher.close(),
        reports: {
          "snapshot-written": toFetcher,
          "snapshot-staged": toFetcher,
          "snapshot-rejected": toFetcher,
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
      { membershipApplied: (membership) => this.#attributes.applied(membership) },
      this.#removalHandshake,
      {
        tick: () => this.#corruption.tick(),
        membershipApplied: ({ removed }) => this.#corruption.membershipApplied(removed),
        reports: {
          applied: ({ position, effectHashes }) => this.#corruption.applied(position, effectHashes),
          "snapshot-installed": ({ position }) => this.#corruption.opened(position),
          scrubbed: (report) => this.#scrubbed(report),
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
        start: () => this.#sites.open(),
        stop: () => this.#sites.close(),
        membershipApplied: (membership) => this.#sites.membershipApplied(membership),
        reports: { applied: ({ position }) => this.#sites.applied(position) },
      },
      this.#witness,
      { stop: () => this.#removalCheck?.close(), tick: () => this.#removalCheck?.tick() },
      {
        tick: () => this.#applyFailureHandler.tick(),
        reports: {
          "answer-failed": toFailures,
          "apply-failed": toFailures,
          "apply-retried": toFailures,
          "apply-held": toFailures,
          "apply-resumed": toFailures,
          "requests-voided": toFailures,
          "snapshot-installed": () => this.#applyFailureHandler.stateReplaced(),
        },
      },
      this.#quota,
      {
        start: () => this.#space.start(),
        tick: () => this.#space.tick(),
        reports: {
          answers: () => this.#space.onResponses(),
          applied: (report) => this.#space.applied(report),
          "store-compacted": (report) => this.#space.compacted(report),
          "snapshot-installed": (report) => this.#space.replaced(report),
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
          persisted: toLoop,
          fetched: toLoop,
          compacted: toLoop,
          applied: toLoop,
          "applied-durably": toLoop,
          answers: toLoop,
          "read-answer": toLoop,
          "lease-list": toLoop,
          "lease-keys": toLoop,
          "apply-held": toLoop,
          "apply-resumed": toLoop,
          "store-compacted": toLoop,
          "snapshot-opened": toLoop,
          "snapshot-closed": toLoop,
          "snapshot-installed": toLoop,
          // The fetcher passes a staged snapshot on itself.
        } satisfies Record<Exclude<Extract<NodeReport, RaftMessage>["kind"], "snapshot-staged">, unknown>,
      },
      { start: () => this.#slowTicker.start(), stop: () => this.#slowTicker[Symbol.dispose]() },
      { start: () => compaction?.start(), stop: () => compaction?.[Symbol.dispose]() },
    ] satisfies NodePart[];
    return parts satisfies HandlingAllReports<typeof parts>;
  }

  #scrubbed({ database, rows, bytes, tookMs }: ScrubReport): void {
    this.#scrubs[database] += 1;
    this.dependencies.logger.info("scrub complete: no corruption found", { database, rows, bytes, tookMs });
  }

  #createConsensus(): Consensus {
    return new Consensus(this.options, {
      ...this.dependencies,
      applier: this.#space.withKeySampling(this.#applier),
      ticked: () => {
        this.#slowTicker.nudge();
        // Both are urgent. A new cluster at the first version has no users and stores large values twice.
        // Until its attributes are in the log, this member counts as one that has never run.
        this.#versionRaiser.tick();
        this.#attributes.tick();
      },
      leaderChanged: (leadership) => this.dependencies.timeline?.leadershipChanged(leadership),
      lessor: this.#lessor,
      quota: this.#quota,
      snapshots: this.#fetcher,
      queryWitness: (object, claim) => void this.#witness.client.readOrClaim(object, claim),
      leaderLostAfterMs: () => this.#witness.leaderLostAfterMs,
      onRemoved: (by) => this.#removalHandshake.confirm(by),
      integrity: {
        currentReport: () => {
          const effects = this.#corruption.digest;
          return {
            ...(effects === undefined ? {} : { effects }),
            ...this.#applyFailureHandler.integrityReport,
          };
        },
        receiveReport: (from, incarnation, report) => {
          this.#corruption.receiveReport(from, incarnation, report);
          this.#applyFailureHandler.receiveReport(from, report);
        },
      },
      stateReplaced: ({ index, revision }) => {
        this.dependencies.logger.info("a snapshot is the state now", { index, revision });
        this.#serve();
      },
      repaired: (last) => {
        this.dependencies.logger.info("repaired: the log is as complete again as it was", { last });
        if (this.#consensus.view().raft.isStateIntact) this.#serve();
      },
      membershipApplied: (membership) => {
        this.#distributeMembership(membership);
        this.dependencies.timeline?.membershipApplied(membership);
        const isRemoved = membership.removed.includes(this.options.raft.memberId);
        this.#removalHandshake.configurationApplied(membership.configuration, isRemoved);
        if (this.#hasClusterState || this.#precedesJump(membership)) return;
        this.#hasClusterState = true;
        this.#serve();
        // The source of a recovery is the only voter now, and need not wait for an election timeout.
        if (!this.#isFenced && this.#precedesRecovery(this.dependencies.membership))
          this.#consensus.tell({ kind: "campaign", term: this.raftStatus.term });
      },
    });
  }

  #createSpace(raft: ActorRef<RaftMessage>, view: () => NodeView): SpaceMonitor {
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
        freeSpaceChanged: (room) => this.#consensus.leaderNotices.freeSpaceChanged(room),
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
          space: this.#space.status,
          growingPrefix: this.#space.growingPrefix,
          spares: this.#healer.spares,
          absences: this.#healer.absences,
          sites: this.#healer.sites,
          standbys: this.standbys,
          witness: this.#witness.status,
        }),
        handleSiteRequest: (order) => this.#sites.handle(order),
        handleWitnessRequest: (address) => this.#witness.changes.handleRequest(address),
        leaderChosen: (member) => this.#healer.leaderChosen(member),
        directPeers: () => this.#consensus.peers.directPeers,
        expiredLeases: this.#expiredLeases,
        clusterVersion: () => this.#membership.clusterVersion,
        isRevisionJumpPending: () => hasPendingRevisionJump(this.#membership),
        responsePart: (request, send) => this.#largeResponses.requestPart(request, send),
        partsTransport: feedTransport,
      },
    );
  }

  /**
   * Whether the state is from before a revision jump, and so still has the old revisions. A watcher that
   * began on it would pass the jump, and never learn of the lost writes.
   */
  #precedesJump(membership: Membership): boolean {
    const { clusterId, refoundedFrom } = this.dependencies.start.identity;
    // The log of a forced cluster begins with the entries of the former one, also for a member that joins
    // later.
    const isFormer =
      membership.clusterId !== clusterId && (membership.isBootstrapped || refoundedFrom !== undefined);
    return isFormer || hasPendingRevisionJump(membership) || this.#precedesRecovery(membership);
  }

  #precedesRecovery(membership: Membership): boolean {
    const { clusterId } = this.dependencies.start.identity;
    return precedesRecovery({ ancestors: [], ...this.options.lineage, clusterId }, membership);
  }

  /**
   * Whether this member has followed a recovery, but lacks the source's entry. If the source is lost, these
   * data must be able to fail over again.
   */
  get #awaitsRecovery(): boolean {
    const { repairUntil, isStateIntact: stateIsWhole } = this.raftStatus;
    return stateIsWhole && repairUntil?.index === 0 && this.#precedesRecovery(this.#membership);
  }

  /**
   * Answers clients, unless this member stops or its log is incomplete. Status requests are answered in
   * repair mode too.
   */
  #serve(): void {
    if (this.#isLeaving) return;
    if (!this.#statusOpen) this.#server.openStatus();
    this.#statusOpen = true;
    if (this.#serving || !this.#hasClusterState || this.#consensus.view().raft.repairUntil !== undefined)
      return;
    this.#serving = true;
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
