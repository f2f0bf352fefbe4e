import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { hexId, promptScheduler, systemClock, systemScheduler } from "@quorate/base";
import { credentialExpiries, watchCredentials } from "@quorate/credentials";
import { instantCheck, type HealthCheck } from "@quorate/http-server";
import {
  keptRevisionsText,
  lineageOf,
  markActive,
  markOrdered,
  recoveryCommand,
  remedyText,
  type OtherCluster,
  type Verdict,
} from "@quorate/lifecycle";
import { orderedAt, precedesRecovery } from "@quorate/lineage";
import {
  migrateRecord,
  changeRecord,
  readRecord,
  quarantinedIn,
  LOG_DIRECTORY,
  drawClusterId,
} from "@quorate/member-folder";
import { fatalBudget, memoryBudget } from "@quorate/memory";
import { parseDurationMs } from "@quorate/options";
import { hasVote, isStandby } from "@quorate/quorum";
import { RAFT_DEFAULTS, type LogIndex, type MemberId, type RaftStatus } from "@quorate/raft";
import { hasRun, CLUSTER_VERSION_MAX } from "@quorate/state-machine";
import { processFacts } from "@quorate/service";
import { MetricRegistry, QUORATE_BUILD, type Logger, type Tracer } from "@quorate/telemetry";
import type { NodeMember, NodeStatus } from "@quorate/wire";
import { s3FilesIn, type MemberMemory } from "@quorate/backup";
import { openWitnessStore, s3Expiries } from "@quorate/witness";
import { listMembers } from "./answers/results";
import { Ballast, makeRoomAtStart } from "./startup/ballast";
import { endOf } from "./log/log-end";
import { DiskProbe } from "./monitoring/disk-probe";
import { DiskSpace } from "./monitoring/disk-space";
import { ExpectedVoters } from "./disaster/expected-voters";
import { SourcesFile } from "./disaster/known-sources";
import { anchorChangedAt, noteStart } from "./lifecycle/log-times";
import { machineFacts } from "./monitoring/machine-facts";
import { waitHistograms } from "./meters/request-waits";
import type { FoundDamage } from "./disk/damage";
import { registerNodeMetrics } from "./monitoring/node-metrics";
import type { MeasuredNode } from "./monitoring/page-metrics";
import { RoundTrips } from "./monitoring/round-trips";
import { ThreadMeters } from "./meters/thread-meters";
import { shownPeerUrls, type NodeOptions } from "./options";
import { electionPrng } from "./consensus/consensus";
import { RaftNode, type RaftNodeDependencies, type RaftNodeOptions } from "./raft-node";
import { forceNewCluster } from "./startup/force-new-cluster/force-new-cluster";
import {
  handOverMs,
  connectAndClaimId,
  type Connections,
  type ConnectDependencies,
} from "./startup/connect-and-claim-id";
import { openData, type OpenData, type OpenDataDependencies } from "./startup/open-data";
import { nodeReadiness, type Readiness } from "./startup/readiness";
import { markStop, takeSilentMs } from "./startup/stop-mark";
import { KeptDirectories } from "./lifecycle/kept-writes";
import { RivalClusterMonitor, type RivalClusterMonitorDependencies } from "./lifecycle/rival-cluster-monitor";
import { askForStatus } from "./lifecycle/member-reports";
import { answerSurvey, type RunningSurvey } from "./lifecycle/survey-file";
import { agesOf } from "./timeline/revision-spans";
import { Timeline } from "./timeline/timeline";
import { TimelineFile } from "./timeline/timeline-file";
import { TimelineStore } from "./timeline/timeline-store";
import { SNAPSHOT_WINDOW_CHUNKS } from "./threads/start-threads";
import { ThreadWatch } from "./threads/thread-watch";
import { awaitVerdict } from "./healing/ask-leader";
import type { HealRequest } from "./healing/heal-messages";

export interface RunningNode extends MeasuredNode, Pick<RaftNode, "offerNote"> {
  readonly incarnation: number;
  readonly readiness: Readiness;
  /** Fails while the disk hangs, or a thread that uses it. */
  readonly diskCheck: HealthCheck;
  /** Fails if a thread is stuck, which a restart cures. */
  readonly threadCheck: HealthCheck;
  /** See {@link ThreadWatch.isBusy}. */
  isBusy(): boolean;
  /** Call this as soon as the process is told to stop, since the services above this one may take a while. */
  announceStop(): void;
  stop(): Promise<void>;
  /** Repeats a request to the leader until it is decided, or the time is over. */
  ask(request: HealRequest, withinMs: number): Promise<Verdict>;
  /** The members that don't answer this one, by their ids in hexadecimal. */
  unreached(): readonly string[];
  /** See {@link RaftNode.isLeaderFar}. */
  isLeaderFar(): boolean;
  /** See {@link RaftNode.keepHistoryFrom}. */
  keepHistoryFrom: RaftNode["keepHistoryFrom"];
  /** See {@link RaftNode.probe}. */
  probe(member: MemberId, settled: (isAbsent: boolean) => void): void;
  /** Another cluster of the same name that this member meets. */
  otherCluster(): OtherCluster | undefined;
  /** Whether only {@link RivalClusterMonitor} may tell the broker whom to call, because these data may be a clone. */
  mayBeClone(): boolean;
  /** Stops voting at once. If the cluster lacks this member's writes, it tells the timeline of the others. */
  retire(hasOwnWrites: boolean): Promise<void>;
  /** See {@link RaftNode.isOnlyCopy}. */
  isOnlyCopy(): boolean;
  /** Tells the other members why this process ends, and transfers the leadership. Closes nothing: open files may be corrupted. */
  leaveDamaged(why: string): Promise<void>;
}

export interface NodeEnvironment
  extends
    Pick<OpenDataDependencies, "failed" | "logRead">,
    Pick<ConnectDependencies, "shortWay" | "denied">,
    Pick<RivalClusterMonitorDependencies, "host" | "restart" | "refused">,
    Pick<RaftNodeDependencies, "rolledBack"> {
  readonly logger: Logger;
  readonly tracer: Tracer;
  /** This member's data are corrupt, and the process must end. May be called again before the end. */
  readonly damaged: (damage: FoundDamage) => void;
  /** The cluster has removed this member: the process must end. */
  readonly removed: (why: string) => void;
  /** The cluster is newer than this build: the process must end. */
  readonly outdated: (why: string) => void;
  /** Further directories with quarantined data, outside the raft-node's own. */
  readonly quarantined?: readonly string[] | undefined;
}

const TICKS_PER_ELECTION = 10;
/** The response to the operator may pass through this process and its broker, which the restart ends. */
const FAILOVER_ANSWER_MS = 300;
/** A recovery that is older than this has not just found the former cluster without a leader. */
const FRESH_ORDER_MS = 60_000;
/** So health knows of a broken link between two followers after ten seconds at most. */
const ROUND_TRIPS = { everyMs: 4000, answerMs: 2000 };
/** A member that lags by no more than this catches up before a rolling restart stops the next one. */
const READY = { lagEntriesMax: 1000, answerMs: 1000 };

/**
 * Builds a member from its parts, in the order in which a failure costs least: directory, log, state, broker, claim. The
 * lifecycle has already decided that the member may run.
 *
 * @throws {StorageIdentityError} the directory belongs to another member.
 * @throws {DamagedStateError} the state cannot be opened; the other members have been told.
 * @throws {StorageCorruptionError} the data can't be trusted, or no other member has the entries that the log lost.
 * @throws {ThreadStartError} a database could not be opened.
 * @throws {BrokerAccessError} the options for the login to the broker are wrong.
 * @throws {BrokerUnreachableError} no broker answered within `brokerWaitMs`.
 * @throws {BrokerDeniedError} a broker forbids what the node needs.
 * @throws {MemberClaimedError} another process is this member.
 * @throws {StartRefusedError} the other voters have begun another cluster.
 */
export async function startNode(decided: NodeOptions, environment: NodeEnvironment): Promise<RunningNode> {
  const { logger } = environment;
  let options = decided;
  makeRoomAtStart(options, { logger });
  await using stack = new AsyncDisposableStack();
  // The threads and connections exist before the node. They have nothing to report until it is created.
  const later: { node?: RaftNode; timeline?: Timeline } = {};
  const meters = new ThreadMeters();
  const anchoredAt = await anchorChangedAt(options.dataDir);

  if (options.forceNewCluster) {
    await forceNewCluster(options, selfOf(options), { logger });
    options = { ...options, lineage: lineageOf(readRecord(options.dataDir), options.clusterId) };
  }
  const data = await openData(options, stack, {
    ...environment,
    threadFolder: join(__dirname, "threads"),
    report: (message) => later.node?.reports.tell(message),
    meters,
  });
  // Only now, because 0.4.0 refuses the result. So a start that has refused the data leaves them as they were.
  migrateRecord(options.dataDir);
  const starts = await noteStart(
    options.dataDir,
    data.start.identity.directoryId,
    { ...endOf(data.start).at, incarnation: data.start.incarnation, nonce: data.bootNonce },
    anchoredAt,
  );
  const disk = stack.use(new DiskSpace(options.dataDir, systemClock));
  await disk.start();
  stack.use(await watchCredentials(options, s3Expiries));
  const handOver = async (): Promise<void> => later.node?.handOver(handOverMs(options));
  const status = (): NodeStatus | undefined => later.node?.status();
  const connections = await connectAndClaimId(options, stack, { ...environment, status, handOver });
  const lineage = { ancestors: [], ...options.lineage, clusterId: options.clusterId };
  const isNew = options.initialClusterState !== "existing";
  if (isNew) changeRecord(options.dataDir, markActive);
  const awaitedMembers = (): string[] => {
    const { members } = later.node?.membership ?? data.membership;
    return lineage.origin === undefined ? [] : members.flatMap((one) => (hasRun(one) ? [] : hexId(one.id)));
  };
  const life = stack.use(
    new RivalClusterMonitor(
      { ...options, lineage },
      {
        ...environment,
        ...connections,
        clock: systemClock,
        status: () => status() ?? foundStatus(options, data),
        writes: () => {
          const membership = later.node?.membership ?? data.membership;
          return {
            after: later.timeline?.newestWrite.earliest ?? 0,
            isUnused: membership.isUnused === true || precedesRecovery(lineage, membership),
            lacks: (entry) => later.node?.lacks(entry) ?? true,
          };
        },
        standbySite: (): string | undefined =>
          node.membership.members.find(
            (one) => isStandby(one) && !roundTrips.unreached.includes(hexId(one.id)),
          )?.site,
        answerSurvey: (): Promise<void> =>
          answerSurvey(options.dataDir, () => surveyOf(node, timeline, connections)),
        release: () => later.node?.release(),
        lacksRestored: () => awaitedMembers().length > 0,
        mayBeReplaced: (): boolean =>
          node.hasStandbys &&
          (roundTrips.unreached.length > 0 || node.raftStatus.peers.some(({ active }) => !active)),
      },
    ),
  );
  // A state from before a recovery lists the lost voters, and asking them would only prolong the outage.
  const isFirstStart = precedesRecovery(lineage, data.membership);
  if (!isNew && !isFirstStart) await life.checkVoters();
  const isFresh = isFirstStart && Date.now() - orderedAt(lineage) < FRESH_ORDER_MS;
  if (!isNew && !isFresh && data.repairUntil === undefined) await life.awaitPredecessor();
  await data.begin();

  const roundTrips = stack.use(
    new RoundTrips(
      { memberId: options.memberId, ...ROUND_TRIPS },
      { ...connections, clock: systemClock, members: () => node.members() },
    ),
  );
  const sources = stack.use(
    new SourcesFile({ ...options, folder: environment.host.givenDir }, s3FilesIn(process.env), systemClock),
  );
  const voters = (): number | undefined =>
    precedesRecovery(lineage, node.membership) ? undefined : node.members().filter(hasVote).length;
  const expectedVoters = stack.use(
    new ExpectedVoters({ ...lineage, folder: environment.host.givenDir }, { clock: systemClock, voters }),
  );
  const metrics = new MetricRegistry();
  const waits = waitHistograms();
  registerNodeMetrics(metrics, options, {
    meters,
    counts: () => node.counts,
    standbys: () => node.standbys,
    witness: () => node.witness.facts,
    keptWrites: () => kept.writes,
    recovery: () => ({
      command: life.quorumLoss && recoveryCommand(life.quorumLoss),
      split: life.otherCluster?.split,
      missingVoters: expectedVoters.lacking === undefined ? 0 : expectedVoters.lacking - (voters() ?? 1),
    }),
    roundTrips,
    waits,
    disk,
  });
  const kept = new KeptDirectories(
    [...quarantinedIn(options.dataDir), ...(environment.quarantined ?? [])],
    systemClock,
  );
  const identities = [{ clusterId: lineage.clusterId, mark: lineage.mark }, ...lineage.ancestors].map(
    (one) => ({
      ...one,
      clusterId: hexId(one.clusterId),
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
    surroundings: () => life.surroundings,
    isFenced: life.isFenced,
    failover: failoverAt(environment),
    machine: () => ({
      ...machineFacts(options, meters, disk.last),
      process: processFacts(connections.transport),
      credentials: credentialExpiries(),
      otherCluster: life.otherCluster,
      dataDir: environment.host.givenDir,
      peerUrls: options.peerUrls,
      vacated: life.surroundings.vacated?.map(({ url }) => url),
      lastEntry: node.raftStatus.last,
      histories: identities,
      restoredRevision: lineage.origin?.revision,
      awaitedMembers: awaitedMembers(),
      silentMs: timeline.silentMs,
      unreached: roundTrips.unreached,
      roundTripsMs: roundTrips.timesMs,
      expectedVoters: expectedVoters.lacking,
      ...(kept.writes.length > 0 && { keptWrites: kept.writes }),
    }),
    backupsReported: (json) => sources.heard(json),
    backupMemory: (query) =>
      JSON.stringify({ starts, targets: sources.targetsAfter(query) } satisfies MemberMemory),
    timeline,
    historyAges,
    liveBytes: () => Math.max(0, meters.count("liveBytes")),
  });
  Object.assign(later, { node, timeline });
  node.start();
  void life.run();
  if (lineage.ancestors[0] !== undefined && !isNew) timeline.recovered(lineage.ancestors[0]);
  for (const writes of kept.writes) {
    timeline.kept(writes);
    logger.warn(`this member keeps ${keptRevisionsText(writes)}, which the cluster lacks`, {
      remedy: remedyText({ kind: "read-kept-writes", path: writes.path }),
    });
  }
  stack.defer(() => {
    node.stop();
    return markStop(options.dataDir);
  });
  stack.use(new Ballast(options, { clock: systemClock, logger })).start();
  const threads = stack.use(new ThreadWatch(data.pulses, systemClock));
  return runningNode(node, options, {
    ...connections,
    threads,
    metrics,
    logger,
    life,
    timeline,
    roundTrips,
    owned: stack.move(),
  });
}

function failoverAt({ host, restart }: NodeEnvironment): NonNullable<RaftNodeDependencies["failover"]> {
  return {
    drawId: () => drawClusterId(true),
    record: () => host.record(),
    note: (proposedFailovers) => host.write({ ...host.record(), proposedFailovers }),
    begin: async (order) => {
      await host.write(markOrdered(host.record(), order));
      systemClock.setTimer(FAILOVER_ANSWER_MS, restart);
    },
  };
}

async function surveyOf(
  node: RaftNode,
  timeline: Timeline,
  connections: Connections,
): Promise<RunningSurvey> {
  const { memberId, clusterId, members } = node.status();
  const others = await Promise.all(
    members.flatMap(({ id }) => (id === memberId ? [] : askForStatus(id, connections))),
  );
  return {
    statuses: [node.status(), ...others.flatMap((status) => (status?.clusterId === clusterId ? status : []))],
    writtenAt: timeline.newestWrite.latest,
  };
}

/** Returns the status of a member that doesn't run yet. */
function foundStatus(
  options: NodeOptions,
  { start, position, membership }: OpenData,
): ReturnType<RivalClusterMonitorDependencies["status"]> {
  const founders = options.initialCluster.map((founder) => ({
    peerUrls: [],
    ...founder,
    clientUrls: [],
    role: "voter" as const,
  }));
  return {
    revision: position.revision,
    lastIndex: endOf(start).at.index,
    appliedIndex: position.index as LogIndex,
    leader: undefined,
    members: membership.founded ? listMembers(membership) : founders,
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
  const store: TimelineStore = new TimelineStore(incarnation, (isNew) => file.changed(() => store, isNew));
  store.add(file.read(data.position.revision));
  return {
    historyAges: agesOf(store.spans, Date.now()),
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
    readonly threads: ThreadWatch;
    readonly life: RivalClusterMonitor;
    readonly timeline: Timeline;
    readonly roundTrips: RoundTrips;
    readonly owned: AsyncDisposableStack;
  },
): RunningNode {
  const { transport, subjects, metrics, logger, owned, threads, life, timeline } = dependencies;
  const disk = new DiskProbe(join(options.dataDir, LOG_DIRECTORY), systemClock);
  const { memberId, clusterId, lineage, dataDir } = options;
  const clusterIdentity = { clusterId, mark: lineage?.mark };
  const stop = async (): Promise<void> => {
    const isLeader = (): boolean => node.status().leader === memberId;
    const isOnlyVoter = node.status().members.filter(hasVote).length <= 1;
    const hasLed = isLeader() && !isOnlyVoter;
    await node.prepareStop(handOverMs(options));
    if (hasLed && isLeader()) logger.warn("nobody has taken the leadership over in time");
    else if (hasLed) logger.info("handed the leadership over", { term: node.status().term });
    await owned.disposeAsync();
    await node.witness.stopped;
  };
  return {
    announceStop: () => node.witness.announceStop(),
    incarnation: node.status().incarnation,
    readiness: nodeReadiness(
      { memberId, ...READY },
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
    threadCheck: instantCheck("threads", () => threads.stuck),
    isLeaderFar: () => node.isLeaderFar,
    keepHistoryFrom: (revision) => node.keepHistoryFrom(revision),
    offerNote: (make) => node.offerNote(make),
    isBusy: () => threads.isBusy,
    status: () => node.status(),
    metrics: () => metrics.text(),
    leaders: () => node.counts.leaders,
    stop,
    ask: (request, withinMs) =>
      awaitVerdict(request, { transport, subjects, clock: systemClock, logger, clusterIdentity }, withinMs),
    unreached: () => dependencies.roundTrips.unreached,
    probe: (member, settled) => node.probe(member, ROUND_TRIPS.answerMs, settled),
    otherCluster: () => life.otherCluster,
    mayBeClone: () => life.mayBeClone,
    retire: async (hasOwnWrites) => {
      life[Symbol.dispose]();
      node.stop();
      // Healing moves the data, and then names their new place.
      if (hasOwnWrites && !options.autoHeal)
        timeline.kept({
          path: `${dataDir} (until a healing quarantines it)`,
          toRevision: node.status().revision,
        });
      await transport.flush();
    },
    isOnlyCopy: () => node.isOnlyCopy,
    leaveDamaged: async (why) => {
      await node.leaveDamaged(why, handOverMs(options));
      await transport.flush();
    },
  };
}

function createNode(
  options: NodeOptions,
  { logger, tracer, removed, outdated, damaged, rolledBack }: NodeEnvironment,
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
    raftScheduler: promptScheduler,
    prng: electionPrng(options.memberId, data.bootNonce),
    logger,
    tracer,
    removed,
    outdated,
    rolledBack,
    damaged: (why) => damaged({ part: "state", why }),
    witness: {
      open: (address) => openWitnessStore(address, (text) => logger.warn(text)),
      drawName: () => randomBytes(16).toString("hex"),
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
      silentTicks: Math.floor(takeSilentMs(options.dataDir) / tickMs),
      logKeepEntries: options.logKeepEntries,
      logKeepBytesMax: options.logKeepBytes,
      cacheBytesMax: budget.entryCacheBytes,
      uncommittedBytesMax: budget.uncommittedBytes,
      inflightBytesMax: budget.inflightBytes,
    },
    tickMs,
    applyBacklogMax: options.applyBacklogMax,
    readsMax: options.readsMax,
    leases: { advised: budget.leases, max: fatalBudget().leases },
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
      perHourMax: options.autoHealLimit,
      founders: [...(readRecord(options.dataDir).agreement?.directories.keys() ?? [])],
    },
    publishBytesMax: RAFT_DEFAULTS.appendBytesMax,
    autoCompaction: options.autoCompaction,
    snapshotBytesPerSecondMax: options.snapshotBytesPerSecond,
    snapshotWindowChunks: SNAPSHOT_WINDOW_CHUNKS,
    self: selfOf(options),
    members: options.initialCluster.map(
      ({ name, id, peerUrls = shownPeerUrls({ ...options, peerUrls: [] }) }) => ({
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

function selfOf(options: NodeOptions): NodeMember {
  const { memberId, name, clientUrls } = options;
  return { id: memberId, name, clientUrls, peerUrls: shownPeerUrls(options), role: "voter" };
}
