import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { hexId, nextTickScheduler, systemClock, systemScheduler } from "@quorate/base";
import { credentialExpiries, watchCredentials } from "@quorate/credentials";
import { synchronousCheck, type HealthCheck } from "@quorate/http-server";
import {
  revisionRangeText,
  lineageOf,
  markActive,
  withRecoveryIntent,
  recoveryCommand,
  remedyText,
  type OtherCluster,
  type AdmissionVerdict,
} from "@quorate/lifecycle";
import { recoveryConfirmedAt, precedesRecovery } from "@quorate/lineage";
import {
  migrateRecord,
  changeRecord,
  readRecord,
  listQuarantined,
  LOG_DIRECTORY,
  randomClusterId,
} from "@quorate/member-directory";
import { hardLimitBudget, memoryBudget } from "@quorate/memory";
import { parseDurationMs } from "@quorate/options";
import { hasVote, isStandby } from "@quorate/quorum";
import { RAFT_DEFAULTS, type LogIndex, type MemberId, type RaftStatus } from "@quorate/raft";
import { hasEverStarted, CLUSTER_VERSION_MAX } from "@quorate/state-machine";
import { describeProcess } from "@quorate/service";
import { MetricRegistry, QUORATE_BUILD, type Logger, type Tracer } from "@quorate/telemetry";
import type { NodeMember, NodeStatus } from "@quorate/wire";
import { s3FilesFromEnv, type MemberBackupMemory } from "@quorate/backup";
import { openWitnessStore, s3Expiries } from "@quorate/witness";
import { listMembers } from "./responses/results";
import { Ballast, trimBallastAtStart } from "./startup/ballast";
import { lastLogPosition } from "./log/log-end";
import { DiskProbe } from "./monitoring/disk-probe";
import { DiskSpace } from "./monitoring/disk-space";
import { ExpectedVoters } from "./disaster/expected-voters";
import { SourcesFile } from "./disaster/known-sources";
import { anchorChangedAt, recordStart } from "./lifecycle/log-times";
import { collectMachineStatus } from "./monitoring/machine-status";
import { waitHistograms } from "./meters/request-waits";
import type { DetectedCorruption } from "./disk/corruption";
import { registerNodeMetrics } from "./monitoring/node-metrics";
import type { MeasuredNode } from "./monitoring/endpoint-metrics";
import { RoundTripProber } from "./monitoring/round-trip-prober";
import { ThreadMeters } from "./meters/thread-meters";
import { peerUrlsForMemberList, type NodeOptions } from "./options";
import { electionPrng } from "./consensus/consensus";
import { RaftNode, type RaftNodeDependencies, type RaftNodeOptions } from "./raft-node";
import { forceNewCluster } from "./startup/force-new-cluster/force-new-cluster";
import {
  leadershipTransferMs,
  connectAndLockId,
  type Connections,
  type ConnectDependencies,
} from "./startup/connect-and-lock-id";
import { openData, type OpenData, type OpenDataDependencies } from "./startup/open-data";
import { nodeReadiness, type Readiness } from "./startup/readiness";
import { writeStopMarker, takeDowntimeMs } from "./startup/stop-marker";
import { QuarantinedDirectories } from "./lifecycle/quarantined-directories";
import { RivalClusterMonitor, type RivalClusterMonitorDependencies } from "./lifecycle/rival-cluster-monitor";
import { queryNodeStatus } from "./lifecycle/member-reports";
import { respondToSurvey, type RunningSurvey } from "./lifecycle/survey-file";
import { revisionAges } from "./timeline/revision-spans";
import { Timeline } from "./timeline/timeline";
import { TimelineFile } from "./timeline/timeline-file";
import { TimelineStore } from "./timeline/timeline-store";
import { SNAPSHOT_WINDOW_CHUNKS } from "./threads/start-threads";
import { ThreadWatchdog } from "./threads/thread-watchdog";
import { awaitVerdict } from "./healing/query-leader";
import type { HealRequest } from "./healing/heal-messages";

export interface RunningNode extends MeasuredNode, Pick<RaftNode, "setReportProvider"> {
  /** The number of this start of the member. */
  readonly incarnation: number;
  readonly readiness: Readiness;
  /** A health check that fails while the disk, or a thread that uses the disk, hangs. */
  readonly diskCheck: HealthCheck;
  /** Fails if a thread is stuck, which a restart cures. */
  readonly threadCheck: HealthCheck;
  /** Whether a worker thread is blocked by one long job. See {@link ThreadWatchdog.isBusy}. */
  isBusy(): boolean;
  /**
   * Announces the coming stop to Raft. Call this as soon as the process is told to stop, because the services
   * that depend on the raft-node may take a while to stop first.
   */
  announceStop(): void;
  stop(): Promise<void>;
  /**
   * Sends a self-healing request to the leader, and retries until the leader has decided or `withinMs` has
   * passed.
   */
  requestFromLeader(request: HealRequest, withinMs: number): Promise<AdmissionVerdict>;
  /** Returns the members that this one can't reach, by their ids in hexadecimal. */
  unreachableIds(): readonly string[];
  /** Whether this member serves under a leader at another site. */
  isLeaderAtOtherSite(): boolean;
  /** Retains compacted history for the fan-out of this process. See {@link RaftNode.keepHistoryFrom}. */
  keepHistoryFrom: RaftNode["keepHistoryFrom"];
  /**
   * Asks the brokers whether another member has lost its subscription, which means that it is down or
   * disconnected. See {@link RaftNode.probe}.
   */
  probe(member: MemberId, settled: (isAbsent: boolean) => void): void;
  /** Returns another cluster of the same name that this member has detected, if any. */
  otherCluster(): OtherCluster | undefined;
  /**
   * Whether this member's data may be a clone of another cluster's data. If so, only
   * {@link RivalClusterMonitor} may tell the broker which peers to connect to.
   */
  mayBeClone(): boolean;
  /**
   * Stops this member from voting, at once. If the member has writes that the cluster lacks, it records that
   * in the cluster's timeline of events.
   */
  retire(hasOwnWrites: boolean): Promise<void>;
  /** Whether this member has the only copy of the cluster's state. See {@link RaftNode.isOnlyCopy}. */
  isOnlyCopy(): boolean;
  /**
   * Notifies the other members of the corruption, and transfers the leadership. It closes no database,
   * because the open files may be corrupt.
   */
  leaveAfterCorruption(why: string): Promise<void>;
}

export interface NodeEnvironment
  extends
    Pick<OpenDataDependencies, "failed" | "logRead">,
    Pick<ConnectDependencies, "directLink" | "denied">,
    Pick<RivalClusterMonitorDependencies, "host" | "restart" | "refused">,
    Pick<RaftNodeDependencies, "rolledBack"> {
  readonly logger: Logger;
  readonly tracer: Tracer;
  /**
   * Called when this member's data are corrupt. The process must then exit. The callback may be called
   * repeatedly until the process has exited.
   */
  readonly onCorrupt: (corruption: DetectedCorruption) => void;
  /** Called when the cluster has removed this member: the process must exit. */
  readonly removed: (why: string) => void;
  /** Called when the cluster is newer than this build: the process must exit. */
  readonly outdated: (why: string) => void;
  /** Directories with quarantined data that lie outside the raft-node's own data directory. */
  readonly quarantined?: readonly string[] | undefined;
}

const TICKS_PER_ELECTION_TIMEOUT = 10;
/**
 * How long a member waits before it restarts for a failover. The response to the operator may pass through
 * this process and its broker, and must be sent before the restart.
 */
const FAILOVER_RESTART_DELAY_MS = 300;
/**
 * An operator confirms a recovery when running `quorate recover`. For this long afterwards, the member
 * assumes that the former cluster still has no leader. A later start must check that.
 */
const RECENT_RECOVERY_MS = 60_000;
/**
 * The timing of the probes between members. With these values, health checks detect a broken link between two
 * followers within ten seconds.
 */
const PROBE_TIMING = { everyMs: 4000, responseTimeoutMs: 2000 };
/**
 * The limits of the readiness check. A member is ready only if it lags by at most `lagEntriesMax` entries. So
 * it catches up before a rolling restart stops the next member.
 */
const READINESS_LIMITS = { lagEntriesMax: 1000, responseTimeoutMs: 1000 };

/**
 * Builds a member from its parts, in the order in which a failure costs least: directory, log, state, broker,
 * id lock. The lifecycle has already decided that the member may run.
 *
 * @throws {StorageIdentityError} the directory belongs to another member.
 * @throws {CorruptStateError} the state cannot be opened; the other members have been told.
 * @throws {StorageCorruptionError} the data can't be trusted, or no other member has the entries that the log
 *   lost.
 * @throws {ThreadStartError} a database could not be opened.
 * @throws {BrokerAccessError} the options for the login to the broker are wrong.
 * @throws {BrokerUnreachableError} no broker answered within `brokerWaitMs`.
 * @throws {BrokerDeniedError} a broker forbids what the node needs.
 * @throws {MemberAlreadyRunningError} another process is this member.
 * @throws {StartRefusedError} the other voters have begun another cluster.
 */
export async function startNode(
  resolvedOptions: NodeOptions,
  environment: NodeEnvironment,
): Promise<RunningNode> {
  const { logger } = environment;
  let options = resolvedOptions;
  trimBallastAtStart(options, { logger });
  await using stack = new AsyncDisposableStack();
  // The threads and connections are created before the node, so their callbacks reach it through this holder.
  // They have nothing to report until the node exists.
  const lateBound: { node?: RaftNode; timeline?: Timeline } = {};
  const meters = new ThreadMeters();
  const anchorFileChangedAt = await anchorChangedAt(options.dataDir);

  if (options.forceNewCluster) {
    await forceNewCluster(options, describeSelf(options), { logger });
    options = { ...options, lineage: lineageOf(readRecord(options.dataDir), options.clusterId) };
  }
  const openedData = await openData(options, stack, {
    ...environment,
    threadDirectory: join(__dirname, "threads"),
    report: (message) => lateBound.node?.reports.tell(message),
    meters,
  });
  // The member's record file is migrated to the current format only after the data have been opened. Version
  // 0.4.0 can't read that format. If this start rejects the data, version 0.4.0 can thus still use them.
  migrateRecord(options.dataDir);
  const startHistory = await recordStart(
    options.dataDir,
    openedData.start.identity.directoryId,
    {
      ...lastLogPosition(openedData.start).at,
      incarnation: openedData.start.incarnation,
      nonce: openedData.bootNonce,
    },
    anchorFileChangedAt,
  );
  const diskSpace = stack.use(new DiskSpace(options.dataDir, systemClock));
  await diskSpace.start();
  stack.use(await watchCredentials(options, s3Expiries));
  const transferLeadership = async (): Promise<void> =>
    lateBound.node?.transferLeadership(leadershipTransferMs(options));
  const status = (): NodeStatus | undefined => lateBound.node?.status();
  const connections = await connectAndLockId(options, stack, { ...environment, status, transferLeadership });
  const lineage = { ancestors: [], ...options.lineage, clusterId: options.clusterId };
  const isNewMember = options.initialClusterState !== "existing";
  if (isNewMember) changeRecord(options.dataDir, markActive);
  const listUnstartedRestoredMembers = (): string[] => {
    const { members } = lateBound.node?.membership ?? openedData.membership;
    return lineage.origin === undefined
      ? []
      : members.flatMap((member) => (hasEverStarted(member) ? [] : hexId(member.id)));
  };
  const rivalClusterMonitor = stack.use(
    new RivalClusterMonitor(
      { ...options, lineage },
      {
        ...environment,
        ...connections,
        clock: systemClock,
        status: () => status() ?? statusFromDisk(options, openedData),
        writes: () => {
          const membership = lateBound.node?.membership ?? openedData.membership;
          return {
            writtenAfter: lateBound.timeline?.newestWrite.earliest ?? 0,
            isUnused: membership.isUnused === true || precedesRecovery(lineage, membership),
            lacksEntry: (entry) => lateBound.node?.lacks(entry) ?? true,
          };
        },
        standbySite: (): string | undefined =>
          node.membership.members.find(
            (member) => isStandby(member) && !peerProber.unreachableIds.includes(hexId(member.id)),
          )?.site,
        respondToSurvey: (): Promise<void> =>
          respondToSurvey(options.dataDir, () => surveyMembers(node, timeline, connections)),
        release: () => lateBound.node?.unfence(),
        isMissingRestoredMembers: () => listUnstartedRestoredMembers().length > 0,
        mayBeReplaced: (): boolean =>
          node.hasStandbys &&
          (peerProber.unreachableIds.length > 0 || node.raftStatus.peers.some(({ active }) => !active)),
      },
    ),
  );
  // The first start after a recovery doesn't query the other voters. Its state still lists the lost voters,
  // and waiting for them would only prolong the outage.
  const isFirstStartAfterRecovery = precedesRecovery(lineage, openedData.membership);
  if (!isNewMember && !isFirstStartAfterRecovery) await rivalClusterMonitor.checkVoters();
  const isRecentRecovery =
    isFirstStartAfterRecovery && Date.now() - recoveryConfirmedAt(lineage) < RECENT_RECOVERY_MS;
  if (!isNewMember && !isRecentRecovery && openedData.repairUntil === undefined)
    await rivalClusterMonitor.fenceWhileOldClusterRuns();
  await openedData.begin();

  const peerProber = stack.use(
    new RoundTripProber(
      { memberId: options.memberId, ...PROBE_TIMING },
      { ...connections, clock: systemClock, members: () => node.members() },
    ),
  );
  const backupSourcesFile = stack.use(
    new SourcesFile(
      { ...options, directory: environment.host.dataDirOption },
      s3FilesFromEnv(process.env),
      systemClock,
    ),
  );
  const countVoters = (): number | undefined =>
    precedesRecovery(lineage, node.membership) ? undefined : node.members().filter(hasVote).length;
  const expectedVoters = stack.use(
    new ExpectedVoters(
      { ...lineage, directory: environment.host.dataDirOption },
      { clock: systemClock, voters: countVoters },
    ),
  );
  const metrics = new MetricRegistry();
  const waitTimeHistograms = waitHistograms();
  registerNodeMetrics(metrics, options, {
    meters,
    counts: () => node.counts,
    standbys: () => node.standbys,
    witness: () => node.witness.status,
    quarantinedWrites: () => quarantinedDirectories.writes,
    recovery: () => ({
      command: rivalClusterMonitor.quorumLoss && recoveryCommand(rivalClusterMonitor.quorumLoss),
      split: rivalClusterMonitor.otherCluster?.split,
      missingVoters:
        expectedVoters.unmetVoterCount === undefined
          ? 0
          : expectedVoters.unmetVoterCount - (countVoters() ?? 1),
    }),
    peerProber,
    waits: waitTimeHistograms,
    disk: diskSpace,
  });
  const quarantinedDirectories = new QuarantinedDirectories(
    [...listQuarantined(options.dataDir), ...(environment.quarantined ?? [])],
    systemClock,
  );
  const lineageIdentities = [{ clusterId: lineage.clusterId, mark: lineage.mark }, ...lineage.ancestors].map(
    (identity) => ({
      ...identity,
      clusterId: hexId(identity.clusterId),
    }),
  );
  const { timeline, historyAges } = openTimeline(options, openedData, stack, {
    ...connections,
    raft: (): RaftStatus => node.raftStatus,
  });
  const node: RaftNode = createNode(options, environment, openedData, {
    ...connections,
    waits: waitTimeHistograms,
    metrics: () => metrics.text(),
    surroundings: () => rivalClusterMonitor.surroundings,
    isFenced: rivalClusterMonitor.isFenced,
    failover: createFailoverHooks(environment),
    machine: () => ({
      ...collectMachineStatus(options, meters, diskSpace.last),
      process: describeProcess(connections.transport),
      credentials: credentialExpiries(),
      otherCluster: rivalClusterMonitor.otherCluster,
      dataDir: environment.host.dataDirOption,
      peerUrls: options.peerUrls,
      vacated: rivalClusterMonitor.surroundings.vacated?.map(({ url }) => url),
      lastEntry: node.raftStatus.last,
      histories: lineageIdentities,
      restoredRevision: lineage.origin?.revision,
      awaitedMembers: listUnstartedRestoredMembers(),
      silentMs: timeline.unresponsiveMs,
      unreached: peerProber.unreachableIds,
      roundTripsMs: peerProber.roundTripMsByPeer,
      expectedVoters: expectedVoters.unmetVoterCount,
      ...(quarantinedDirectories.writes.length > 0 && { keptWrites: quarantinedDirectories.writes }),
    }),
    backupsReported: (json) => backupSourcesFile.recordAgentReport(json),
    backupMemory: (query) =>
      JSON.stringify({
        starts: startHistory,
        targets: backupSourcesFile.recordAndListTargets(query),
      } satisfies MemberBackupMemory),
    timeline,
    historyAges,
    liveBytes: () => Math.max(0, meters.count("liveBytes")),
  });
  Object.assign(lateBound, { node, timeline });
  node.start();
  void rivalClusterMonitor.run();
  if (lineage.ancestors[0] !== undefined && !isNewMember) timeline.recovered(lineage.ancestors[0]);
  for (const writes of quarantinedDirectories.writes) {
    timeline.recordQuarantinedWrites(writes);
    logger.warn(`this member keeps ${revisionRangeText(writes)}, which the cluster lacks`, {
      remedy: remedyText({ kind: "read-kept-writes", path: writes.path }),
    });
  }
  stack.defer(() => {
    node.stop();
    return writeStopMarker(options.dataDir);
  });
  stack.use(new Ballast(options, { clock: systemClock, logger })).start();
  const threadWatchdog = stack.use(new ThreadWatchdog(openedData.pulses, systemClock));
  return createRunningNode(node, options, {
    ...connections,
    threads: threadWatchdog,
    metrics,
    logger,
    rivalMonitor: rivalClusterMonitor,
    timeline,
    peerProber,
    owned: stack.move(),
  });
}

function createFailoverHooks({
  host,
  restart,
}: NodeEnvironment): NonNullable<RaftNodeDependencies["failover"]> {
  return {
    randomClusterId: () => randomClusterId(true),
    record: () => host.record(),
    storeProposals: (proposedFailovers) => host.write({ ...host.record(), proposedFailovers }),
    begin: async (intent) => {
      await host.write(withRecoveryIntent(host.record(), intent));
      systemClock.setTimer(FAILOVER_RESTART_DELAY_MS, restart);
    },
  };
}

/**
 * Collects the status of this member and of the others in its cluster that answer, and the time of the newest
 * write.
 */
async function surveyMembers(
  node: RaftNode,
  timeline: Timeline,
  connections: Connections,
): Promise<RunningSurvey> {
  const { memberId, clusterId, members } = node.status();
  const otherStatuses = await Promise.all(
    members.flatMap(({ id }) => (id === memberId ? [] : queryNodeStatus(id, connections))),
  );
  return {
    statuses: [
      node.status(),
      ...otherStatuses.flatMap((status) => (status?.clusterId === clusterId ? status : [])),
    ],
    writtenAt: timeline.newestWrite.latest,
  };
}

/** Builds a member's status from its data on disk, for use before the node runs. */
function statusFromDisk(
  options: NodeOptions,
  { start: logStart, position, membership }: OpenData,
): ReturnType<RivalClusterMonitorDependencies["status"]> {
  const initialMembers = options.initialCluster.map((initialMember) => ({
    peerUrls: [],
    ...initialMember,
    clientUrls: [],
    role: "voter" as const,
  }));
  return {
    revision: position.revision,
    lastIndex: lastLogPosition(logStart).at.index,
    appliedIndex: position.index as LogIndex,
    leader: undefined,
    members: membership.isBootstrapped ? listMembers(membership) : initialMembers,
  };
}

function openTimeline(
  options: NodeOptions,
  openedData: OpenData,
  stack: AsyncDisposableStack,
  dependencies: Connections & { readonly raft: () => RaftStatus },
): Required<Pick<RaftNodeDependencies, "historyAges" | "timeline">> {
  const { identity, incarnation } = openedData.start;
  const timelineFile = stack.use(new TimelineFile({ ...options, ...identity }, systemClock));
  const timelineStore: TimelineStore = new TimelineStore(incarnation, (isNew) =>
    timelineFile.scheduleSave(() => timelineStore, isNew),
  );
  timelineStore.add(timelineFile.read(openedData.position.revision));
  return {
    historyAges: revisionAges(timelineStore.spans, Date.now()),
    timeline: new Timeline(
      { ...identity, name: options.name, incarnation, version: QUORATE_BUILD },
      { ...openedData, ...dependencies, store: timelineStore, clock: systemClock, wallClock: Date.now },
    ),
  };
}

function createRunningNode(
  node: RaftNode,
  options: NodeOptions,
  dependencies: Connections & {
    readonly metrics: MetricRegistry;
    readonly logger: Logger;
    readonly threads: ThreadWatchdog;
    readonly rivalMonitor: RivalClusterMonitor;
    readonly timeline: Timeline;
    readonly peerProber: RoundTripProber;
    readonly owned: AsyncDisposableStack;
  },
): RunningNode {
  const {
    transport,
    subjects,
    metrics,
    logger,
    owned: ownedResources,
    threads,
    rivalMonitor,
    timeline,
  } = dependencies;
  const diskProbe = new DiskProbe(join(options.dataDir, LOG_DIRECTORY), systemClock);
  const { memberId, clusterId, lineage, dataDir } = options;
  const clusterIdentity = { clusterId, mark: lineage?.mark };
  const stop = async (): Promise<void> => {
    const isLeader = (): boolean => node.status().leader === memberId;
    const isOnlyVoter = node.status().members.filter(hasVote).length <= 1;
    const wasLeaderWithPeers = isLeader() && !isOnlyVoter;
    await node.prepareStop(leadershipTransferMs(options));
    if (wasLeaderWithPeers && isLeader()) logger.warn("nobody has taken the leadership over in time");
    else if (wasLeaderWithPeers) logger.info("handed the leadership over", { term: node.status().term });
    await ownedResources.disposeAsync();
    await node.witness.stopped;
  };
  return {
    announceStop: () => node.witness.announceStop(),
    incarnation: node.status().incarnation,
    readiness: nodeReadiness(
      { memberId, ...READINESS_LIMITS },
      {
        status: () => node.status(),
        isServing: () => node.isServing,
        awaitsRenewal: () => node.witness.awaitsRenewal,
        transport,
        subjects,
      },
    ),
    diskCheck: {
      name: "disk",
      run: (reportVerdict) =>
        threads.stalled === undefined ? diskProbe.check(reportVerdict) : reportVerdict(threads.stalled),
    },
    threadCheck: synchronousCheck("threads", () => threads.stuck),
    isLeaderAtOtherSite: () => node.isLeaderAtOtherSite,
    keepHistoryFrom: (revision) => node.keepHistoryFrom(revision),
    setReportProvider: (createReport) => node.setReportProvider(createReport),
    isBusy: () => threads.isBusy,
    status: () => node.status(),
    metrics: () => metrics.text(),
    leaderChanges: () => node.counts.leaderChanges,
    stop,
    requestFromLeader: (request, withinMs) =>
      awaitVerdict(request, { transport, subjects, clock: systemClock, logger, clusterIdentity }, withinMs),
    unreachableIds: () => dependencies.peerProber.unreachableIds,
    probe: (member, onResult) => node.probe(member, PROBE_TIMING.responseTimeoutMs, onResult),
    otherCluster: () => rivalMonitor.otherCluster,
    mayBeClone: () => rivalMonitor.mayBeClone,
    retire: async (hasOwnWrites) => {
      rivalMonitor[Symbol.dispose]();
      node.stop();
      // With `--auto-heal`, the next start quarantines the data and reports their new path, so nothing is
      // recorded here.
      if (hasOwnWrites && !options.autoHeal)
        timeline.recordQuarantinedWrites({
          path: `${dataDir} (until a healing quarantines it)`,
          toRevision: node.status().revision,
        });
      await transport.flush();
    },
    isOnlyCopy: () => node.isOnlyCopy,
    leaveAfterCorruption: async (why) => {
      await node.leaveAfterCorruption(why, leadershipTransferMs(options));
      await transport.flush();
    },
  };
}

function createNode(
  options: NodeOptions,
  { logger, tracer, removed, outdated, onCorrupt, rolledBack }: NodeEnvironment,
  openedData: OpenData,
  connections: Connections &
    Pick<
      RaftNodeDependencies,
      | "metrics"
      | "machine"
      | "backupsReported"
      | "backupMemory"
      | "surroundings"
      | "waits"
      | "liveBytes"
      | "historyAges"
      | "timeline"
      | "failover"
      | "isFenced"
    >,
): RaftNode {
  return new RaftNode(raftNodeOptions(options, openedData.bootNonce), {
    ...openedData,
    ...connections,
    clock: systemClock,
    wallClock: Date.now,
    scheduler: systemScheduler,
    raftScheduler: nextTickScheduler,
    prng: electionPrng(options.memberId, openedData.bootNonce),
    logger,
    tracer,
    removed,
    outdated,
    rolledBack,
    onCorrupt: (why) => onCorrupt({ part: "state", why }),
    witness: {
      open: (address) => openWitnessStore(address, (text) => logger.warn(text)),
      randomName: () => randomBytes(16).toString("hex"),
    },
  });
}

function raftNodeOptions(options: NodeOptions, bootNonce: number): RaftNodeOptions {
  const tickMs = options.electionTimeoutMs / TICKS_PER_ELECTION_TIMEOUT;
  const budget = memoryBudget(options.memoryLimit);
  return {
    raft: {
      ...RAFT_DEFAULTS,
      memberId: options.memberId,
      electionTimeoutTicks: TICKS_PER_ELECTION_TIMEOUT,
      initialLeaderlessTicks: Math.floor(takeDowntimeMs(options.dataDir) / tickMs),
      logKeepEntries: options.logKeepEntries,
      logKeepBytesMax: options.logKeepBytes,
      cacheBytesMax: budget.entryCacheBytes,
      uncommittedBytesMax: budget.uncommittedBytes,
      inflightBytesMax: budget.inflightBytes,
    },
    tickMs,
    applyBacklogMax: options.applyBacklogMax,
    readsMax: options.readsMax,
    leases: { advisedLeasesMax: budget.leases, max: hardLimitBudget().leases },
    quota: { quotaBytes: options.quotaBytes, alarmClearing: options.alarmClear },
    integrity: {
      corruptCheckMs: options.corruptCheckMs,
      initialCorruptCheck: options.initialCorruptCheck === "on",
    },
    autoHeal: options.autoHeal,
    placement: {
      site: options.site ?? (options.standby ? "standby" : undefined),
      leaderPriority: options.leaderPriority,
      isStandby: options.standby,
    },
    witness: options.witness,
    lineage: options.lineage,
    healing: {
      spareAfterMs: parseDurationMs(options.autoHealAfter)!,
      replacementsPerHourMax: options.autoHealLimit,
      initialMembers: [...(readRecord(options.dataDir).agreement?.directories.keys() ?? [])],
    },
    publishBytesMax: RAFT_DEFAULTS.appendBytesMax,
    autoCompaction: options.autoCompaction,
    snapshotBytesPerSecondMax: options.snapshotBytesPerSecond,
    snapshotWindowChunks: SNAPSHOT_WINDOW_CHUNKS,
    self: describeSelf(options),
    members: options.initialCluster.map(
      ({ name, id, peerUrls = peerUrlsForMemberList({ ...options, peerUrls: [] }) }) => ({
        name,
        id,
        peerUrls,
        clientUrls: [],
        role: "voter",
      }),
    ),
    version: QUORATE_BUILD,
    unsafeOptions: [
      ...(options.forceNewCluster && options.givenIds !== undefined ? ["--force-new-cluster"] : []),
      ...(options.voidEntry === undefined ? [] : [`--void-entry ${options.voidEntry}`]),
    ],
    clusterVersionMax: CLUSTER_VERSION_MAX,
    bootNonce,
  };
}

function describeSelf(options: NodeOptions): NodeMember {
  const { memberId, name, clientUrls } = options;
  return { id: memberId, name, clientUrls, peerUrls: peerUrlsForMemberList(options), role: "voter" };
}
