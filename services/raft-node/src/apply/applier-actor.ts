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
import { Scrub, StateScrubPass } from "../disk/scrub";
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
  /** The maximum number of bytes that the pool of reusable response buffers keeps. See `MemoryBudget`. */
  readonly responsePoolBytes?: number;
  readonly clusterId: bigint;
  readonly memberId: MemberId;
  /** The step size and pauses of background work, such as physical compaction and hashes. */
  readonly background: BackgroundWorkOptions;
  /**
   * The applied state is synced to disk after this many entries. The Raft log may then drop these entries.
   */
  readonly syncEntries: number;
  /** The applied state is also synced to disk after this many bytes of entries. */
  readonly syncBytes: number;
  /**
   * The scrub (a background scan for corruption) reads every row once within this many milliseconds.
   * `undefined` turns the scrub off.
   */
  readonly scrubIntervalMs?: number | undefined;
  /**
   * The index of a log entry that fails to apply, if an operator has decided to skip its failing requests.
   * See {@link EntryApplierOptions.voidEntry}.
   */
  readonly voidEntry?: number | undefined;
  /**
   * Entries up to this index may have been applied already, although the state lacks them: a power loss can
   * undo the state's last writes.
   */
  readonly mayHaveAppliedUpTo: number;
}

export interface ApplierDependencies {
  readonly state: AppliedState;
  readonly snapshots: SnapshotHandler;
  /** Stores on disk which entry this member has reported as impossible to apply. */
  readonly holdMarkers: HoldMarkerStore;
  readonly crashDetector: ApplyCrashDetector;
  /** Receives the applier's responses and progress reports. */
  readonly reports: ActorRef<ApplierReport>;
  readonly clock: Clock;
  /** Paces background work. `snapshots` must use the same instance. */
  readonly background: BackgroundPace;
  /** Collects this thread's metrics. Default: meters that nobody reads. */
  readonly meters?: ThreadMeters;
  /**
   * Called between the writes of a long apply, so that garbage can be collected. See
   * `EntryApplierDependencies`.
   */
  readonly written?: () => void;
  /** The memory that is available for the cache of key-values. See `CacheSizerDependencies`. */
  readonly cacheHeadroom?: CacheHeadroom | undefined;
}

type ReadMessage = Extract<ApplierMessage, { kind: "read" | "lease-list" | "lease-keys" }>;

/**
 * How often the applier asks RocksDB for the database's size on disk. Each query costs a RocksDB property
 * call, and no caller needs a fresher value.
 */
const DATABASE_SIZE_QUERY_INTERVAL_MS = 1000;

/**
 * Applies committed entries, and answers reads. Each run through the mailbox writes one RocksDB batch, or
 * several if the entries are expensive. A batch holds the entries' changes together with the applied index.
 * Reads that waited for these entries are answered after the batch is written.
 */
export class ApplierActor implements Actor<ApplierMessage>, Disposable {
  private readonly dependencies: Required<Omit<ApplierDependencies, "cacheHeadroom">>;
  readonly #entryApplier: EntryApplier;
  /** The write batch with which `#sync` stores the applied index. */
  #syncBatch: KeyValueBatch<StateColumn>;
  readonly #resultEncoder: ResultEncoder;
  /** Encodes large responses in several parts, as the parts are requested. */
  readonly #partEncoder: PartEncoder;
  #pendingApplies: ApplyMessage[] = [];
  #pendingReads: ReadMessage[] = [];
  /**
   * Encodes the events of applied batches for the watch fan-outs, and answers their requests for past events.
   */
  readonly #watchFeed: FeedSource;
  /** Tracks the old revisions that the watch fan-outs still need, so that compaction keeps them. */
  readonly #retainedHistory: RetainedHistory;
  readonly #backgroundWork: BackgroundWork;
  readonly #cacheSizer: CacheSizer;
  readonly #bufferPool: ResponseBufferPool;
  readonly #readExecutor: ReadExecutor;
  /** The background scan that looks for corruption. `undefined` if it is turned off. */
  readonly #scrub: Scrub | undefined;
  #unsyncedEntries = 0;
  #unsyncedBytes = 0;
  #databaseBytes = 0;
  #databaseSizeMeasuredAt = -Infinity;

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
    const onApplied = (batch: AppliedEntries): void => this.#onBatchApplied(batch);
    const unsentResponseBytes = (): number => this.#partEncoder.bufferedBytes;
    this.#entryApplier = new EntryApplier(options, {
      ...this.dependencies,
      onApplied,
      unsentResponseBytes,
    });
    this.#syncBatch = state.store.batch();
    const encoder = new ResponseEncoder(options);
    this.#partEncoder = new PartEncoder(options, { state, reports, clock });
    this.#resultEncoder = new ResultEncoder(encoder, this.#partEncoder);
    const retainedHistory = new RetainedHistory(clock);
    this.#retainedHistory = retainedHistory;
    this.#watchFeed = new FeedSource({ state, reports, retainedHistory });
    this.#backgroundWork = new BackgroundWork(options.background, {
      state,
      reports,
      clock,
      background,
      meters,
      encoder,
      retainedHistory,
      responses: this.#partEncoder,
    });
    this.#cacheSizer = new CacheSizer(dependencies);
    this.#bufferPool = new ResponseBufferPool({ clock }, options.responsePoolBytes);
    this.#readExecutor = new ReadExecutor(options, {
      state,
      reports,
      clock,
      encoder: this.#resultEncoder,
      memory: this.#bufferPool,
      cache: this.#cacheSizer,
    });
    if (options.scrubIntervalMs === undefined) return;
    this.#scrub = new Scrub(
      { database: "state", intervalMs: options.scrubIntervalMs },
      {
        reports,
        clock,
        createPass: () => new StateScrubPass(state.store),
        estimateBytes: () => state.stateMachine.condition.storedBytes,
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
        return this.#partEncoder.requestParts(message);
      case "memory":
        return this.#bufferPool.release(message.memory);
      case "feed":
        this.#watchFeed.mode = message.mode;
        return;
      case "keep-history":
        this.#retainedHistory.neededFrom = message.from;
        return;
      case "history":
        background.recordRequests();
        this.#watchFeed.enqueueHistoryRequest(message);
        return;
      case "maintenance":
        this.#backgroundWork.handleQuery(message);
        return;
      case "snapshot-install":
        this.#pendingApplies = []; // the snapshot includes these entries
        this.#pauseStateUsers();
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

  /** Called before the state database is closed. After this call nothing may read or write the database. */
  [Symbol.dispose](): void {
    this.#pauseStateUsers();
  }

  /** Pauses every component that reads or writes the state database. */
  #pauseStateUsers(): void {
    this.#partEncoder.pause();
    this.#backgroundWork.pause();
    this.#cacheSizer.pause();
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
   * Called after a snapshot has replaced the state. Opening the new state may have taken long, so the waiting
   * messages are handled in a new event loop turn.
   */
  #onSnapshotInstalled(): void {
    this.#entryApplier.stateReplaced();
    this.#retainedHistory.clear();
    this.#syncBatch = this.dependencies.state.store.batch();
    this.#unsyncedEntries = 0;
    this.#unsyncedBytes = 0;
    this.#partEncoder.resume();
    this.#backgroundWork.resume();
    this.#cacheSizer.resume();
    this.#readExecutor.resume();
    this.#scrub?.resume();
    this.dependencies.clock.setTimer(0, () => this.turnEnded());
  }

  #apply(): void {
    const messages = this.#pendingApplies;
    this.#pendingApplies = [];
    this.#entryApplier.apply(messages);
  }

  #onBatchApplied({ messages, entries, result, positionBefore }: AppliedEntries): void {
    const { reports } = this.dependencies;
    const { stateMachine } = this.dependencies.state;
    this.#backgroundWork.onApplied();
    const responses = this.#encodeResponses(messages, entries, result);
    const pendingReports: ApplierReport[] = [];
    // Send the responses first, because clients wait for them and encoding the watch events may take a while.
    if (responses.length > 0 && this.#watchFeed.hasEvents) reports.tell({ kind: "answers", responses });
    else if (responses.length > 0) pendingReports.push({ kind: "answers", responses });
    const traces = guardTelemetry("tracing", () =>
      revisionTraces(messages, result.outcomes, positionBefore.revision),
    );
    pushAll(
      pendingReports,
      this.#watchFeed.encodeBatch(positionBefore, result, messages.at(-1)!.raftTerm, traces),
    );
    const { position, condition } = stateMachine;
    this.#retainedHistory.applied(positionBefore.compactRevision, position.compactRevision);
    const { leases, effectHashes } = result;
    // Raft must learn of each configuration entry, even if the entry was voided (skipped by all members).
    const hasConfigurationEntry = messages.some((message) =>
      message.entries.some(({ type }) => type === "configuration"),
    );
    const membership = hasConfigurationEntry ? stateMachine.membership : result.membership;
    const databaseBytes = this.#sizeOnDisk();
    this.#unsyncedEntries += entries.length;
    for (const { entries: messageEntries } of messages)
      for (const { data } of messageEntries) this.#unsyncedBytes += data.length;
    const { syncEntries, syncBytes } = this.options;
    const isSyncDue = this.#unsyncedEntries >= syncEntries || this.#unsyncedBytes >= syncBytes;
    const reportFields = { position, databaseBytes, condition, leases, effectHashes, isSyncing: isSyncDue };
    const report = { kind: "applied", ...reportFields } as const;
    pendingReports.push(membership === undefined ? report : { ...report, membership });
    reports.tell(
      pendingReports.length === 1 ? pendingReports[0]! : { kind: "together", reports: pendingReports },
    );
    if (isSyncDue) this.#sync();
  }

  /**
   * Writes the applied index again with an fsync, which makes all earlier batches durable as well. This is
   * the last step after a batch, because it blocks until the disk has finished.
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
    this.#entryApplier.onDurable(index);
    reports.tell({ kind: "applied-durably", index: index as LogIndex });
  }

  /**
   * Answers one request for watch history per event loop turn, so that entries and reads wait for at most one
   * such request.
   */
  #serveHistoryRequest(): void {
    if (this.#watchFeed.serveNextHistoryRequest())
      this.dependencies.clock.setTimer(0, () => this.turnEnded());
  }

  #encodeResponses(
    messages: readonly ApplyMessage[],
    entries: readonly CommittedEntry[],
    { outcomes, costs }: ApplyResult,
  ): EntryResponse[] {
    const responses: EntryResponse[] = [];
    let entryIndexInBatch = 0;
    for (const message of messages) {
      const pendingResponseByIndex = new Map(message.awaited.map((pending) => [pending.index, pending]));
      for (const entry of message.entries) {
        const { commands } = entries[entryIndexInBatch]!;
        if (commands.some((command) => command.kind === "compact")) this.#backgroundWork.compact();
        const pendingResponse = pendingResponseByIndex.get(entry.index);
        if (pendingResponse !== undefined) {
          const responseContext = { answerAs: pendingResponse.answerAs, raftTerm: message.raftTerm };
          responses.push(this.#encodeResponse(responseContext, entry, outcomes[entryIndexInBatch]!, costs));
        }
        entryIndexInBatch += 1;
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
    const appliedIndex = this.dependencies.state.stateMachine.position.index;
    const waitingReads: ReadMessage[] = [];
    for (const read of this.#pendingReads) {
      if (read.minIndex > appliedIndex) waitingReads.push(read);
      else this.#tryRead(read);
    }
    this.#pendingReads = waitingReads;
  }

  #read(message: ReadMessage): void {
    const { state, reports } = this.dependencies;
    switch (message.kind) {
      case "read":
        return this.#readExecutor.respond(message);
      case "lease-list":
        return reports.tell({ kind: "lease-list", term: message.term, leases: state.stateMachine.leases() });
      case "lease-keys": {
        const keys = this.#partEncoder.leaseKeys(message.lease);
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
    if (now - this.#databaseSizeMeasuredAt >= DATABASE_SIZE_QUERY_INTERVAL_MS) {
      this.#databaseSizeMeasuredAt = now;
      this.#databaseBytes = this.dependencies.state.store.sizeBytes();
    }
    return this.#databaseBytes;
  }
}
