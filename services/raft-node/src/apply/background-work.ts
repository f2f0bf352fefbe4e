import { type ActorRef, assertNever, type Clock, EMPTY_BYTES, type Timer, utf8 } from "@quorate/base";
import type { IncrementalHash, Revision } from "@quorate/mvcc";
import type { Term } from "@quorate/raft";
import { failureOf, type ResponseEncoder, type Result } from "@quorate/wire";
import { reportResponseFailure } from "../responses/response-failure";
import type {
  ResponseFailedReport,
  ApplierMessage,
  CompactionReport,
  MaintenanceReport,
} from "../messages/applier-messages";
import type { BackgroundPace } from "../disk/background-pace";
import { CompactionPace, type CompactionPaceOptions } from "./compaction-pace";
import { UsageQueries } from "./usage-queries";
import type { ThreadMeters } from "../meters/thread-meters";
import type { AppliedState } from "../disk/applied-state";
import type { RetainedHistory } from "../watch-feed/retained-history";
import { KeyCounter } from "./key-counter";
import {
  encodeResults,
  internalFailure,
  encodeRefusalResponse,
  TIMED_OUT_RESULT,
} from "../messages/node-responses";

export interface BackgroundWorkOptions {
  /** The maximum work of one background step, measured in rows of ordinary size. */
  readonly rowsPerStep: number;
  /** The pause after a background step while the member is busy with client requests. */
  readonly stepPauseMs: number;
  /** The options for throttling physical compaction. Default: compaction runs at full speed. */
  readonly pace?: CompactionPaceOptions | undefined;
}

/**
 * With these defaults a background step takes one or two milliseconds. `background-work.bench.ts` measures
 * how much the steps delay batches of writes.
 */
export const BACKGROUND_WORK_DEFAULTS: BackgroundWorkOptions = { rowsPerStep: 250, stepPauseMs: 4 };

export interface BackgroundWorkDependencies {
  /** Read again at each step, because a snapshot replaces the store and the state machine. */
  readonly state: Pick<AppliedState, "store" | "stateMachine" | "reload" | "queues">;
  readonly encoder: ResponseEncoder;
  /**
   * The old revisions that watch fan-outs still need, which compaction must not delete yet. Default: none.
   */
  readonly retainedHistory?: Pick<RetainedHistory, "compactRevision">;
  /**
   * Large responses are sent in parts. `neededRevision` is the oldest revision that an unfinished response
   * still reads. Default: there are no such responses.
   */
  readonly responses?: { readonly neededRevision: number };
  readonly reports: ActorRef<CompactionReport | MaintenanceReport | ResponseFailedReport>;
  readonly clock: Clock;
  /** Decides how long to pause between background steps. */
  readonly background: BackgroundPace;
  readonly meters: Pick<ThreadMeters, "keysCounted">;
}

type MaintenanceMessage = Extract<ApplierMessage, { kind: "maintenance" }>;

/** How many hash requests may wait behind the running hash. Further requests are refused as overloaded. */
const QUEUED_HASHES_MAX = 8;
/** A step of a throttled compaction does this fraction of the work of a normal step. */
const PACED_WORK_FRACTION = 0.25;

interface HashJob {
  readonly message: MaintenanceMessage & {
    readonly query: { readonly kind: "hash" | "hash-kv" | "hash-state" };
  };
  readonly deadline: number;
}

/**
 * The hash that is being computed, the request that asked for it, and the function that encodes the result.
 */
interface RunningHash {
  readonly hasher: IncrementalHash;
  readonly job: HashJob;
  readonly encode: (hash: number) => Uint8Array;
}

/** A request that waits until this member has physically compacted the store up to `revision`. */
interface CompactionWaiter {
  /** The id of the request. */
  readonly id: number;
  readonly revision: Revision;
  /** The timer that fails the waiting request, in case this member never finishes the compaction. */
  readonly timeout: Timer;
}

/**
 * Work that the applier does in small steps beside its main work: physical compaction, hashes, and counting
 * keys and their sizes. Between two steps, the applier applies entries and answers reads. So entries and
 * reads wait for one step at most. Compaction and hashes take turns, at the pace of {@link BackgroundPace}.
 *
 * After a restart an interrupted compaction goes on. Interrupted hashes are lost.
 */
export class BackgroundWork {
  #isCompacting: boolean;
  /**
   * True while the compaction is blocked by readers of old revisions. The readers send no signal when they
   * are done, so the compaction polls.
   */
  #isCompactionBlocked = false;
  readonly #hashQueue: HashJob[] = [];
  #runningHash: RunningHash | undefined;
  readonly #compactionWaiters = new Set<CompactionWaiter>();
  #scheduledStep: { readonly timer: Timer; readonly dueAt: number } | undefined;
  readonly #compactionPace: CompactionPace | undefined;
  /** Alternates with each step, so that hashing and compaction take turns. */
  #shouldHashNext = false;
  #isPaused = false;
  readonly #keyCounter: KeyCounter;
  readonly #usageQueries: UsageQueries;

  constructor(
    private readonly options: BackgroundWorkOptions,
    private readonly dependencies: BackgroundWorkDependencies,
  ) {
    this.#compactionPace = options.pace && new CompactionPace(options.pace);
    this.#keyCounter = new KeyCounter(options, dependencies);
    const { state, clock, reports } = dependencies;
    this.#usageQueries = new UsageQueries({
      state,
      clock,
      reportFailure: (error) => reportResponseFailure(reports, "the size of a prefix", error),
    });
    this.#isCompacting = true; // the first step finds out whether a compaction was interrupted
    this.#scheduleStep();
  }

  /** Called after the store has changed. */
  onApplied(): void {
    this.#compactionPace?.recordApply(this.dependencies.clock.now());
    this.#keyCounter.scheduleStep();
  }

  /** Called after a logical compaction of the store. */
  compact(): void {
    if (!this.#isCompacting) this.#compactionPace?.startPacing(this.dependencies.clock.now());
    this.#isCompacting = true;
    this.#scheduleStep();
  }

  /** Called before a snapshot replaces the state. A running hash starts again on the new state. */
  pause(): void {
    this.#isPaused = true;
    this.#keyCounter.pause();
    if (this.#runningHash === undefined) return;
    this.#runningHash.hasher[Symbol.dispose]();
    this.#hashQueue.unshift(this.#runningHash.job);
    this.#runningHash = undefined;
  }

  /**
   * Resumes the work after `pause`, once the state database is open again. A snapshot may have replaced the
   * database meanwhile.
   */
  resume(): void {
    this.#isPaused = false;
    this.#keyCounter.resume();
    this.compact();
    this.#respondToWaiters();
  }

  handleQuery(message: MaintenanceMessage): void {
    const { query, id, timeoutMs } = message;
    const deadline = this.dependencies.clock.now() + timeoutMs;
    switch (query.kind) {
      case "compacted": {
        const timeout = this.dependencies.clock.setTimer(timeoutMs, () => {
          this.#compactionWaiters.delete(waiter);
          this.#respond(id, TIMED_OUT_RESULT);
        });
        const waiter: CompactionWaiter = { id, revision: query.revision, timeout };
        this.#compactionWaiters.add(waiter);
        this.#respondToWaiters();
        return this.#scheduleStep();
      }
      case "hash":
      case "hash-kv":
      case "hash-state":
        if (this.#hashQueue.length >= QUEUED_HASHES_MAX) return this.#refuse(message);
        this.#hashQueue.push({ message: { ...message, query }, deadline });
        return this.#scheduleStep();
      case "usage": {
        const isAccepted = this.#usageQueries.add({
          ...query,
          deadline,
          respond: (result) => this.#respond(id, result),
        });
        return isAccepted ? this.#scheduleStep() : this.#refuse(message);
      }
      case "queues":
        return this.#countQueues(message);
      default:
        assertNever(query);
    }
  }

  /**
   * Counts the jobs of each work queue. The request is refused until the background scan has counted all
   * keys. Before that, the list of queue names is incomplete, and counting a queue's jobs could require
   * reading any number of keys.
   */
  #countQueues(message: MaintenanceMessage): void {
    const { state, reports } = this.dependencies;
    if (this.#isPaused || state.stateMachine.keyCount === undefined || state.stateMachine.isUnfinished)
      return this.#refuse(message);
    try {
      this.#respond(message.id, {
        ok: true,
        bytes: utf8(JSON.stringify(state.queues.count(state.stateMachine))),
      });
    } catch (error) {
      this.#respond(message.id, internalFailure(reportResponseFailure(reports, "the jobs of queues", error)));
    }
  }

  #scheduleStep(minDelayMs = 0): void {
    const { clock, background } = this.dependencies;
    const delayMs = Math.max(minDelayMs, background.pauseMs);
    const dueAt = clock.now() + delayMs;
    if (this.#scheduledStep !== undefined && this.#scheduledStep.dueAt <= dueAt) return;
    this.#scheduledStep?.timer.cancel();
    this.#scheduledStep = { dueAt, timer: background.scheduleStep(() => this.#runScheduledStep(), delayMs) };
  }

  #runScheduledStep(): void {
    this.#scheduledStep = undefined;
    if (this.#isPaused) return;
    const { rowsPerStep, stepPauseMs } = this.options;
    const compactionWaitMs = this.#compactionWaitMs();
    const shouldCompact = this.#isCompacting && (compactionWaitMs ?? 0) === 0;
    if (this.#isHashing && (this.#shouldHashNext || !shouldCompact)) this.#tryHashStep();
    else if (shouldCompact)
      this.#tryCompactionStep(
        compactionWaitMs === undefined ? rowsPerStep : Math.ceil(rowsPerStep * PACED_WORK_FRACTION),
      );
    this.#shouldHashNext = !this.#shouldHashNext;
    this.#usageQueries.step(rowsPerStep);
    if (this.#isHashing && !this.#isCompacting && this.#usageQueries.isIdle)
      this.#scheduleStep(this.dependencies.background.reserveBulkPauseMs());
    else if (this.#isHashing || !this.#usageQueries.isIdle) this.#scheduleStep();
    else if (this.#isCompacting)
      this.#scheduleStep(
        Math.max(this.#compactionWaitMs() ?? 0, this.#isCompactionBlocked ? stepPauseMs : 0),
      );
  }

  get #isHashing(): boolean {
    return this.#runningHash !== undefined || this.#hashQueue.length > 0;
  }

  /**
   * Returns the delay until the next compaction step, or `undefined` for full speed. See
   * `CompactionPace.waitMs`.
   */
  #compactionWaitMs(): number | undefined {
    const { clock, state } = this.dependencies;
    if (!this.#isCompacting || this.#compactionWaiters.size > 0) return undefined;
    return this.#compactionPace?.waitMs(clock.now(), state.stateMachine.condition);
  }

  #tryHashStep(): void {
    const job = this.#runningHash?.job ?? this.#hashQueue.shift()!;
    try {
      this.#hashStep(job);
    } catch (error) {
      const detail = reportResponseFailure(this.dependencies.reports, "a hash", error);
      this.#endHash(job, internalFailure(detail));
    }
  }

  /**
   * Runs one step of physical compaction. If the step throws, physical compaction stops until the next
   * logical compaction.
   */
  #tryCompactionStep(rowsMax: number): void {
    const { clock } = this.dependencies;
    const startedAt = clock.now();
    try {
      this.#compactionStep(rowsMax);
      this.#compactionPace?.recordStep(startedAt, clock.now());
    } catch (error) {
      reportResponseFailure(this.dependencies.reports, "a step of compaction", error);
      this.#isCompacting = false;
      // The failed step has changed counters in memory but not in the store, so read them again.
      this.dependencies.state.reload();
    }
  }

  #compactionStep(rowsMax: number): void {
    const { state, reports, retainedHistory, responses } = this.dependencies;
    const { stateMachine, store } = state;
    const compactedBeforeStep = stateMachine.physicallyCompacted;
    const { compactRevision } = stateMachine.position;
    const targetRevision = Math.min(
      retainedHistory?.compactRevision ?? compactRevision,
      responses?.neededRevision ?? Infinity,
    ) as Revision;
    this.#isCompactionBlocked = compactedBeforeStep >= targetRevision && targetRevision < compactRevision;
    if (this.#isCompactionBlocked) return;
    const batch = store.batch();
    this.#isCompacting =
      stateMachine.compactStep(batch, rowsMax, targetRevision) || targetRevision < compactRevision;
    // A client that waits for the compaction must get its response only when the result is durable, as in
    // etcd.
    const isAwaited =
      stateMachine.physicallyCompacted > compactedBeforeStep && this.#compactionWaiters.size > 0;
    if (batch.size > 0) {
      batch.write({ sync: isAwaited });
      const { condition, physicallyCompacted: freedRevision } = stateMachine;
      reports.tell({ kind: "store-compacted", condition, freedRevision });
    }
    this.#respondToWaiters();
  }

  #respondToWaiters(): void {
    if (this.#isPaused) return;
    for (const waiter of this.#compactionWaiters) {
      if (waiter.revision > this.dependencies.state.stateMachine.physicallyCompacted) continue;
      this.#compactionWaiters.delete(waiter);
      waiter.timeout.cancel();
      this.#respond(waiter.id, { ok: true, bytes: EMPTY_BYTES });
    }
  }

  #hashStep(job: HashJob): void {
    this.#runningHash ??= this.#beginHash(job);
    if (this.#runningHash === undefined) return;
    const { hasher, encode } = this.#runningHash;
    const isPastDeadline = this.dependencies.clock.now() >= job.deadline;
    const hash = isPastDeadline ? undefined : hasher.step(this.options.rowsPerStep);
    if (hash === undefined && !isPastDeadline) return;
    this.#endHash(job, hash === undefined ? TIMED_OUT_RESULT : { ok: true, bytes: encode(hash) });
  }

  #endHash(job: HashJob, result: Result): void {
    this.#runningHash?.hasher[Symbol.dispose]();
    this.#runningHash = undefined;
    this.#respond(job.message.id, result);
  }

  /**
   * Starts the hash that `job` asks for.
   *
   * @returns `undefined` if the hash can't start. The request has then been answered with the failure.
   */
  #beginHash(job: HashJob): RunningHash | undefined {
    const { encoder } = this.dependencies;
    const { stateMachine } = this.dependencies.state;
    const { query, id, raftTerm } = job.message;
    if (query.kind === "hash") {
      const { revision } = stateMachine.position;
      const hasher = stateMachine.hash();
      return { hasher, job, encode: (hash) => encoder.hash({ revision, hash }, raftTerm) };
    }
    const hashStart =
      query.kind === "hash-kv" ? stateMachine.hashKv(query.revision) : stateMachine.hashState(query.revision);
    if (!hashStart.ok) {
      this.#respond(id, { ok: false, failure: failureOf(hashStart.error) });
      return undefined;
    }
    const { run: hasher, upTo, at } = hashStart;
    const { revision, compactRevision } = at;
    const encode = (hash: number): Uint8Array =>
      encoder.hashKv({ revision, hash, compactRevision, upTo }, raftTerm);
    return { hasher, job, encode };
  }

  #respond(id: number, result: Result): void {
    const bytes = encodeResults([result]);
    this.dependencies.reports.tell({ kind: "maintenance-answer", id, bytes });
  }

  #refuse({ id, raftTerm: term }: { readonly id: number; readonly raftTerm: Term }): void {
    const bytes = encodeRefusalResponse("overloaded", { term, leader: undefined });
    this.dependencies.reports.tell({ kind: "maintenance-answer", id, bytes });
  }
}
