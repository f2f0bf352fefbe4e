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
  readonly incarnation: number;
  readonly readiness: Readiness;
  /** Fails while the disk hangs, or a thread that uses it. */
  readonly diskCheck: HealthCheck;
  /** Fails if a thread is stuck, which a restart cures. */
  readonly threadCheck: HealthCheck;
  /** Whether a thread is in one long job. See {@link ThreadWatchdog.isBusy}. */
  isBusy(): boolean;
  /** Call this as soon as the process is told to stop, since the services above this one may take a while. */
  announceStop(): void;
  stop(): Promise<void>;
  /** Repeats a request to the leader until it is decided, or the time is over. */
  requestFromLeader(request: HealRequest, withinMs: number): Promise<AdmissionVerdict>;
  /** Returns the members that this one can't reach, by their ids in hexadecimal. */
  unreachableIds(): readonly string[];
  /** Whether this member serves under a leader at another site. */
  isLeaderAtOtherSite(): boolean;
  /** Retains compacted history for the fan-out of this process. See {@link RaftNode.keepHistoryFrom}. */
  keepHistoryFrom: RaftNode["keepHistoryFrom"];
  /** Asks the brokers whether another member has no subscription. See {@link RaftNode.probe}. */
  probe(member: MemberId, settled: (isAbsent: boolean) => void): void;
  /** Returns another cluster of the same name that this member has detected, if any. */
  otherCluster(): OtherCluster | undefined;
  /**
   * Whether these data may be a clone. If so, only {@link RivalClusterMonitor} may tell the broker which
   * peers to connect to.
   */
  mayBeClone(): boolean;
  /**
   * Stops voting at once. If the cluster lacks this member's writes, it records that in the timeline of the
   * others.
   */
  retire(hasOwnWrites: boolean): Promise<void>;
  /** Whether no other member has this state. See {@link RaftNode.isOnlyCopy}. */
  isOnlyCopy(): boolean;
  /**
   * Tells the other members why this process ends, and transfers the leadership. Closes nothing: open files
   * may be corrupted.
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
   * Called when this member's data are corrupt: the process must exit. It may be called again before that.
   */
  readonly onCorrupt: (corruption: DetectedCorruption) => void;
  /** Called when the cluster has removed this member: the process must exit. */
  readonly removed: (why: string) => void;
  /** Called when the cluster is newer than this build: the process must exit. */
  readonly outdated: (why: string) => void;
  /** Further directories with quarantined data, outside the raft-node's own. */
  readonly quarantined?: readonly string[] | undefined;
}

const TICKS_PER_ELECTION = 10;
/**
 * The delay before the restart of a failover. The response to the operator may pass through this process and
 * its broker, which the restart ends.
 */
const FAILOVER_RESTART_DELAY_MS = 300;
/**
 * A recovery intent counts as recent for this long. An older one can't rely on the former cluster still being
 * without a leader.
 */
const RECENT_RECOVERY_MS = 60_000;
/**
 * The timing of probes between members. With it, health checks know of a broken link between two followers
 * after ten seconds at most.
 */
const PROBE_TIMING = { everyMs: 4000, responseTimeoutMs: 2000 };
/**
 * The limits of the readiness check. A member that lags by no more than this catches up before a rolling
 * restart stops the next one.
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
  // The threads and connections exist before the node. They have nothing to report until it is created.
  const lateBound: { node?: RaftNode; timeline?: Timeline } = {};
  const meters = new ThreadMeters();
  const anchoredAt = await anchorChangedAt(options.dataDir);

  if (options.forceNewCluster) {
    await forceNewCluster(options, describeSelf(options), { logger });
    options = { ...options, lineage: lineageOf(readRecord(options.dataDir), options.clusterId) };
  }
  const data = await openData(options, stack, {
    ...environment,
    threadDirectory: join(__dirname, "threads"),
    report: (message) => lateBound.node?.reports.tell(message),
    meters,
  });
  // The record is migrated only now, because 0.4.0 refuses the result. So a start that has refused the data
  // leaves them as they were.
  migrateRecord(options.dataDir);
  const starts = await recordStart(
    options.dataDir,
    data.start.identity.directoryId,
    { ...lastLogPosition(data.start).at, incarnation: data.start.incarnation, nonce: data.bootNonce },
    anchoredAt,
  );
  const disk = stack.use(new DiskSpace(options.dataDir, systemClock));
  await disk.start();
  stack.use(await watchCredentials(options, s3Expiries));
  const transferLeadership = async (): Promise<void> =>
    lateBound.node?.transferLeadership(leadershipTransferMs(options));
  const status = (): NodeStatus | undefined => lateBound.node?.status();
  const connections = await connectAndLockId(options, stack, { ...environment, status, transferLeadership });
  const lineage = { ancestors: [], ...options.lineage, clusterId: options.clusterId };
  const isNew = options.initialClusterState !== "existing";
  if (isNew) changeRecord(options.dataDir, markActive);
  const awaitedMembers = (): string[] => {
    const { members } = lateBound.node?.membership ?? data.membership;
    return lineage.origin === undefined
      ? []
      : members.flatMap((member) => (hasEverStarted(member) ? [] : hexId(member.id)));
  };
  const rivalMonitor = stack.use(
    new RivalClusterMonitor(
      { ...options, lineage },
      {
        ...environment,
        ...connections,
        clock: systemClock,
        status: () => status() ?? statusFromDisk(options, data),
        writes: () => {
          const membership = lateBound.node?.membership ?? data.membership;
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
        isMissingRestoredMembers: () => awaitedMembers().length > 0,
        mayBeReplaced: (): boolean =>
          node.hasStandbys &&
          (peerProber.unreachableIds.length > 0 || node.raftStatus.peers.some(({ active }) => !active)),
      },
    ),
  );
  // A state from before a recovery lists the lost voters, and asking them would only prolong the outage.
  const isFirstStart = precedesRecovery(lineage, data.membership);
  if (!isNew && !isFirstStart) await rivalMonitor.checkVoters();
  const isRecentRecovery = isFirstStart && Date.now() - recoveryConfirmedAt(lineage) < RECENT_RECOVERY_MS;
  if (!isNew && !isRecentRecovery && data.repairUntil === undefined) await rivalMonitor.awaitPredecessor();
  await data.begin();

  const peerProber = stack.use(
    new RoundTripProber(
      { memberId: options.memberId, ...PROBE_TIMING },
      { ...connections, clock: systemClock, members: () => node.members() },
    ),
  );
  const sources = stack.use(
    new SourcesFile(
      { ...options, directory: environment.host.dataDirOption },
      s3FilesFromEnv(process.env),
      systemClock,
    ),
  );
  const voters = (): number | undefined =>
    precedesRecovery(lineage, node.membership) ? undefined : node.members().filter(hasVote).length;
  const expectedVoters = stack.use(
    new ExpectedVoters(
      { ...lineage, directory: environment.host.dataDirOption },
      { clock: systemClock, voters },
    ),
  );
  const metrics = new MetricRegistry();
  const waits = waitHistograms();
  registerNodeMetrics(metrics, options, {
    meters,
    counts: () => node.counts,
    standbys: () => node.standbys,
    witness: () => node.witness.status,
    quarantinedWrites: () => quarantined.writes,
    recovery: () => ({
      command: rivalMonitor.quorumLoss && recoveryCommand(rivalMonitor.quorumLoss),
      split: rivalMonitor.otherCluster?.split,
      missingVoters:
        expectedVoters.unmetVoterCount === undefined ? 0 : expectedVoters.unmetVoterCount - (voters() ?? 1),
    }),
    peerProber,
    waits,
    disk,
  });
  const quarantined = new QuarantinedDirectories(
    [...listQuarantined(options.dataDir), ...(environment.quarantined ?? [])],
    systemClock,
  );
  const identities = [{ clusterId: lineage.clusterId, mark: lineage.mark }, ...lineage.ancestors].map(
    (identity) => ({
      ...identity,
      clusterId: hexId(identity.clusterId),
    }),
  );
  const { timeline, historyAges } = openTimeline(options, data, stack, {
    ...connections,
    raft: (): RaftStatus => node.raftStatus,
  });
  const node: RaftNode = createNode(options, environment, data, {
    ...connections,
    waits,
    metrics: () => metrics.text(),
    surroundings: () => rivalMonitor.surroundings,
    isFenced: rivalMonitor.isFenced,
    failover: createFailoverHooks(environment),
    machine: () => ({
      ...collectMachineStatus(options, meters, disk.last),
      process: describeProcess(connections.transport),
      credentials: credentialExpiries(),
      otherCluster: rivalMonitor.otherCluster,
      dataDir: environment.host.dataDirOption,
      peerUrls: options.peerUrls,
      vacated: rivalMonitor.surroundings.vacated?.map(({ url }) => url),
      lastEntry: node.raftStatus.last,
      histories: identities,
      restoredRevision: lineage.origin?.revision,
      awaitedMembers: awaitedMembers(),
      silentMs: timeline.unresponsiveMs,
      unreached: peerProber.unreachableIds,
      roundTripsMs: peerProber.timesMs,
      expectedVoters: expectedVoters.unmetVoterCount,
      ...(quarantined.writes.length > 0 && { keptWrites: quarantined.writes }),
    }),
    backupsReported: (json) => sources.recordAgentReport(json),
    backupMemory: (query) =>
      JSON.stringify({ starts, targets: sources.recordAndListTargets(query) } satisfies MemberBackupMemory),
    timeline,
    historyAges,
    liveBytes: () => Math.max(0, meters.count("liveBytes")),
  });
  Object.assign(lateBound, { node, timeline });
  node.start();
  void rivalMonitor.run();
  if (lineage.ancestors[0] !== undefined && !isNew) timeline.recovered(lineage.ancestors[0]);
  for (const writes of quarantined.writes) {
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
  const threads = stack.use(new ThreadWatchdog(data.pulses, systemClock));
  return runningNode(node, options, {
    ...connections,
    threads,
    metrics,
    logger,
    rivalMonitor,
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

async function surveyMembers(
  node: RaftNode,
  timeline: Timeline,
  connections: Connections,
): Promise<RunningSurvey> {
  const { memberId, clusterId, members } = node.status();
  const others = await Promise.all(
    members.flatMap(({ id }) => (id === memberId ? [] : queryNodeStatus(id, connections))),
  );
  return {
    statuses: [node.status(), ...others.flatMap((status) => (status?.clusterId === clusterId ? status : []))],
    writtenAt: timeline.newestWrite.latest,
  };
}

/** Returns the status of a member that doesn't run yet. */
function statusFromDisk(
  options: NodeOptions,
  { start, position, membership }: OpenData,
): ReturnType<RivalClusterMonitorDependencies["status"]> {
  const initialMembers = options.initialCluster.map((initialMember) => ({
    peerUrls: [],
    ...initialMember,
    clientUrls: [],
    role: "voter" as const,
  }));
  return {
    revision: position.revision,
    lastIndex: lastLogPosition(start).at.index,
    appliedIndex: position.index as LogIndex,
    leader: undefined,
    members: membership.isBootstrapped ? listMembers(membership) : initialMembers,
  };
}

function openTimeline(
  options: NodeOptions,
  data: OpenData,
  stack: AsyncDisposableStack,
  dependencies: Connections & { readonly raft: () => RaftStatus },
): Required<Pick<RaftNodeDependencies, "historyAges" | "timeline">> {
  const { identity, incarnation } = data.start;
  const file = stack.use(new TimelineFile({ ...options, ...identity }, systemClock));
  const store: TimelineStore = new TimelineStore(incarnation, (isNew) =>
    file.scheduleSave(() => store, isNew),
  );
  store.add(file.read(data.position.revision));
  return {
    historyAges: revisionAges(store.spans, Date.now()),
    timeline: new Timeline(
      { ...identity, name: options.name, incarnation, version: QUORATE_BUILD },
      { ...data, ...dependencies, store, clock: systemClock, wallClock: Date.now },
    ),
  };
}

function runningNode(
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
  const { transport, subjects, metrics, logger, owned, threads, rivalMonitor, timeline } = dependencies;
  const disk = new DiskProbe(join(options.dataDir, LOG_DIRECTORY), systemClock);
  const { memberId, clusterId, lineage, dataDir } = options;
  const clusterIdentity = { clusterId, mark: lineage?.mark };
  const stop = async (): Promise<void> => {
    const isLeader = (): boolean => node.status().leader === memberId;
    const isOnlyVoter = node.status().members.filter(hasVote).length <= 1;
    const hasLed = isLeader() && !isOnlyVoter;
    await node.prepareStop(leadershipTransferMs(options));
    if (hasLed && isLeader()) logger.warn("nobody has taken the leadership over in time");
    else if (hasLed) logger.info("handed the leadership over", { term: node.status().term });
    await owned.disposeAsync();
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
      run: (verdict) => (threads.stalled === undefined ? disk.check(verdict) : verdict(threads.stalled)),
    },
    threadCheck: synchronousCheck("threads", () => threads.stuck),
    isLeaderAtOtherSite: () => node.isLeaderAtOtherSite,
    keepHistoryFrom: (revision) => node.keepHistoryFrom(revision),
    setReportProvider: (create) => node.setReportProvider(create),
    isBusy: () => threads.isBusy,
    status: () => node.status(),
    metrics: () => metrics.text(),
    leaders: () => node.counts.leaderChanges,
    stop,
    requestFromLeader: (request, withinMs) =>
      awaitVerdict(request, { transport, subjects, clock: systemClock, logger, clusterIdentity }, withinMs),
    unreachableIds: () => dependencies.peerProber.unreachableIds,
    probe: (member, settled) => node.probe(member, PROBE_TIMING.responseTimeoutMs, settled),
    otherCluster: () => rivalMonitor.otherCluster,
    mayBeClone: () => rivalMonitor.mayBeClone,
    retire: async (hasOwnWrites) => {
      rivalMonitor[Symbol.dispose]();
      node.stop();
      // Healing moves the data, and then reports their new path.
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
  { logger, tracer, removed, outdated, onCorrupt: corrupt, rolledBack }: NodeEnvironment,
  data: OpenData,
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
  return new RaftNode(raftNodeOptions(options, data.bootNonce), {
    ...data,
    ...connections,
    clock: systemClock,
    wallClock: Date.now,
    scheduler: systemScheduler,
    raftScheduler: nextTickScheduler,
    prng: electionPrng(options.memberId, data.bootNonce),
    logger,
    tracer,
    removed,
    outdated,
    rolledBack,
    onCorrupt: (why) => corrupt({ part: "state", why }),
    witness: {
      open: (address) => openWitnessStore(address, (text) => logger.warn(text)),
      randomName: () => randomBytes(16).toString("hex"),
    },
  });
}

function raftNodeOptions(options: NodeOptions, bootNonce: number): RaftNodeOptions {
  const tickMs = options.electionTimeoutMs / TICKS_PER_ELECTION;
  const budget = memoryBudget(options.memoryLimit);
  return {
    raft: {
      ...RAFT_DEFAULTS,
      memberId: options.memberId,
      electionTimeoutTicks: TICKS_PER_ELECTION,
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
    leases: { advised: budget.leases, max: hardLimitBudget().leases },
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
