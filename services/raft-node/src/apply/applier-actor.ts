import { type Actor, type ActorRef, assertNever, type Clock, pushAll } from "@quorate/base";
import type { Entry, LogIndex, MemberId } from "@quorate/raft";
import type { ApplyResult, CommandOutcome, CommittedEntry, StateColumn } from "@quorate/state-machine";
import type { KeyValueBatch } from "@quorate/storage";
import { guardTelemetry } from "@quorate/telemetry";
import { encodeReadResults, ResponseEncoder, type Result } from "@quorate/wire";
import { reportResponseFailure } from "../responses/response-failure";
import type { ApplyCrashDetector } from "./apply-crash-detector";
import { EntryApplier, type AppliedEntries, type ApplyMemoryLimits } from "./entry-applier";
import type { HoldMarkerStore } from "./hold-marker";
import { ResultEncoder, type ResponseContext } from "../responses/result-encoder";
import { PartEncoder, type PartEncoderOptions } from "../responses/part-encoder";
import type { BackgroundPace } from "../disk/background-pace";
import { BackgroundWork, type BackgroundWorkOptions } from "./background-work";
import { CacheSizer, type CacheHeadroom } from "./cache-sizer";
import { FeedSource } from "../watch-feed/feed-source";
import { revisionTraces } from "../watch-feed/revision-traces";
import { RetainedHistory } from "../watch-feed/retained-history";
import { Scrub, StatePass } from "../disk/scrub";
import { ThreadMeters } from "../meters/thread-meters";
import { ResponseBufferPool } from "../responses/response-buffer-pool";
import { ReadExecutor, type ReadExecutorOptions } from "../responses/read-executor";
import type { AppliedState } from "../disk/applied-state";
import type { SnapshotHandler } from "../snapshots/snapshot-handler";
import type {
  EntryResponse,
  ApplierMessage,
  ApplierReport,
  ApplyMessage,
} from "../messages/applier-messages";
import { internalFailure } from "../messages/node-responses";

export interface ApplierOptions extends ReadExecutorOptions, PartEncoderOptions, ApplyMemoryLimits {
  /** The most bytes that the pool of response buffers keeps. See `MemoryBudget`. */
  readonly responsePoolBytes?: number;
  readonly clusterId: bigint;
  readonly memberId: MemberId;
  readonly background: BackgroundWorkOptions;
  /**
   * The applied state is synced after this many entries, or bytes of entries. The log may then drop the
   * entries.
   */
  readonly syncEntries: number;
  readonly syncBytes: number;
  /**
   * The scrub reads every row once within this many milliseconds, to detect corruption. `undefined` turns it
   * off.
   */
  readonly scrubIntervalMs?: number | undefined;
  /** See {@link EntryApplierOptions.voidEntry}. */
  readonly voidEntry?: number | undefined;
  /** See {@link EntryApplierOptions.mayHaveAppliedUpTo}. */
  readonly mayHaveAppliedUpTo: number;
}

export interface ApplierDependencies {
  readonly state: AppliedState;
  readonly snapshots: SnapshotHandler;
  readonly holdMarkers: HoldMarkerStore;
  readonly crashDetector: ApplyCrashDetector;
  readonly reports: ActorRef<ApplierReport>;
  readonly clock: Clock;
  /** Paces background work. It must be the instance that `snapshots` uses. */
  readonly background: BackgroundPace;
  /** Collects this thread's metrics. Default: meters that nobody reads. */
  readonly meters?: ThreadMeters;
  /** Called after a write to the state. See `EntryApplierDependencies`. */
  readonly written?: () => void;
  /** The memory that is available for the cache. See `CacheSizerDependencies`. */
  readonly cacheHeadroom?: CacheHeadroom | undefined;
}

type ReadMessage = Extract<ApplierMessage, { kind: "read" | "lease-list" | "lease-keys" }>;

/**
 * How often the engine is asked for its size on disk. That takes a RocksDB property call, and nothing needs a
 * newer value.
 */
const DATABASE_SIZE_EVERY_MS = 1000;

/**
 * Applies committed entries, and answers reads. Each turn writes one batch, or several if its entries cost
 * much. A batch has the changes and the applied index together. Reads that waited for these entries are
 * answered after it.
 */
export class ApplierActor implements Actor<ApplierMessage>, Disposable {
  private readonly dependencies: Required<Omit<ApplierDependencies, "cacheHeadroom">>;
  readonly #entries: EntryApplier;
  /** The batch with which `#sync` writes the position. */
  #syncBatch: KeyValueBatch<StateColumn>;
  readonly #resultEncoder: ResultEncoder;
  readonly #parts: PartEncoder;
  #pendingApplies: ApplyMessage[] = [];
  #pendingReads: ReadMessage[] = [];
  readonly #feed: FeedSource;
  readonly #retainedHistory: RetainedHistory;
  readonly #background: BackgroundWork;
  readonly #cache: CacheSizer;
  readonly #bufferPool: ResponseBufferPool;
  readonly #readExecutor: ReadExecutor;
  readonly #scrub: Scrub | undefined;
  #unsyncedEntries = 0;
  #unsyncedBytes = 0;
  #databaseBytes = 0;
  #databaseBytesAt = -Infinity;

  constructor(
    private readonly options: ApplierOptions,
    dependencies: ApplierDependencies,
  ) {
    const {
      state,
      reports,
      clock,
      background,
      meters = new ThreadMeters(),
      written = () => undefined,
    } = dependencies;
    this.dependencies = { ...dependencies, meters, written };
    const applied = (batch: AppliedEntries): void => this.#onBatchApplied(batch);
    const unsentResponseBytes = (): number => this.#parts.bufferedBytes;
    this.#entries = new EntryApplier(options, {
      ...this.dependencies,
      onApplied: applied,
      unsentResponseBytes,
    });
    this.#syncBatch = state.store.batch();
    const encoder = new ResponseEncoder(options);
    this.#parts = new PartEncoder(options, { state, reports, clock });
    this.#resultEncoder = new ResultEncoder(encoder, this.#parts);
    const retainedHistory = new RetainedHistory(clock);
    this.#retainedHistory = retainedHistory;
    this.#feed = new FeedSource({ state, reports, retainedHistory });
    this.#background = new BackgroundWork(options.background, {
      state,
      reports,
      clock,
      background,
      meters,
      encoder,
      retainedHistory,
      responses: this.#parts,
    });
    this.#cache = new CacheSizer(dependencies);
    this.#bufferPool = new ResponseBufferPool({ clock }, options.responsePoolBytes);
    this.#readExecutor = new ReadExecutor(options, {
      state,
      reports,
      clock,
      encoder: this.#resultEncoder,
      memory: this.#bufferPool,
      cache: this.#cache,
    });
    if (options.scrubIntervalMs === undefined) return;
    this.#scrub = new Scrub(
      { database: "state", intervalMs: options.scrubIntervalMs },
      {
        reports,
        clock,
        begin: () => new StatePass(state.store),
        bytes: () => state.stateMachine.condition.storedBytes,
      },
    );
  }

  receive(message: ApplierMessage): void {
    const { background } = this.dependencies;
    switch (message.kind) {
      case "apply":
        background.recordRequests(message.entries.length);
        this.#pendingApplies.push(message);
        return;
      case "read":
      case "lease-list":
      case "lease-keys":
        background.recordRequests();
        this.#pendingReads.push(message);
        return;
      case "answer-parts":
        background.recordRequests();
        return this.#parts.requestParts(message);
      case "memory":
        return this.#bufferPool.release(message.memory);
      case "feed":
        this.#feed.mode = message.mode;
        return;
      case "keep-history":
        this.#retainedHistory.neededFrom = message.from;
        return;
      case "history":
        background.recordRequests();
        this.#feed.enqueueHistoryRequest(message);
        return;
      case "maintenance":
        this.#background.handleQuery(message);
        return;
      case "snapshot-install":
        this.#pendingApplies = []; // the snapshot includes these entries
        this.#pause();
        return this.dependencies.snapshots.receive(message, () => this.#onSnapshotInstalled());
      case "snapshot-open":
      case "snapshot-close":
      case "snapshot-read":
      case "snapshot-stage":
      case "snapshot-write":
      case "snapshot-discard":
      case "backup-read":
      case "backup-close":
        return this.dependencies.snapshots.receive(message, () => this.#onSnapshotInstalled());
      default:
        assertNever(message);
    }
  }

  /** Called before the state is closed. After this nothing may read or write it. */
  [Symbol.dispose](): void {
    this.#pause();
  }

  #pause(): void {
    this.#parts.pause();
    this.#background.pause();
    this.#cache.pause();
    this.#readExecutor.pause();
    this.#scrub?.pause();
  }

  turnEnded(): void {
    if (this.dependencies.snapshots.installing) return;
    if (this.#pendingApplies.length > 0) this.#apply();
    if (this.#pendingReads.length > 0) this.#serveReads();
    this.#serveHistoryRequest();
  }

  /**
   * Called after a snapshot has replaced the state. Waiting messages are handled in a new turn, because
   * opening the state may have taken long.
   */
  #onSnapshotInstalled(): void {
    this.#entries.stateReplaced();
    this.#retainedHistory.clear();
    this.#syncBatch = this.dependencies.state.store.batch();
    this.#unsyncedEntries = 0;
    this.#unsyncedBytes = 0;
    this.#parts.resume();
    this.#background.resume();
    this.#cache.resume();
    this.#readExecutor.resume();
    this.#scrub?.resume();
    this.dependencies.clock.setTimer(0, () => this.turnEnded());
  }

  #apply(): void {
    const messages = this.#pendingApplies;
    this.#pendingApplies = [];
    this.#entries.apply(messages);
  }

  #onBatchApplied({ messages, entries, result, before }: AppliedEntries): void {
    const { reports } = this.dependencies;
    const { stateMachine } = this.dependencies.state;
    this.#background.onApplied();
    const responses = this.#encodeResponses(messages, entries, result);
    const pendingReports: ApplierReport[] = [];
    // The responses go first because clients wait for them. Encoding the events for the feed may take a
    // while.
    if (responses.length > 0 && this.#feed.hasEvents) reports.tell({ kind: "answers", responses });
    else if (responses.length > 0) pendingReports.push({ kind: "answers", responses });
    const traces = guardTelemetry("tracing", () =>
      revisionTraces(messages, result.outcomes, before.revision),
    );
    pushAll(pendingReports, this.#feed.encodeBatch(before, result, messages.at(-1)!.raftTerm, traces));
    const { position, condition } = stateMachine;
    this.#retainedHistory.applied(before.compactRevision, position.compactRevision);
    const { leases, effectHashes } = result;
    // Raft must learn of each configuration entry, also of a void one.
    const hasConfigurationEntry = messages.some((message) =>
      message.entries.some(({ type }) => type === "configuration"),
    );
    const membership = hasConfigurationEntry ? stateMachine.membership : result.membership;
    const databaseBytes = this.#sizeOnDisk();
    this.#unsyncedEntries += entries.length;
    for (const { entries: applied } of messages)
      for (const { data } of applied) this.#unsyncedBytes += data.length;
    const { syncEntries, syncBytes } = this.options;
    const isSyncing = this.#unsyncedEntries >= syncEntries || this.#unsyncedBytes >= syncBytes;
    const state = { position, databaseBytes, condition, leases, effectHashes, isSyncing };
    const report = { kind: "applied", ...state } as const;
    pendingReports.push(membership === undefined ? report : { ...report, membership });
    reports.tell(
      pendingReports.length === 1 ? pendingReports[0]! : { kind: "together", reports: pendingReports },
    );
    if (isSyncing) this.#sync();
  }

  /**
   * Writes the position again with a sync, which makes all earlier batches durable as well. It comes last
   * because it takes as long as the disk needs.
   */
  #sync(): void {
    const { state, reports, clock, meters } = this.dependencies;
    state.stateMachine.storePosition(this.#syncBatch);
    const startedAt = clock.now();
    this.#syncBatch.write({ sync: true });
    meters.committed(clock.now() - startedAt);
    this.#unsyncedEntries = 0;
    this.#unsyncedBytes = 0;
    const { index } = state.stateMachine.position;
    this.#entries.onDurable(index);
    reports.tell({ kind: "applied-durably", index: index as LogIndex });
  }

  /** Answers one history request per turn, so that entries and reads wait for at most one. */
  #serveHistoryRequest(): void {
    if (this.#feed.serveNextHistoryRequest()) this.dependencies.clock.setTimer(0, () => this.turnEnded());
  }

  #encodeResponses(
    messages: readonly ApplyMessage[],
    entries: readonly CommittedEntry[],
    { outcomes, costs }: ApplyResult,
  ): EntryResponse[] {
    const responses: EntryResponse[] = [];
    let entryOffset = 0;
    for (const message of messages) {
      const pendingByIndex = new Map(message.awaited.map((pending) => [pending.index, pending]));
      for (const entry of message.entries) {
        const { commands } = entries[entryOffset]!;
        if (commands.some((command) => command.kind === "compact")) this.#background.compact();
        const pending = pendingByIndex.get(entry.index);
        if (pending !== undefined) {
          const context = { answerAs: pending.answerAs, raftTerm: message.raftTerm };
          responses.push(this.#encodeResponse(context, entry, outcomes[entryOffset]!, costs));
        }
        entryOffset += 1;
      }
    }
    return responses;
  }

  #encodeResponse(
    context: ResponseContext,
    { index, term }: Entry,
    outcomes: readonly CommandOutcome[],
    costs: ApplyResult["costs"],
  ): EntryResponse {
    const results = outcomes.map((outcome): Result => {
      try {
        const result = this.#resultEncoder.encodeCommand(outcome, context);
        const cost = costs?.get(outcome);
        return cost === undefined ? result : { ...result, cost };
      } catch (error) {
        const detail = `the request was carried out, but ${reportResponseFailure(this.dependencies.reports, "a write", error)}`;
        return internalFailure(detail);
      }
    });
    return { index, term, bytes: encodeReadResults(results, Buffer.allocUnsafe) };
  }

  #serveReads(): void {
    const applied = this.dependencies.state.stateMachine.position.index;
    const waiting: ReadMessage[] = [];
    for (const read of this.#pendingReads) {
      if (read.minIndex > applied) waiting.push(read);
      else this.#tryRead(read);
    }
    this.#pendingReads = waiting;
  }

  #read(message: ReadMessage): void {
    const { state, reports } = this.dependencies;
    switch (message.kind) {
      case "read":
        return this.#readExecutor.respond(message);
      case "lease-list":
        return reports.tell({ kind: "lease-list", term: message.term, leases: state.stateMachine.leases() });
      case "lease-keys": {
        const keys = this.#parts.leaseKeys(message.lease);
        return reports.tell({ kind: "lease-keys", id: message.id, keys });
      }
      default:
        assertNever(message);
    }
  }

  /** Serves a read. An exception fails only this request, unless it is fatal for the member. */
  #tryRead(message: ReadMessage): void {
    try {
      this.#read(message);
    } catch (error) {
      reportResponseFailure(this.dependencies.reports, `a ${message.kind} request`, error);
    }
  }

  #sizeOnDisk(): number {
    const now = this.dependencies.clock.now();
    if (now - this.#databaseBytesAt >= DATABASE_SIZE_EVERY_MS) {
      this.#databaseBytesAt = now;
      this.#databaseBytes = this.dependencies.state.store.sizeBytes();
    }
    return this.#databaseBytes;
  }
}
