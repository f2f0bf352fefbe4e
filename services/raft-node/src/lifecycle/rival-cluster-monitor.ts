import { hexId, pause, type Clock } from "@quorate/base";
import { unstartedVoterProblem } from "@quorate/inspection";
import {
  advertisedPeerUrls,
  applyChange,
  copiesText,
  describeRefusal,
  fencedBy,
  seesPredecessor,
  isFreshRestore,
  isUnusedSinceRecovery,
  mayBeClone,
  observeVoters,
  otherClusterText,
  remedyFor,
  remedyText,
  review,
  buildPeerGossip,
  watchedUrls,
  type QueryResponses,
  type CopyStatus,
  type MemberRecord,
  type OtherCluster,
  type RecordChange,
  type Remedy,
  type Review,
  type ReviewInput,
  type SideReport,
  type PeerGossip,
} from "@quorate/lifecycle";
import type { Lineage } from "@quorate/lineage";
import { hasVote } from "@quorate/quorum";
import type { Logger } from "@quorate/telemetry";
import type { NodeStatus } from "@quorate/wire";
import { collectNotices, type PeerAccess } from "../healing/query-leader";
import { BootstrapPeers } from "./bootstrap-peers";
import { StartRefusedError, type LifecycleHost } from "./run-lifecycle";

/** What a running member needs of its host. */
export interface RunningMemberHost extends Pick<LifecycleHost, "flags" | "write"> {
  record(): MemberRecord;
  /** The value of `--data-dir`. */
  readonly dataDirOption: string;
  /**
   * Whether `quorate recover` has left a recovery intent. It is asynchronous because a hanging disk must not
   * block the thread.
   */
  hasRecoveryIntent(): Promise<boolean>;
  /** Returns the brokers of other clusters that have recently tried to connect to this member's broker. */
  callers?(): QueryResponses["callers"];
  /**
   * Probes the brokers at the peer URLs of other members, and returns their server info.
   *
   * @param connected The peer URLs of the members that have just answered over the open connections. They
   *   need no new connection.
   */
  probeBrokers?(
    peerUrls: readonly string[],
    connected?: readonly string[],
  ): Promise<Pick<ReviewInput["responses"], "serverInfos" | "callers" | "sideReports">>;
  /** Lets this member's broker connect to these peer URLs too. */
  connectToPeers?(peerUrls: readonly string[]): void;
  /** Tells the member at this peer URL that a clone of its cluster runs. */
  announceClone?(peerUrl: string): void;
  /** Whether a clone has announced itself recently. */
  isCalledByClone?(): boolean;
  /** Sends a report to the member of another cluster at this peer URL. */
  sendSideReport?(peerUrl: string, report: SideReport): void;
}

export interface RivalClusterMonitorOptions {
  readonly memberId: bigint;
  readonly cluster: string;
  readonly lineage: Lineage;
}

export interface RivalClusterMonitorDependencies extends PeerAccess {
  readonly host: RunningMemberHost;
  readonly clock: Clock;
  readonly logger: Pick<Logger, "warn" | "error">;
  /** Returns the member's status. Before the node runs, this is what it has read from its disk. */
  readonly status: () => Pick<NodeStatus, "revision" | "lastIndex" | "appliedIndex" | "leader" | "members">;
  readonly writes: () => ReviewInput["writes"];
  /** Returns the site of a standby that answers. */
  readonly standbySite: () => string | undefined;
  /** Called at each check, to answer `quorate recover`. */
  readonly respondToSurvey?: () => Promise<void>;
  /** Lifts the fence: Raft may run, although the member has started fenced. */
  readonly release: () => void;
  /** Whether members that this one can't reach may have failed over. Default: no. */
  readonly mayBeReplaced?: () => boolean;
  /** Whether a restore has listed members that have not taken part yet. Default: no. */
  readonly isMissingRestoredMembers?: () => boolean;
  /** Called when the process must restart and run its lifecycle again. */
  readonly restart: () => void;
  /** Called when the process must exit. The text is for the operator. */
  readonly refused: (text: string) => void;
}

const CHECK_MS = 1000;
/**
 * A member with a leader probes for other clusters only at every tenth check, and at the first few, while the
 * brokers find each other.
 */
const CHECKS_PER_ROUTINE_PROBE = 10;
const STARTUP_CHECKS = 3;
/**
 * While members are missing after a restore, it probes at each of this many first checks. They may start with
 * another restore point.
 */
const STARTUP_CHECKS_AFTER_RESTORE = 600;
/**
 * How long a member must be without a leader before it reports quorum loss. Much longer than an election
 * takes.
 */
const LEADERLESS_MS = 10_000;
/**
 * How long a successor waits for its predecessor's report. A predecessor with a leader probes and sends it
 * within this time.
 */
const PREDECESSOR_REPORT_WAIT_MS = (CHECKS_PER_ROUTINE_PROBE + 3) * CHECK_MS;
const LOG_REPEAT_MS = 60_000;

/**
 * Watches for other clusters of the same name while a member runs: a successor, a clone or a split brain. It
 * collects the input for the lifecycle's `review`, and carries out the result. It also answers the initial
 * members that ask about this member's data.
 */
export class RivalClusterMonitor implements Disposable {
  /**
   * What the operator can do. Set while this member has been without a leader for longer than an election
   * takes.
   */
  quorumLoss: Extract<Remedy, { kind: "restore-majority" }> | undefined;
  readonly #bootstrapPeers: BootstrapPeers;
  #lastReview: Review = {};
  /** Set while an unused successor waits for its predecessor's report before it serves. */
  #waitsUntil: number | undefined;
  #record: MemberRecord;
  #isDisposed = false;
  #otherBrokersSeenSince: number | undefined;
  #nextLeaderlessLogAt: number;
  #nextOtherClusterLogAt = -Infinity;

  constructor(
    private readonly options: RivalClusterMonitorOptions,
    private readonly dependencies: RivalClusterMonitorDependencies,
  ) {
    const { host, status, clock } = dependencies;
    this.#record = host.record();
    this.#nextLeaderlessLogAt = clock.now() + LEADERLESS_MS;
    this.#bootstrapPeers = new BootstrapPeers(
      {
        self: options.memberId,
        others: () =>
          status()
            .members.filter((member) => hasVote(member) && member.id !== options.memberId)
            .map(({ id, name }) => ({ id, name: name || hexId(id) })),
        currentResponse: () => ({
          kind: "begun",
          agreement: this.#record.agreement,
          copy: this.#ownCopyStatus(),
        }),
      },
      dependencies,
    );
  }

  get otherCluster(): OtherCluster | undefined {
    return this.#lastReview.otherCluster;
  }

  get surroundings(): PeerGossip & { readonly lineage: Lineage } {
    return { ...buildPeerGossip(this.#writesAndRecord, this.#lastReview), lineage: this.#lineage };
  }

  /** Whether Raft must stand still. */
  get isFenced(): boolean {
    return this.#waitsUntil !== undefined || fencedBy(this.#record, this.#lineage.clusterId) !== undefined;
  }

  get #writesAndRecord(): Pick<ReviewInput, "writes" | "record"> {
    return { writes: this.dependencies.writes(), record: this.#record };
  }

  /**
   * The current lineage. Its `outlived` field comes from the record, because it changes while the member
   * runs.
   */
  get #lineage(): Lineage {
    const { lineage } = this.options;
    const stored = this.#record.lineage;
    return stored?.clusterId === lineage.clusterId ? { ...lineage, outlived: stored.outlived } : lineage;
  }

  get mayBeClone(): boolean {
    return mayBeClone(this.#record.addresses);
  }

  /**
   * Makes sure that the other voters have not begun another cluster, and that no successor has started
   * meanwhile, as after a power cut. This comes before the member's first message.
   *
   * @throws {StartRefusedError} Or another error, if the process starts again.
   */
  async checkVoters(): Promise<void> {
    const { host, restart } = this.dependencies;
    const [initialMembers, notices] = await Promise.all([
      this.#bootstrapPeers.queryAll(),
      host.flags().hasOwnBroker ? [] : collectNotices(this.dependencies),
    ]);
    // A peer whose machine is off makes probing the brokers slow, so they are probed only if another cluster
    // has connected.
    const brokers = host.callers?.().length ? await host.probeBrokers?.(this.#peerUrls()) : undefined;
    const {
      refusal,
      restarts,
      changes = [],
    } = review(this.#reviewInput({ initialMembers, notices, ...brokers }));
    if (refusal !== undefined) throw new StartRefusedError(refusal.reason, host.flags(), host.dataDirOption);
    if (restarts !== true) return;
    await this.#store(changes);
    restart();
    throw new Error("a failover or quorate recover has replaced this member's cluster");
  }

  /**
   * Fences an unused successor for a moment if its predecessor still runs, and so may have kept serving. A
   * single write of a client that knows the addresses of both would turn a recovery that cancels itself into
   * a split brain.
   */
  async awaitPredecessor(): Promise<void> {
    const { host, clock } = this.dependencies;
    if (!isUnusedSinceRecovery(this.#writesAndRecord)) return;
    const brokers = await host.probeBrokers?.(this.#peerUrls());
    const notices = host.flags().hasOwnBroker ? [] : await collectNotices(this.dependencies);
    if (seesPredecessor(this.#reviewInput({ notices, ...brokers })))
      this.#waitsUntil = clock.now() + PREDECESSOR_REPORT_WAIT_MS;
  }

  /** Runs the periodic checks until the monitor is disposed. */
  async run(): Promise<void> {
    for (let checks = 1; ; checks += 1) {
      await pause(CHECK_MS, this.dependencies.clock);
      if (this.#isDisposed) return;
      // Files and sockets may fail for a moment, as when file descriptors run out.
      await this.#check(checks).catch(() => undefined);
    }
  }

  [Symbol.dispose](): void {
    this.#isDisposed = true;
    this.#bootstrapPeers[Symbol.dispose]();
  }

  async #check(checkNumber: number): Promise<void> {
    const { host, clock } = this.dependencies;
    if (await host.hasRecoveryIntent())
      return await this.#reviewAndAct({ ...this.#reviewInput({}), hasRecoveryIntent: true });
    await this.dependencies.respondToSurvey?.();
    const { hasLeader } = this.#ownCopyStatus();
    if (hasLeader || this.isFenced) {
      this.#nextLeaderlessLogAt = clock.now() + LEADERLESS_MS;
      this.quorumLoss = undefined;
    }
    const seesOtherCluster =
      this.otherCluster !== undefined ||
      this.#otherBrokersSeenSince !== undefined ||
      (host.callers?.().length ?? 0) > 0;
    const isSteady =
      hasLeader &&
      !seesOtherCluster &&
      host.isCalledByClone?.() !== true &&
      this.dependencies.mayBeReplaced?.() !== true;
    const isMissingRestoredMembers = this.dependencies.isMissingRestoredMembers?.() === true;
    const isRoutine =
      isSteady && checkNumber > (isMissingRestoredMembers ? STARTUP_CHECKS_AFTER_RESTORE : STARTUP_CHECKS);
    if (isRoutine && checkNumber % CHECKS_PER_ROUTINE_PROBE !== 0) return;
    const shouldQueryVoters = clock.now() >= this.#nextLeaderlessLogAt;
    const pendingNotices = collectNotices(this.dependencies);
    // Reading a broker's server info costs both members a TLS handshake. So a routine probe first finds out
    // who answers over the open connections.
    const connected = isRoutine
      ? advertisedPeerUrls(this.#reviewInput({ notices: await pendingNotices }))
      : [];
    const [notices, brokers, initialMembers] = await Promise.all([
      pendingNotices,
      host.probeBrokers?.(this.#peerUrls(), connected),
      shouldQueryVoters ? this.#bootstrapPeers.queryAll() : undefined,
    ]);
    if (this.#isDisposed) return;
    const input = this.#reviewInput({ notices, ...brokers, ...(initialMembers && { initialMembers }) });
    await this.#reviewAndAct(input);
    if (shouldQueryVoters && !this.#isDisposed) this.#logLeaderless(input);
  }

  async #reviewAndAct(input: ReviewInput): Promise<void> {
    const { host, clock, logger, restart, refused } = this.dependencies;
    const result = review(input);
    const {
      changes = [],
      restarts,
      refusal,
      otherCluster,
      seesOtherBrokers: meetsOtherBrokers,
      urlsToDial: calls = [],
      outgoingReport: tells,
    } = result;
    const now = clock.now();
    this.#otherBrokersSeenSince =
      meetsOtherBrokers === true ? (this.#otherBrokersSeenSince ?? now) : undefined;
    await this.#store(changes);
    if (restarts === true || refusal !== undefined) {
      this[Symbol.dispose]();
      return refusal
        ? refused(describeRefusal(refusal.reason, input.flags, host.dataDirOption).text)
        : restart();
    }
    const before = this.otherCluster;
    this.#lastReview = result;
    for (const url of tells?.urls ?? []) host.sendSideReport?.(url, tells!.report);
    const waits =
      now < (this.#waitsUntil ?? 0) && otherCluster?.split === undefined && seesPredecessor(input);
    if (!waits) this.#waitsUntil = undefined;
    if (!this.isFenced) this.dependencies.release();
    if (calls.length > 0) host.connectToPeers?.(calls);
    if (otherCluster?.twin === "original") host.announceClone?.(otherCluster.url);
    if (otherCluster === undefined || otherCluster.split !== before?.split)
      this.#nextOtherClusterLogAt = -Infinity;
    if (otherCluster === undefined || now < this.#nextOtherClusterLogAt) return;
    this.#nextOtherClusterLogAt = now + LOG_REPEAT_MS;
    logger.error(`TWO CLUSTERS: ${otherClusterText(otherCluster)}`, {
      other: otherCluster.url,
      remedy: remedyText(remedyFor(otherCluster, { name: input.flags.name, dataDir: host.dataDirOption })),
    });
  }

  /** The record is read again, because other parts of the member write it too. */
  async #store(changes: readonly RecordChange[]): Promise<void> {
    const { host } = this.dependencies;
    if (changes.length === 0) return;
    const record = changes.reduce(applyChange, host.record());
    await host.write(record);
    this.#record = record;
  }

  #logLeaderless(input: ReviewInput): void {
    const { logger, status, clock, host, standbySite } = this.dependencies;
    this.#nextLeaderlessLogAt = clock.now() + LOG_REPEAT_MS;
    const { empty, unresponsive: silent, copies } = observeVoters(input);
    // The advice for a quorum loss is wrong here: empty members do bring the first majority.
    if (isFreshRestore(input)) {
      const remedy = remedyText({ kind: "start-after-restore", members: silent });
      if (this.otherCluster === undefined)
        logger.warn("this member was restored, and waits for a majority", { remedy });
      return;
    }
    const location = { name: input.flags.name, dataDir: host.dataDirOption };
    this.quorumLoss = {
      kind: "restore-majority",
      at: location,
      standbySite: standbySite(),
      // A member that waits for the source of a recovery still lists the voters of the replaced cluster.
      silent: input.writes.isUnused ? undefined : silent,
    };
    const unstarted = unstartedVoterProblem(
      status()
        .members.filter(hasVote)
        .map(({ id, name }) => ({
          id: hexId(id),
          isUnstarted: name === "",
          isResponding: !silent.includes(name || hexId(id)),
        })),
    );
    logger.warn(
      unstarted?.text ?? "this member sees no leader: a majority of the voters must run with their data",
      {
        data: copiesText([{ name: input.flags.name, copy: input.ownStatus }, ...copies]),
        ...(empty.length > 0 && { emptyDisks: empty.join(", ") }),
        ...(silent.length > 0 && { noAnswer: silent.join(", ") }),
        remedy: unstarted?.remedy ?? remedyText(this.quorumLoss),
      },
    );
  }

  #reviewInput(observed: ReviewInput["responses"]): ReviewInput {
    const { host, status, clock } = this.dependencies;
    return {
      ...this.options,
      responses: observed,
      flags: host.flags(),
      record: this.#record,
      ownStatus: this.#ownCopyStatus(),
      lineage: this.#lineage,
      writes: this.dependencies.writes(),
      members: status().members,
      isDialedByClone: host.isCalledByClone?.(),
      otherRestores: this.#lastReview.otherRestores,
      otherBrokersSeenMs: clock.now() - (this.#otherBrokersSeenSince ?? clock.now()),
    };
  }

  #peerUrls(): string[] {
    return watchedUrls({ record: this.#record, members: this.dependencies.status().members });
  }

  #ownCopyStatus(): CopyStatus {
    const { clusterId, mark } = this.options.lineage;
    const { revision, lastIndex, appliedIndex, leader } = this.dependencies.status();
    return { clusterId, mark, revision, lastIndex, appliedIndex, hasLeader: leader !== undefined };
  }
}
