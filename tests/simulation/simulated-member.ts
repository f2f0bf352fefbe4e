import type { Prng, VirtualTime } from "@quorate/base";
import { readEvents, type Event, type Revision } from "@quorate/mvcc";
import { parseClusterName } from "@quorate/protocol";
import { hasVote } from "@quorate/quorum";
import type { EntryId, MemberId, Term } from "@quorate/raft";
import {
  isUnfinished,
  UnsupportedVersionError,
  type AppliedPosition,
  type StateColumn,
} from "@quorate/state-machine";
import { StorageWriteError } from "@quorate/storage";
import type { MemorySnapshotStorage } from "../../libs/storage/testing/memory-snapshot-storage";
import type { MemoryNetwork } from "../../libs/transport/testing/memory-network";
import type { Transport } from "@quorate/transport";
import { Subjects } from "@quorate/wire";
import { HistoryViolation } from "../consistency/checkers/violation";
import type { RaftNode } from "../../services/raft-node/src/raft-node";
import {
  rewriteAnchor,
  planNewCluster,
  type NewClusterPlan,
} from "../../services/raft-node/src/startup/force-new-cluster/plan-new-cluster";
import { AppliedState } from "../../services/raft-node/src/disk/applied-state";
import { lookUpAnchor } from "../../services/raft-node/src/log/log-end";
import { decideStart } from "../../services/raft-node/src/startup/start-up";
import { BuildChoice } from "./build-choice";
import { FailingState } from "./failing-state";
import { isAtLeast } from "./log-order";
import { ReachedStates } from "./rare-states";
import { peersOnly } from "./peers-only";
import { ProcessClock } from "./process-clock";
import { ProcessEnd } from "./process-end";
import type { QuorumChecker } from "./quorum-checker";
import type { Disk } from "./schedule";
import { SimulatedDisks } from "./simulated-disks";
import type { SimulatedMemberOptions } from "./simulated-member-options";
import { SimulatedProcess } from "./simulated-process";
import type { SimulatedStart } from "./simulated-start";
import { CrashPoint } from "./crash-point";
import type { Campaign, CheckedMember } from "./checked-member";
import { DurabilityChecker } from "./durability-checker";
import type { ApplierReport } from "../../services/raft-node/src/messages/applier-messages";

export interface SimulatedMemberDependencies {
  readonly time: VirtualTime;
  readonly prng: Prng;
  readonly network: MemoryNetwork;
  readonly subjects: Subjects;
  /** Called after entries were applied. `events` are those after revision `from`. */
  readonly applied: (
    member: SimulatedMember,
    position: AppliedPosition,
    events: (from: Revision) => Iterable<Event>,
  ) => void;
  /** Called when NOSPACE becomes active, with the last applied index. */
  readonly spaceAlarm: (index: number) => void;
  /**
   * Called when the member votes for another one.
   *
   * @returns True if that vote must be unsure.
   */
  readonly voted?: (member: SimulatedMember, candidate: MemberId, term: Term) => boolean;
  /** Called when the member commits everything up to `entry`. */
  readonly committed?: (member: SimulatedMember, entry: EntryId) => void;
  /** Checks the messages that it sends and receives. */
  readonly quorums?: QuorumChecker | undefined;
  /** Called when the other members have found that its state is wrong. */
  readonly corrupt: (member: SimulatedMember, why: string) => void;
  /** Records the rare states that it reaches. */
  readonly rareStates?: ReachedStates;
}

/** The time until an operator replaces a version that is too old. */
const UPGRADE_DELAY_MS = 300;

/** Event counts of a member since its first start. */
export class MemberCounts {
  /** Installed snapshots, and starts with a state that ended before the start of the log. */
  snapshots = 0;
  damages = 0;
  /** How often the end of its log was lost, and how often a start detected that. */
  losses = 0;
  repairs = 0;
  /** How often it ended because of a failed disk (exit code 70). */
  diskDeaths = 0;
  /** How often it ended between two of its effects, at a crash point. */
  boundaryDeaths = 0;
}

/** One raft-node with its host: the real actors with simulated time, network and storage. */
export class SimulatedMember implements CheckedMember {
  readonly counts = new MemberCounts();
  /** The host's clock. */
  readonly clock: ProcessClock;
  readonly disks: SimulatedDisks;
  readonly crashPoint = new CrashPoint();
  /** Each is called when the member writes a change of the voters to its log. */
  readonly changeListeners = new Set<() => void>();
  /** While this is true, the member can't apply puts. */
  failsEntries = false;
  /** When its anchor was last written. */
  anchoredAt = 0;
  readonly #build: BuildChoice;
  #durability: DurabilityChecker;
  readonly #hung = new Set<Disk>();
  /** Its current cluster. Changes with `forceNewCluster`. */
  #clusterId: bigint;
  #subjects: Subjects;
  #running: SimulatedProcess | undefined;
  #hasIntactState = true;
  #retired = false;
  /** While it is down: its log has lost its end, and the member had not repaired that. */
  #hasUnrepairedLog = false;
  #stallsEnded = false;
  /** True if NOSPACE is active in its state. */
  #isAlarmed = false;

  constructor(
    private readonly options: SimulatedMemberOptions,
    private readonly dependencies: SimulatedMemberDependencies,
  ) {
    const { time, prng, subjects } = dependencies;
    this.clock = new ProcessClock(time);
    this.disks = new SimulatedDisks(options, {
      prng,
      cross: (boundary) => {
        this.crashPoint.cross(boundary);
        if (boundary === "anchor-write") this.anchoredAt = time.now();
      },
    });
    this.#durability = this.#newDurabilityChecker();
    this.#build = new BuildChoice(options, { prng });
    this.#clusterId = options.clusterId;
    this.#subjects = subjects;
  }

  get name(): string {
    return this.options.name;
  }

  get id(): MemberId {
    return this.options.memberId;
  }

  get running(): boolean {
    return this.#running !== undefined;
  }

  /** True if its process is frozen. */
  get isPaused(): boolean {
    return this.#running?.isPaused === true;
  }

  get node(): RaftNode | undefined {
    return this.#running?.node;
  }

  /** The state of the running process. */
  get state(): AppliedState | undefined {
    return this.#running?.state;
  }

  /** True if it has been started at least once. */
  get started(): boolean {
    return this.disks.created;
  }

  /** True if it has ended for good, because it was removed. */
  get retired(): boolean {
    return this.#retired;
  }

  /** True if it has applied an entry since it last lost its state. */
  get hasIntactState(): boolean {
    return this.#hasIntactState;
  }

  /** True if its log has lost entries that it once held. */
  get isRepairing(): boolean {
    return this.#hasUnrepairedLog || this.node?.status().repairing === true;
  }

  /** True if it waits at an entry that it can't apply. */
  get isHeld(): boolean {
    return (this.node?.status().heldIndex ?? 0) > 0;
  }

  /** True if it is held at an entry that it can't apply, or may be after its next start. */
  get mayBeHeld(): boolean {
    return (this.disks.holdMarks.read()?.index ?? 0) > (this.node?.status().appliedIndex ?? 0);
  }

  /** True if it runs, and has not yet applied a removal in its log. */
  get awaitsRemoval(): boolean {
    return this.#durability.removesAfter(this.node?.status().appliedIndex ?? Infinity);
  }

  /** True while it fetches a snapshot. */
  get isFetching(): boolean {
    return this.#running?.isFetching === true;
  }

  /** True if its log holds `entry` durably, or has lost it and will repair that. */
  hasEntry(entry: EntryId): boolean {
    return this.disks.log.hasEntry(entry) || (this.isRepairing && isAtLeast(this.#durability.end, entry));
  }

  /**
   * True if its disk allows that it has voted for `candidate`. Also true if the disk has lost data or has a
   * later term.
   */
  mayHaveVoted(candidate: MemberId, term: number): boolean {
    const { hardState } = this.disks.log;
    if (hardState === undefined || this.isRepairing) return this.isRepairing;
    return hardState.term > term || (hardState.term === term && hardState.vote === candidate);
  }

  lastChangeUpTo(index: number): number {
    return this.#durability.lastChangeUpTo(index);
  }

  get campaign(): Campaign | undefined {
    return this.#durability.campaign;
  }

  /** The last entry of its log, including lost entries that it must repair. */
  get logEnd(): EntryId {
    return this.isRepairing ? this.#durability.end : this.disks.log.end;
  }

  /** True if NOSPACE was active for everything that it applied last. */
  get isFull(): boolean {
    return this.#running?.isFull === true;
  }

  /** The number of voters as far as it knows. Infinity if it is down or doesn't belong to a cluster yet. */
  get voters(): number {
    const voters = this.node?.status().members.filter(hasVote) ?? [];
    return voters.length === 0 ? Infinity : voters.length;
  }

  /** How often the previous version found that it is too old, and ended. */
  get refusals(): number {
    return this.#build.refusals;
  }

  /** The cluster version that its build applies once the upgrade is over. */
  get finalVersion(): number {
    return this.#build.finalVersion;
  }

  start(): void {
    if (this.#retired) return; // its operator has deleted it
    try {
      this.#boot();
    } catch (error) {
      if (!this.#crashIfFatal(error)) throw error;
    }
  }

  /** Kills the process. With `powerLoss`, some unsynced data are lost; with `losesState`, the whole state. */
  crash(powerLoss: boolean, losesState = false): void {
    this.#hasUnrepairedLog = this.isRepairing;
    this.dependencies.network.crash(this.name);
    this.#running?.kill();
    this.#running = undefined;
    this.crashPoint.disarm();
    this.disks.crash(powerLoss);
    if (!losesState) return;
    this.disks.loseState();
    this.#hasIntactState = false;
  }

  /** Loses up to `syncs` of the newest synced log writes. Only while it is down. */
  loseLog(syncs: number): void {
    this.counts.losses += 1;
    this.#hasUnrepairedLog = true;
    this.disks.loseSyncedLogWrites(syncs);
  }

  /** Restarts the member with a randomly chosen build, as in a rolling upgrade. */
  rollingRestart(): void {
    if (!this.running) return;
    this.crash(false);
    this.start();
  }

  /** Restarts it with this version, if it runs the previous one. */
  upgrade(): void {
    this.#build.upgrade();
    if (!this.#build.isUpgraded) this.rollingRestart();
  }

  /** Freezes the process: it gets no messages and runs no timers, while time goes on for all others. */
  pause(): void {
    this.#running?.pause();
  }

  /** Continues a frozen process. */
  resume(): void {
    this.#running?.resume();
  }

  /** Writes to `disk` don't complete until `unhang`. */
  hang(disk: Disk): void {
    this.#hung.add(disk);
    this.#running?.thread(disk).hold();
  }

  unhang(disk: Disk): void {
    this.#hung.delete(disk);
    this.#running?.thread(disk).release();
  }

  /** From now on its disks don't stall any more. */
  endStalls(): void {
    this.#stallsEnded = true;
  }

  /** Changes a row of its state without an entry, to simulate corruption. */
  corruptRow(column: StateColumn, key: Uint8Array, value: Uint8Array | undefined): void {
    const batch = this.state!.store.batch();
    if (value === undefined) batch.del(column, key);
    else batch.put(column, key, value);
    batch.write({ sync: true });
  }

  /** Applies `--force-new-cluster` while it is down. Does nothing if the plan refuses it. */
  forceNewCluster(clusterId: bigint, clusterName: string): NewClusterPlan {
    const { memberId, name } = this.options;
    const log = this.disks.openLog(this.#clusterId);
    const { position } = new AppliedState({
      storage: this.disks.openState(log.start.compacted.index),
    }).stateMachine;
    const member = { id: memberId, name, peerUrls: [], clientUrls: [] };
    const plan = planNewCluster({ start: log.start, position }, { clusterId, clusterName, member });
    if (plan.kind === "due") {
      log.changeCluster(plan.identity, plan.write);
      const anchor = this.disks.openAnchor();
      rewriteAnchor(anchor, log, plan.identity, plan.write.hardState ?? log.start.hardState);
      anchor[Symbol.dispose]();
      this.#clusterId = clusterId;
      this.#subjects = new Subjects(parseClusterName(clusterName));
    }
    this.disks.settle(); // the process that made the changes ends
    this.#durability = this.#newDurabilityChecker();
    return plan;
  }

  /** Records that a recovery has moved the member's log to this cluster, while it was down. */
  continueIn(clusterId: bigint): void {
    this.#clusterId = clusterId;
    this.#durability = this.#newDurabilityChecker();
  }

  #newDurabilityChecker(): DurabilityChecker {
    const { voted, committed } = this.dependencies;
    const anchored = this.options.strictAnchor ? () => this.disks.anchored : undefined;
    return new DurabilityChecker(
      this,
      this.disks.log,
      anchored,
      {
        voted: (...vote) => voted?.(this, ...vote) ?? false,
        committed: (entry) => committed?.(this, entry),
        changeWritten: () => this.changeListeners.forEach((listener) => listener()),
      },
      this.options.witness !== undefined,
    );
  }

  #boot(): void {
    this.disks.refuseIfFull();
    const start = this.#open();
    this.#checkStoredData(start);
    this.#isAlarmed = start.state.stateMachine.condition.alarms.length > 0;
    const { quorums } = this.dependencies;
    const process = new SimulatedProcess(
      {
        ...this.options,
        clusterId: this.#clusterId,
        clusterVersionMax: this.#build.clusterVersionMax,
      },
      start,
      {
        prng: this.dependencies.prng,
        clock: this.clock,
        subjects: this.#subjects,
        connect: () => this.#connect(),
        rareStates: this.dependencies.rareStates ?? new ReachedStates(),
        crashPoint: this.crashPoint,
        durability: this.#durability,
        onReceive: quorums && ((message) => quorums.onReceive(this, message)),
        onPublish: quorums && ((...args) => quorums.onPublish(this, ...args)),
        isEnd: (error) => this.#crashIfFatal(error),
        haveStallsEnded: () => this.#stallsEnded,
        reported: (report) => this.#reported(start.state, report),
        removed: () => this.#retire(),
        outdated: () => this.#onOutdated(),
        corrupt: (why) => this.dependencies.corrupt(this, why),
      },
    );
    process.start();
    this.#hasUnrepairedLog = false;
    for (const disk of this.#hung) process.thread(disk).hold();
    this.#running = process;
  }

  #open(): SimulatedStart {
    const log = this.disks.openLog(this.#clusterId);
    const anchor = this.disks.openAnchor();
    const state = this.#openState(this.disks.openState(log.start.compacted.index));
    const { position, membership } = state.stateMachine;
    const stored = { start: log.start, anchor: lookUpAnchor(anchor, log), position, membership };
    const { holdMarks, mayHaveAppliedUpTo } = this.disks;
    return { log, anchor, state, holdMarks, mayHaveAppliedUpTo, decision: decideStart(this.name, stored) };
  }

  /**
   * Checks that the member finds everything that it left on its disks, except for data that were lost on
   * purpose.
   *
   * @throws {HistoryViolation}
   */
  #checkStoredData({ log, state, decision }: SimulatedStart): void {
    this.#durability.onStart(decision);
    if (state.stateMachine.position.index < log.start.compacted.index) {
      this.counts.damages += 1;
      if (this.#hasIntactState)
        throw new HistoryViolation(`the state of ${this.name} ends before the start of its log`);
    }
    if (decision.repairTarget === undefined) return;
    this.counts.repairs += 1;
    if (!this.#hasUnrepairedLog)
      throw new HistoryViolation(`${this.name} lacks entries that its log never lost`);
  }

  #openState(storage: MemorySnapshotStorage<StateColumn>): AppliedState {
    this.#build.chooseBuild();
    try {
      const { clusterVersionMax } = this.#build;
      if (isUnfinished(storage.store))
        this.dependencies.rareStates?.record("a member started with the steps of an unfinished entry");
      return new FailingState(
        { storage },
        { ...this.options.state, clusterVersionMax },
        () => this.failsEntries,
      );
    } catch (error) {
      if (!(error instanceof UnsupportedVersionError)) throw error;
      this.#build.onRefused();
      return this.#openState(storage);
    }
  }

  #connect(): Transport {
    const transport = this.dependencies.network.connect(this.name, this.options.directLink?.());
    return this.options.raftOnly === true ? peersOnly(transport) : transport;
  }

  #reported({ store }: AppliedState, report: ApplierReport): void {
    if (report.kind === "snapshot-installed") this.counts.snapshots += 1;
    if (report.kind !== "applied" && report.kind !== "snapshot-installed") return;
    const { position, condition } = report;
    this.dependencies.applied(this, position, (from) => readEvents(store, from));
    this.#hasIntactState = true;
    const wasAlarmed = this.#isAlarmed;
    this.#isAlarmed = condition.alarms.length > 0;
    if (this.#isAlarmed && !wasAlarmed) this.dependencies.spaceAlarm(position.index);
  }

  /** Handles a process that has ended because its version is too old. */
  #onOutdated(): void {
    if (!this.running) return;
    this.#build.onRefused();
    this.crash(false);
    this.dependencies.time.setTimer(UPGRADE_DELAY_MS, () => {
      if (!this.running) this.start();
    });
  }

  #retire(): void {
    this.#retired = true;
    if (this.running) this.crash(false);
  }

  /** Ends the process for good if `error` requires it. */
  #crashIfFatal(error: unknown): boolean {
    if (error instanceof StorageWriteError) {
      this.counts.diskDeaths += 1;
      this.crash(true);
    } else if (error instanceof ProcessEnd) {
      this.counts.boundaryDeaths += 1;
      this.crash(error.powerLoss);
    } else return false;
    return true;
  }
}
