import type { Actor, ActorRef, Prng } from "@quorate/base";
import { RAFT_DEFAULTS } from "@quorate/raft";
import { NO_TRACER } from "@quorate/telemetry";
import type { InboundMessage, Transport } from "@quorate/transport";
import type { Subjects } from "@quorate/wire";
import { sampleMachine } from "../../libs/inspection/testing/sample-machine";
import { BackgroundPace } from "../../services/raft-node/src/disk/background-pace";
import { ApplierActor } from "../../services/raft-node/src/apply/applier-actor";
import { LogWriterActor } from "../../services/raft-node/src/log/log-writer-actor";
import type {
  LogWriterBegun,
  LogWriterMessage,
  LogWriterReport,
} from "../../services/raft-node/src/messages/log-writer-messages";
import { AnchorWriter } from "../../services/raft-node/src/log/anchor-writer";
import { NO_CRASHES } from "../../services/raft-node/testing/applier-fakes";
import { waitHistograms } from "../../services/raft-node/src/meters/request-waits";
import { RaftNode } from "../../services/raft-node/src/raft-node";
import type { AppliedState } from "../../services/raft-node/src/disk/applied-state";
import { SnapshotHandler } from "../../services/raft-node/src/snapshots/snapshot-handler";
import { FailStop } from "./fail-stop";
import { LeaseChecker } from "./lease-checker";
import type { ReachedStates } from "./rare-states";
import { MemberObserver } from "./member-observer";
import { PausableProcess } from "./pausable-process";
import type { ProcessClock } from "./process-clock";
import { ProposalChecker } from "./proposal-checker";
import type { SimulatedMemberOptions } from "./simulated-member-options";
import { SimulatedThread, type ThreadSpeed } from "./simulated-thread";
import { LARGE_LIMITS } from "./small-limits";
import type { CrashPoint } from "./crash-point";
import type { SimulatedStart } from "./simulated-start";
import { CommitIndexChecker } from "./commit-index-checker";
import type { DurabilityChecker } from "./durability-checker";
import type { ApplierMessage, ApplierReport } from "../../services/raft-node/src/messages/applier-messages";

const NO_WITNESS = { open: () => Promise.reject(new Error("there is no store")), randomName: () => "" };
const TICK_MS = 100;

export interface SimulatedProcessOptions extends SimulatedMemberOptions {
  /** The highest cluster version of the running version. */
  readonly clusterVersionMax: number;
}

/** So small that most ranges are read in parts. */
const SMALL_SLICE = { sliceBytesMax: 200, largeSliceBytesMax: 400, sliceRowsMax: 3 };

export interface SimulatedProcessDependencies {
  readonly prng: Prng;
  /** The host's clock. */
  readonly clock: ProcessClock;
  readonly subjects: Subjects;
  readonly connect: () => Transport;
  readonly rareStates: ReachedStates;
  readonly crashPoint: CrashPoint;
  readonly durability: DurabilityChecker;
  /** Called with each received and each published message. */
  readonly onReceive?: ((message: InboundMessage) => void) | undefined;
  readonly onPublish?: ((subject: string, payload: Uint8Array) => void) | undefined;
  /** True if `error` ends the process. */
  readonly isEnd: (error: unknown) => boolean;
  /** True if disks don't stall any more. */
  readonly haveStallsEnded: () => boolean;
  /** Called with each report of the apply thread before Raft gets it. */
  readonly reported: (report: ApplierReport) => void;
  readonly removed: () => void;
  readonly outdated: () => void;
  readonly corrupt: (why: string) => void;
}

/** The actors of one process of a raft-node, with simulated threads. */
export class SimulatedProcess {
  readonly node: RaftNode;
  readonly state: AppliedState;
  readonly #observer: MemberObserver;
  readonly #leases: LeaseChecker;
  readonly #commitIndex: CommitIndexChecker;
  readonly #process: PausableProcess;
  readonly #proposals: ProposalChecker;
  readonly #threads: {
    readonly log: SimulatedThread<LogWriterMessage>;
    readonly state: SimulatedThread<ApplierMessage>;
  };

  constructor(
    private readonly options: SimulatedProcessOptions,
    start: SimulatedStart,
    private readonly dependencies: SimulatedProcessDependencies,
  ) {
    const { clock, prng, crashPoint, rareStates, durability } = dependencies;
    this.state = start.state;
    this.#proposals = new ProposalChecker(durability.member);
    const leases = new LeaseChecker(
      { name: options.name, electionTimeoutMs: TICK_MS * RAFT_DEFAULTS.electionTimeoutTicks },
      { clock },
    );
    this.#leases = leases;
    const commitIndexChecker = new CommitIndexChecker(options, start, { node: () => this.node });
    this.#commitIndex = commitIndexChecker;
    this.#process = new PausableProcess(clock, {
      receiving: (message) => {
        this.#proposals.onReceive(message);
        leases.onReceive(message);
        commitIndexChecker.onReceive(message);
        dependencies.onReceive?.(message);
      },
      sending: (...args) => {
        crashPoint.cross("send");
        durability.onPublish(...args);
        this.#proposals.onPublish(...args);
        leases.onPublish(...args);
        dependencies.onPublish?.(...args);
      },
      isEnd: dependencies.isEnd,
    });
    const observer = new MemberObserver({ rareStates, clock });
    this.#observer = observer;
    const reports = {
      tell: (report: LogWriterReport | LogWriterBegun | ApplierReport): void => {
        if (report.kind === "persisted") {
          crashPoint.cross("log-synced");
          durability.persisted(report.id);
        }
        if (report.kind === "applied") this.#crossApplied(report);
        if (report.kind === "snapshot-staged") crashPoint.cross("snapshot-staged");
        if (report.kind !== "begun") this.node.reports.tell(report);
      },
    };
    const applierReports = {
      tell: (report: ApplierReport): void => {
        if (report.kind === "together") return report.reports.forEach((part) => applierReports.tell(part));
        observer.reported(report);
        leases.reported(report);
        if (report.kind === "applied" || report.kind === "snapshot-installed")
          durability.applied(report.position.index);
        dependencies.reported(report);
        reports.tell(report);
      },
    };
    this.#threads = {
      log: this.#createLogThread(start, reports),
      state: this.#createApplyThread(start, applierReports),
    };
    const bootNonce = prng.next();
    this.node = this.#createNode(start, observer, bootNonce);
  }

  /** True if NOSPACE was active for everything that it applied last. */
  get isFull(): boolean {
    return this.#observer.isFull;
  }

  get isFetching(): boolean {
    return this.#observer.isFetching;
  }

  get isPaused(): boolean {
    return this.#process.paused;
  }

  start(): void {
    this.node.start();
    this.#commitIndex.expectConfirmed();
  }

  kill(): void {
    this.#process.kill();
    this.#threads.log.kill();
    this.#threads.state.kill();
    this.node.stop();
  }

  pause(): void {
    this.#process.pause();
  }

  /** Continues a frozen process. */
  resume(): void {
    if (this.#process.paused) this.#process.resume();
  }

  /** The thread that writes to this disk. */
  thread(disk: "log" | "state"): { hold(): void; release(): void } {
    return this.#threads[disk];
  }

  #crossApplied({ membership }: Extract<ApplierReport, { kind: "applied" }>): void {
    const { crashPoint } = this.dependencies;
    crashPoint.cross("applied");
    const isJoint = (membership?.configuration.outgoing.length ?? 0) > 0;
    if (isJoint && this.node.status().leader === this.options.memberId) crashPoint.cross("joint");
  }

  #createLogThread(
    { log, anchor, decision }: SimulatedStart,
    reports: { tell(report: LogWriterReport | LogWriterBegun): void },
  ): SimulatedThread<LogWriterMessage> {
    const keeper = new AnchorWriter(
      { lagMsMax: 100, lagEntriesMax: 10, strict: this.options.strictAnchor },
      { anchor, storage: log, clock: this.#process },
    );
    const actor = new LogWriterActor(
      { compactionEntriesMax: 3, compactionPauseMs: 5 },
      { storage: log, anchor: keeper, reports, clock: this.#process },
    );
    actor.receive({ kind: "begin", ...decision });
    return this.#createThread(
      this.options.logSpeed,
      this.dependencies.crashPoint.crossing("log-write", actor),
    );
  }

  #createApplyThread(
    { holdMarks: marks, mayHaveAppliedUpTo }: SimulatedStart,
    reports: { tell(report: ApplierReport): void },
  ): SimulatedThread<ApplierMessage> {
    const {
      clusterId,
      memberId,
      snapshotChunkBytes,
      logKeepEntries,
      applySpeed,
      slice = SMALL_SLICE,
      limits = LARGE_LIMITS,
    } = this.options;
    const { state } = this;
    const failStop = new FailStop(() => this.dependencies.outdated());
    const clock = failStop.clock(this.#process);
    const snapshots = new SnapshotHandler(
      { chunkBytesMax: snapshotChunkBytes, windowChunks: limits.snapshotWindowChunks },
      { state, reports, clock },
    );
    const written = (): void => this.dependencies.crashPoint.cross("apply");
    const steps = this.options.background ?? { rowsPerStep: 10, stepPauseMs: 10 };
    // A step takes no virtual time. Without this delay, no fault could hit an idle member in the middle of a
    // job.
    const scheduler = { post: (step: () => void) => void clock.setTimer(steps.stepPauseMs, step) };
    const background = new BackgroundPace(steps, { clock, scheduler });
    const actor = new ApplierActor(
      {
        clusterId,
        memberId,
        background: steps,
        syncEntries: Math.min(50, logKeepEntries),
        syncBytes: 100_000,
        ...slice,
        ...this.options.applyMemory,
        mayHaveAppliedUpTo,
        firstResponseId: BigInt(Math.floor(clock.now())) * 1_000_000n + 1n,
      },
      {
        state,
        snapshots,
        holdMarkers: marks,
        crashDetector: NO_CRASHES,
        reports,
        clock,
        background,
        written,
      },
    );
    return this.#createThread(
      applySpeed,
      this.dependencies.crashPoint.crossing("apply", failStop.actor(actor)),
    );
  }

  /** Passes messages to `thread`. The process may end once its log starts after a snapshot. */
  #withCrashPoint(thread: SimulatedThread<ApplierMessage>): ActorRef<ApplierMessage> {
    return {
      tell: (message) => {
        if (message.kind === "snapshot-install") this.dependencies.crashPoint.cross("snapshot-decided");
        thread.tell(message);
      },
    };
  }

  #createThread<M>(speed: ThreadSpeed, actor: Actor<M>): SimulatedThread<M> {
    const { prng, haveStallsEnded, isEnd } = this.dependencies;
    return new SimulatedThread<M>(speed, {
      actor,
      clock: this.#process,
      prng,
      haveStallsEnded,
      failed: (error) => void isEnd(error),
    });
  }

  #createNode(start: SimulatedStart, observer: MemberObserver, bootNonce: number): RaftNode {
    const { log, state, decision } = start;
    const { options } = this;
    const wiring = options.wire?.(start, () => this.node);
    const { memberId, name, configuration, limits = LARGE_LIMITS } = options;
    const { prng, subjects, connect, durability, removed, outdated, corrupt } = this.dependencies;
    const { incarnation, hardState, repairTarget: promised } = decision;
    const self = { id: memberId, name, peerUrls: [], clientUrls: [], role: "voter" as const };
    return new RaftNode(
      {
        raft: {
          ...RAFT_DEFAULTS,
          ...limits.raft,
          memberId,
          cacheBytesMax: options.cacheBytesMax,
          logKeepEntries: options.logKeepEntries,
          logKeepBytesMax: options.logKeepBytesMax,
        },
        tickMs: TICK_MS,
        applyBacklogMax: limits.applyBacklogMax,
        readsMax: 10_000,
        quota: options.quota,
        leaseCheckpointMs: limits.leaseCheckpointMs,
        integrity: {
          corruptCheckMs: options.corruptCheckMs ?? undefined,
          initialCorruptCheck: options.initialCorruptCheck ?? false,
        },
        autoHeal: options.healing !== undefined,
        placement: options.placement,
        witness: options.witness?.address,
        healing: options.healing ?? { spareAfterMs: 60_000, replacementsPerHourMax: 3 },
        publishBytesMax: limits.raft.appendBytesMax,
        autoCompaction: options.autoCompaction,
        snapshotBytesPerSecondMax: 1_000_000,
        snapshotWindowChunks: limits.snapshotWindowChunks,
        self,
        members: configuration.incoming.map((id) => ({ ...self, id })),
        version: "simulated",
        unsafeOptions: [],
        clusterVersionMax: options.clusterVersionMax,
        bootNonce,
        ...wiring?.options,
      },
      {
        transport: this.#process.wrapTransport(connect()),
        feedTransport: this.#process.wrapTransport(connect()),
        subjects,
        clock: this.#process,
        wallClock: () => this.#process.now(),
        scheduler: this.#process,
        prng,
        logger: observer.logger,
        tracer: NO_TRACER,
        metrics: () => "",
        machine: sampleMachine,
        waits: waitHistograms(),
        witness: options.witness?.access ?? NO_WITNESS,
        logWriter: [observer, this.#leases, this.#commitIndex, durability, this.#proposals].reduce<
          ActorRef<LogWriterMessage>
        >((channel, checker) => checker.logWriter(channel), this.#threads.log),
        applier: [observer, this.#leases, this.#commitIndex, durability].reduce(
          (channel, checker) => checker.applier(channel),
          this.#withCrashPoint(this.#threads.state),
        ),
        start: { ...log.start, incarnation, hardState },
        repairUntil: promised?.at,
        position: state.stateMachine.position,
        membership: state.stateMachine.membership,
        condition: state.stateMachine.condition,
        removed,
        outdated,
        onCorrupt: corrupt,
        ...wiring?.dependencies,
      },
    );
  }
}
