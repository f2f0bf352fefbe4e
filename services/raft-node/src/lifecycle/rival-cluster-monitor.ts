import { hexId, pause, type Clock } from "@quorate/base";
import { unstartedVoterProblem } from "@quorate/inspection";
import {
  advertisedPeerUrls,
  applyChange,
  membersWithDataText,
  describeRefusal,
  fencedBy,
  seesPredecessor,
  isFreshRestore,
  isUnusedSinceRecovery,
  mayBeClone,
  observeVoters,
  otherClusterText,
  remedyForOtherCluster,
  remedyText,
  review,
  buildPeerGossip,
  urlsToProbeForOtherClusters,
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

/**
 * The disk and network operations that a running member needs in order to watch for other clusters of the
 * same name.
 */
export interface RunningMemberHost extends Pick<LifecycleHost, "flags" | "write"> {
  /** Reads the member record (`lifecycle.json`), which stores this member's identity and lifecycle state. */
  record(): MemberRecord;
  /** The value of `--data-dir`. */
  readonly dataDirOption: string;
  /**
   * Whether `quorate recover` has left a recovery request in the data directory. The check is asynchronous,
   * because a hanging disk must not block the thread.
   */
  hasRecoveryIntent(): Promise<boolean>;
  /** Returns the brokers of other clusters that have recently tried to connect to this member's broker. */
  callers?(): QueryResponses["callers"];
  /**
   * Probes the brokers at the peer URLs of other members, and returns their server info.
   *
   * @param connected The peer URLs to skip, because their members have just answered over an existing
   *   connection.
   */
  probeBrokers?(
    peerUrls: readonly string[],
    connected?: readonly string[],
  ): Promise<Pick<ReviewInput["responses"], "serverInfos" | "callers" | "sideReports">>;
  /** Lets this member's broker connect to these peer URLs too. */
  connectToPeers?(peerUrls: readonly string[]): void;
  /**
   * Tells the member at this peer URL that a clone (a cluster started from a copy of the same data) is
   * running.
   */
  announceClone?(peerUrl: string): void;
  /** Tells the member at this peer URL where this member runs now, so that it probes that address too. */
  announceAddress?(peerUrl: string): void;
  /** Whether a clone (a cluster started from a copy of the same data) has announced itself recently. */
  hasCloneAnnouncedItself?(): boolean;
  /**
   * Sends a report on this cluster's state to a member of a rival cluster (another cluster of the same name),
   * at this peer URL.
   */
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
  /**
   * Returns the member's status. Before the raft-node runs, the status is what the member has read from its
   * disk.
   */
  readonly status: () => Pick<NodeStatus, "revision" | "lastIndex" | "appliedIndex" | "leader" | "members">;
  /** Returns what this member knows about the client writes in its cluster. */
  readonly writes: () => ReviewInput["writes"];
  /** Returns the site of a responsive standby member, if there is one. */
  readonly standbySite: () => string | undefined;
  /** Called at each periodic check, to answer a pending status request of `quorate recover`. */
  readonly respondToSurvey?: () => Promise<void>;
  /** Lets Raft run, if the member has started fenced. */
  readonly release: () => void;
  /** Whether the unreachable members may have formed a new cluster by a site failover. Default: no. */
  readonly mayBeReplaced?: () => boolean;
  /**
   * Whether the cluster was restored from a backup, and some of its listed members have not taken part yet.
   * Default: no.
   */
  readonly isMissingRestoredMembers?: () => boolean;
  /** Called when the process must restart and repeat its startup decisions. */
  readonly restart: () => void;
  /**
   * Called when the member may not keep running, so that the process must exit. `text` explains the reason to
   * the operator.
   */
  readonly refused: (text: string) => void;
}

const CHECK_INTERVAL_MS = 1000;
/**
 * While a member has a leader, only every tenth periodic check probes for other clusters. The first
 * `STARTUP_CHECKS` checks all probe, because the brokers are still finding each other then.
 */
const CHECKS_PER_ROUTINE_PROBE = 10;
/** How many of the first periodic checks all probe for other clusters. */
const STARTUP_CHECKS = 3;
/**
 * Replaces `STARTUP_CHECKS` while members are missing after a restore: 600 checks are ten minutes. The
 * missing members may have been restored from a different backup, and would then form a rival cluster.
 */
const STARTUP_CHECKS_AFTER_RESTORE = 600;
/**
 * How long a member must be without a leader before it reports quorum loss. Much longer than an election
 * takes.
 */
const QUORUM_LOSS_AFTER_MS = 10_000;
/**
 * After a recovery, how long the new cluster waits for a report from the old cluster that it replaces. If the
 * old cluster still has a leader, it probes for other clusters and sends its report within this time.
 */
const OLD_CLUSTER_REPORT_WAIT_MS = (CHECKS_PER_ROUTINE_PROBE + 3) * CHECK_INTERVAL_MS;
const SAME_WARNING_INTERVAL_MS = 60_000;

/**
 * Watches for other clusters of the same name while a member runs: a cluster that a recovery created, a clone
 * started from copied data, or a split brain. The monitor collects facts and passes them to the pure function
 * `review`. It then carries out that function's decision. It also answers the initial members that ask about
 * this member's data.
 */
export class RivalClusterMonitor implements Disposable {
  /**
   * The advice for the operator on how to restore a majority. Set while this member has been without a leader
   * for longer than an election takes.
   */
  quorumLoss: Extract<Remedy, { kind: "restore-majority" }> | undefined;
  readonly #bootstrapPeers: BootstrapPeers;
  /** The result of the last call of `review`, which judges the other clusters that this member has seen. */
  #lastReview: Review = {};
  /**
   * The deadline for the old cluster's report. Set while a newly recovered cluster without client writes
   * waits for that report before it serves.
   */
  #oldClusterReportDeadline: number | undefined;
  #memberRecord: MemberRecord;
  #isDisposed = false;
  /** Since when this member has been seeing brokers of another cluster. `undefined` if it sees none. */
  #otherBrokersSeenSince: number | undefined;
  /** When to log the next warning that this member has no leader. */
  #nextLeaderlessLogAt: number;
  #nextOtherClusterLogAt = -Infinity;

  constructor(
    private readonly options: RivalClusterMonitorOptions,
    private readonly dependencies: RivalClusterMonitorDependencies,
  ) {
    const { host, status, clock } = dependencies;
    this.#memberRecord = host.record();
    this.#nextLeaderlessLogAt = clock.now() + QUORUM_LOSS_AFTER_MS;
    this.#bootstrapPeers = new BootstrapPeers(
      {
        self: options.memberId,
        others: () =>
          status()
            .members.filter((member) => hasVote(member) && member.id !== options.memberId)
            .map(({ id, name }) => ({ id, name: name || hexId(id) })),
        currentResponse: () => ({
          kind: "begun",
          agreement: this.#memberRecord.agreement,
          copy: this.#ownCopyStatus(),
        }),
      },
      dependencies,
    );
  }

  get otherCluster(): OtherCluster | undefined {
    return this.#lastReview.otherCluster;
  }

  /**
   * What this member tells its peers about other clusters of the same name, together with its own cluster's
   * identity.
   */
  get surroundings(): PeerGossip & { readonly lineage: Lineage } {
    return { ...buildPeerGossip(this.#writesAndRecord, this.#lastReview), lineage: this.#lineage };
  }

  /** Whether this member must neither vote nor serve, because of another cluster of the same name. */
  get isFenced(): boolean {
    return (
      this.#oldClusterReportDeadline !== undefined ||
      fencedBy(this.#memberRecord, this.#lineage.clusterId) !== undefined
    );
  }

  get #writesAndRecord(): Pick<ReviewInput, "writes" | "record"> {
    return { writes: this.dependencies.writes(), record: this.#memberRecord };
  }

  /**
   * The cluster's current lineage. Its field `outlived` lists the recoveries that became void because this
   * cluster kept accepting writes. That field changes while the member runs, so it is taken from the member
   * record.
   */
  get #lineage(): Lineage {
    const { lineage } = this.options;
    const stored = this.#memberRecord.lineage;
    return stored?.clusterId === lineage.clusterId ? { ...lineage, outlived: stored.outlived } : lineage;
  }

  get mayBeClone(): boolean {
    return mayBeClone(this.#memberRecord.addresses);
  }

  /**
   * Checks that the other voters have not bootstrapped another cluster, and that no recovery has replaced
   * this cluster while this member was down, as after a power cut. The check runs before the member sends its
   * first Raft message.
   *
   * @throws {StartRefusedError} The member must not start.
   * @throws {Error} The cluster was replaced, and the process is restarting.
   */
  async checkVoters(): Promise<void> {
    const { host, restart } = this.dependencies;
    const [initialMembers, notices] = await Promise.all([
      this.#bootstrapPeers.queryAll(),
      host.flags().hasOwnBroker ? [] : collectNotices(this.dependencies),
    ]);
    // Probing the brokers is slow if a peer's machine is off. So the brokers are probed only if another
    // cluster has tried to connect.
    const brokerProbes = host.callers?.().length ? await host.probeBrokers?.(this.#peerUrls()) : undefined;
    const {
      refusal,
      restarts: mustRestart,
      changes = [],
    } = review(this.#reviewInput({ initialMembers, notices, ...brokerProbes }));
    if (refusal !== undefined) throw new StartRefusedError(refusal.reason, host.flags(), host.dataDirOption);
    if (mustRestart !== true) return;
    await this.#storeRecordChanges(changes);
    restart();
    throw new Error("a failover or quorate recover has replaced this member's cluster");
  }

  /**
   * Briefly keeps a newly recovered cluster from serving while the old cluster still runs. The old cluster
   * may have kept accepting writes. In that case the recovery can cancel itself, but only as long as the new
   * cluster has no client writes. Without this fence, one write from a client that knows both clusters'
   * addresses would cause a split brain.
   */
  async fenceWhileOldClusterRuns(): Promise<void> {
    const { host, clock } = this.dependencies;
    if (!isUnusedSinceRecovery(this.#writesAndRecord)) return;
    const brokerProbes = await host.probeBrokers?.(this.#peerUrls());
    const notices = host.flags().hasOwnBroker ? [] : await collectNotices(this.dependencies);
    if (seesPredecessor(this.#reviewInput({ notices, ...brokerProbes })))
      this.#oldClusterReportDeadline = clock.now() + OLD_CLUSTER_REPORT_WAIT_MS;
  }

  /** Runs the periodic checks until the monitor is disposed. */
  async run(): Promise<void> {
    for (let checkNumber = 1; ; checkNumber += 1) {
      await pause(CHECK_INTERVAL_MS, this.dependencies.clock);
      if (this.#isDisposed) return;
      // Ignore a failed check. Files and sockets may fail for a moment, as when file descriptors run out.
      await this.#check(checkNumber).catch(() => undefined);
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
      this.#nextLeaderlessLogAt = clock.now() + QUORUM_LOSS_AFTER_MS;
      this.quorumLoss = undefined;
    }
    const seesOtherCluster =
      this.otherCluster !== undefined ||
      this.#otherBrokersSeenSince !== undefined ||
      this.#lastReview.urlsToAnnounceTo !== undefined ||
      (host.callers?.().length ?? 0) > 0;
    const hasLeaderAndNoRivalSigns =
      hasLeader && !seesOtherCluster && host.hasCloneAnnouncedItself?.() !== true;
    const isMissingRestoredMembers = this.dependencies.isMissingRestoredMembers?.() === true;
    const isRoutineCheck =
      hasLeaderAndNoRivalSigns &&
      checkNumber > (isMissingRestoredMembers ? STARTUP_CHECKS_AFTER_RESTORE : STARTUP_CHECKS);
    // Unreachable members that may have failed over are probed at every check, so that a split brain is
    // short.
    const isProbeDue =
      checkNumber % CHECKS_PER_ROUTINE_PROBE === 0 || this.dependencies.mayBeReplaced?.() === true;
    if (isRoutineCheck && !isProbeDue) return;
    const shouldQueryVoters = clock.now() >= this.#nextLeaderlessLogAt;
    const pendingNotices = collectNotices(this.dependencies);
    // Reading a broker's server info costs both members a TLS handshake. So a routine probe first finds out
    // which members answer over the open connections, and skips their brokers.
    const connectedPeerUrls = isRoutineCheck
      ? advertisedPeerUrls(this.#reviewInput({ notices: await pendingNotices }))
      : [];
    const [notices, brokerProbes, initialMembers] = await Promise.all([
      pendingNotices,
      host.probeBrokers?.(this.#peerUrls(), connectedPeerUrls),
      shouldQueryVoters ? this.#bootstrapPeers.queryAll() : undefined,
    ]);
    if (this.#isDisposed) return;
    const reviewInput = this.#reviewInput({
      notices,
      ...brokerProbes,
      ...(initialMembers && { initialMembers }),
    });
    await this.#reviewAndAct(reviewInput);
    if (shouldQueryVoters && !this.#isDisposed) this.#logLeaderless(reviewInput);
  }

  async #reviewAndAct(reviewInput: ReviewInput): Promise<void> {
    const { host, clock, logger, restart, refused } = this.dependencies;
    const reviewResult = review(reviewInput);
    const {
      changes = [],
      restarts: mustRestart,
      refusal,
      otherCluster,
      seesOtherBrokers,
      urlsToDial = [],
      urlsToAnnounceTo = [],
      outgoingReport,
    } = reviewResult;
    const now = clock.now();
    this.#otherBrokersSeenSince =
      seesOtherBrokers === true ? (this.#otherBrokersSeenSince ?? now) : undefined;
    await this.#storeRecordChanges(changes);
    if (mustRestart === true || refusal !== undefined) {
      this[Symbol.dispose]();
      return refusal
        ? refused(describeRefusal(refusal.reason, reviewInput.flags, host.dataDirOption).text)
        : restart();
    }
    const previousOtherCluster = this.otherCluster;
    this.#lastReview = reviewResult;
    for (const url of outgoingReport?.urls ?? []) host.sendSideReport?.(url, outgoingReport!.report);
    for (const url of urlsToAnnounceTo) host.announceAddress?.(url);
    const awaitsOldClusterReport =
      now < (this.#oldClusterReportDeadline ?? 0) &&
      otherCluster?.split === undefined &&
      seesPredecessor(reviewInput);
    if (!awaitsOldClusterReport) this.#oldClusterReportDeadline = undefined;
    if (!this.isFenced) this.dependencies.release();
    if (urlsToDial.length > 0) host.connectToPeers?.(urlsToDial);
    if (otherCluster?.twin === "original") host.announceClone?.(otherCluster.url);
    if (otherCluster === undefined || otherCluster.split !== previousOtherCluster?.split)
      this.#nextOtherClusterLogAt = -Infinity;
    if (otherCluster === undefined || now < this.#nextOtherClusterLogAt) return;
    this.#nextOtherClusterLogAt = now + SAME_WARNING_INTERVAL_MS;
    logger.error(`TWO CLUSTERS: ${otherClusterText(otherCluster)}`, {
      other: otherCluster.url,
      remedy: remedyText(
        remedyForOtherCluster(otherCluster, { name: reviewInput.flags.name, dataDir: host.dataDirOption }),
      ),
    });
  }

  /**
   * Applies the changes to the member record on disk. The record is read again first, because other parts of
   * the member write it too.
   */
  async #storeRecordChanges(changes: readonly RecordChange[]): Promise<void> {
    const { host } = this.dependencies;
    if (changes.length === 0) return;
    const record = changes.reduce(applyChange, host.record());
    await host.write(record);
    this.#memberRecord = record;
  }

  #logLeaderless(reviewInput: ReviewInput): void {
    const { logger, status, clock, host, standbySite } = this.dependencies;
    this.#nextLeaderlessLogAt = clock.now() + SAME_WARNING_INTERVAL_MS;
    const { empty: emptyVoters, unresponsive: unresponsiveVoters, copies } = observeVoters(reviewInput);
    // Don't give the usual advice for a quorum loss right after a restore. In that situation the first
    // majority comes about when the other members start with empty disks.
    if (isFreshRestore(reviewInput)) {
      const remedy = remedyText({ kind: "start-after-restore", members: unresponsiveVoters });
      if (this.otherCluster === undefined)
        logger.warn("this member was restored, and waits for a majority", { remedy });
      return;
    }
    const location = { name: reviewInput.flags.name, dataDir: host.dataDirOption };
    this.quorumLoss = {
      kind: "restore-majority",
      at: location,
      standbySite: standbySite(),
      // A member that still waits for the data of a recovered cluster has only the old cluster's member list.
      // Its unresponsive voters are out of date, so leave them out of the advice.
      silent: reviewInput.writes.isUnused ? undefined : unresponsiveVoters,
    };
    const neverStartedVoterProblem = unstartedVoterProblem(
      status()
        .members.filter(hasVote)
        .map(({ id, name }) => ({
          id: hexId(id),
          isUnstarted: name === "",
          isResponding: !unresponsiveVoters.includes(name || hexId(id)),
        })),
    );
    logger.warn(
      neverStartedVoterProblem?.text ??
        "this member sees no leader: a majority of the voters must run with their data",
      {
        data: membersWithDataText([{ name: reviewInput.flags.name, copy: reviewInput.ownStatus }, ...copies]),
        ...(emptyVoters.length > 0 && { emptyDisks: emptyVoters.join(", ") }),
        ...(unresponsiveVoters.length > 0 && { noAnswer: unresponsiveVoters.join(", ") }),
        remedy: neverStartedVoterProblem?.remedy ?? remedyText(this.quorumLoss),
      },
    );
  }

  #reviewInput(responses: ReviewInput["responses"]): ReviewInput {
    const { host, status, clock } = this.dependencies;
    return {
      ...this.options,
      responses,
      flags: host.flags(),
      record: this.#memberRecord,
      ownStatus: this.#ownCopyStatus(),
      lineage: this.#lineage,
      writes: this.dependencies.writes(),
      members: status().members,
      isDialedByClone: host.hasCloneAnnouncedItself?.(),
      otherRestores: this.#lastReview.otherRestores,
      otherBrokersSeenMs: clock.now() - (this.#otherBrokersSeenSince ?? clock.now()),
    };
  }

  #peerUrls(): string[] {
    return urlsToProbeForOtherClusters({
      record: this.#memberRecord,
      members: this.dependencies.status().members,
    });
  }

  #ownCopyStatus(): CopyStatus {
    const { clusterId, mark } = this.options.lineage;
    const { revision, lastIndex, appliedIndex, leader } = this.dependencies.status();
    return { clusterId, mark, revision, lastIndex, appliedIndex, hasLeader: leader !== undefined };
  }
}
