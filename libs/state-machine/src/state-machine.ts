import { authVersionOf, type AuthState, type Caller } from "@quorate/auth";
import { assertNever, invariant } from "@quorate/base";
import type { LeaseId, LeaseRecord } from "@quorate/lease";
import {
  VALUE_LAYOUT,
  ResponseBudget,
  CachedView,
  checkHash,
  checkRange,
  checkTxn,
  choosePath,
  compactEvents,
  CountedView,
  EVENT_ROW_BYTES,
  EventRecorder,
  RepeatedChangeTracker,
  isReadOnlyTxn,
  KeyValueCache,
  KeyValueHash,
  prefixSizes,
  range,
  rangeSlice,
  readsRanges,
  ReadTxn,
  SortedRange,
  type RangeBudget,
  runTxn,
  WriteSession,
  type CompactionProgress,
  type IncrementalHash,
  type ReadView,
  type RangeRequest,
  type RangeResponse,
  type Revision,
  type TxnRequest,
  type TxnStore,
  unreadResponse,
  type CurrentStore,
  type ValueLayout,
  type PrefixSizes,
  type Steps,
} from "@quorate/mvcc";
import { Alarms } from "./alarms";
import { AppliedBatch } from "./applied-batch";
import { AuthStore } from "./auth-row";
import { CLUSTER_VERSION_MAX } from "./cluster-version";
import { authorizeRead } from "./command-access";
import { chainEffects, extendChecksum, type Checksum } from "./effect-hash";
import { LeaseJournal } from "./lease-journal";
import { encodeLeaseChanges, LeaseSession } from "./lease-session";
import { leaseKeysIfSmall, scanLeaseKeys, storedLeaseKeys, storedLeases } from "./leases";
import type { Membership } from "./membership/membership";
import { loadMembership } from "./membership/membership-row";
import { MembershipSession } from "./membership-session";
import {
  STATE_FORMAT,
  loadCompaction,
  loadFormat,
  loadPosition,
  loadStoredBytes,
  storeCompaction,
  storeFormat,
  storePosition,
  storeStoredBytes,
  UNFINISHED_FORMAT,
} from "./meta-rows";
import { collectPointKeys } from "./point-keys";
import { quotaPage } from "./quotas/quota-page";
import { Quotas } from "./quotas/quotas";
import { runCommand, type CommandStore } from "./run-command";
import { StoreHash } from "./store-hash";
import type {
  AppliedPosition,
  ApplyOptions,
  ApplyResult,
  CommandOutcome,
  CommittedEntry,
  ReadCommand,
  ReadOutcome,
  KeyValueHashStart,
  StoreCondition,
} from "./types";
import { UndoLog } from "./undo-log";
import type { StateBatch, StateView } from "./columns";

export interface StateMachineOptions {
  /**
   * The maximum size of a database row that holds events. Default 64 KiB. A larger event gets a row of its
   * own.
   */
  readonly eventRowBytesMax?: number;
  /** The memory limit of the cache of current key-values. Default 32 MiB. */
  readonly cacheBytesMax?: number;
  /** Size of the store. By default it is read from the store. */
  readonly storedBytes?: number;
  /** The highest cluster version to apply. Default: {@link CLUSTER_VERSION_MAX}. */
  readonly clusterVersionMax?: number;
  /**
   * The size limits that decide where a value is stored. Tests lower them, because their values are small.
   * Default: {@link VALUE_LAYOUT}.
   */
  readonly layout?: ValueLayout | undefined;
  /**
   * When a prefix gets a quota, the leader proposes "count" commands that measure the prefix's existing keys.
   * This is the number of keys that one such command counts. It must be equal on all members. Tests lower it,
   * because their prefixes are small.
   */
  readonly countedRows?: number;
  /** After how many deleted keys a batch switches to bulk deletion. Default: 1000. For tests. */
  readonly bulkDeleteAfterKeys?: number;
}

/**
 * A read-only transaction may always read this many bytes, even if earlier reads have used up the byte budget
 * that the reads share.
 */
const READ_TXN_BUDGET_BYTES_MIN = 8 * 1024;

/** The result of `apply` if all entries were applied before, without the outcomes. */
const NOTHING_APPLIED = {
  events: [],
  supersededRows: [],
  changedPrefixes: [],
  costs: undefined,
  hasSteps: false,
  counts: { puts: 0, deletes: 0 },
  leases: [],
  effectHashes: [],
  membership: undefined,
};

export interface StateMachineDependencies {
  /**
   * A view of the current store. The caller must write the batch that `apply` or `compactStep` has filled
   * before it calls either again, so that this view shows the batch.
   */
  readonly view: StateView;
  /**
   * Called for each key that is created, and for each existing key when the store's keys are counted. See
   * `CountedViewOptions`. The callback must not influence the state.
   */
  readonly onKey?: (key: Uint8Array) => void;
}

/**
 * Applies committed commands to the store. Replicated state changes nowhere else.
 *
 * It is deterministic: the same entries give the same state, outcomes, events and effect hash on every
 * member, however they are batched. Everything that can fail is checked before the first change of a command.
 */
export class StateMachine {
  readonly #view: StateView;
  /** Tracks from which revision on no revision has changed a key twice. */
  readonly repeatedChanges: RepeatedChangeTracker;
  readonly #eventRecorder: EventRecorder;
  readonly #cache: KeyValueCache;
  readonly #cachedView: CachedView;
  /** The view of the store that commands and client reads use. It also keeps count of the keys. */
  readonly #countedView: CountedView;
  readonly #alarms: Alarms;
  readonly #auth: AuthStore;
  /** Remembers which leases the latest entries have changed, for continuous backups. */
  readonly #leaseJournal: LeaseJournal;
  readonly #keysPerCountCommand: number | undefined;
  #loadedQuotas: Quotas | undefined;
  #storedBytes: number;
  #position: AppliedPosition;
  #compactionProgress: CompactionProgress;
  #membership: Membership;
  readonly #clusterVersionMax: number;
  readonly #layout: ValueLayout;
  readonly #bulkDeleteAfterKeys: number;
  /** The storage format version that is recorded in the store, or `undefined` if none is recorded yet. */
  #format: number | undefined;
  /**
   * Returns an upper bound for the bytes that a command can read: the stored bytes, plus the events that are
   * not written yet.
   */
  readonly #readableBytes = (): number => this.#storedBytes + this.#eventRecorder.length;

  /**
   * @throws {UnsupportedVersionError} A newer build wrote the store, or its cluster is at a newer version.
   */
  constructor(options: StateMachineOptions, dependencies: StateMachineDependencies) {
    this.#view = dependencies.view;
    this.#bulkDeleteAfterKeys = options.bulkDeleteAfterKeys ?? 1000;
    this.#clusterVersionMax = options.clusterVersionMax ?? CLUSTER_VERSION_MAX;
    this.#keysPerCountCommand = options.countedRows;
    this.#layout = options.layout ?? VALUE_LAYOUT;
    this.#format = loadFormat(this.#view);
    this.#cache = new KeyValueCache(options.cacheBytesMax ?? 32 << 20);
    this.#cachedView = new CachedView(this.#view, this.#cache);
    this.#countedView = new CountedView(this.#cachedView, { onKey: dependencies.onKey });
    this.#position = loadPosition(this.#view);
    this.repeatedChanges = new RepeatedChangeTracker(this.#position.revision);
    const rowBytesMax = options.eventRowBytesMax ?? EVENT_ROW_BYTES;
    this.#eventRecorder = new EventRecorder({ rowBytesMax }, this.repeatedChanges);
    this.#leaseJournal = new LeaseJournal(this.#position.index);
    this.#compactionProgress = loadCompaction(this.#view);
    this.#alarms = new Alarms(this.#view);
    this.#auth = new AuthStore(this.#view);
    this.#storedBytes = options.storedBytes ?? loadStoredBytes(this.#view);
    this.#membership = loadMembership(this.#view, this.#clusterVersionMax);
  }

  /** The membership as of `position`. */
  get membership(): Membership {
    return this.#membership;
  }

  /** The applied position (index, term and revisions) after the last `apply`. */
  get position(): AppliedPosition {
    return this.#position;
  }

  /**
   * True if this state machine was opened while another thread was writing a large entry in several batches.
   * The state machine can then only read slices of ranges. These reads see the state before the large entry.
   */
  get isUnfinished(): boolean {
    return this.#format === UNFINISHED_FORMAT;
  }

  /**
   * The cache of current key-values. The owner of the state machine sets the cache's size limit. The result
   * of a "slice" read points into the cache, so the owner may call `reclaim` only while no such result is in
   * use. `apply` calls `reclaim` too.
   */
  get cache(): Pick<KeyValueCache, "bytes" | "limit" | "reclaim"> {
    return this.#cache;
  }

  /**
   * The current revision, and a view of the store that uses the key-value cache and the cached numbers of
   * keys. No scan of the view may stay open while entries are applied.
   */
  get current(): ReturnType<CurrentStore> {
    return { view: this.#countedView, revision: this.#position.revision };
  }

  /**
   * True if physical compaction on this member has not yet deleted any row that a read at `revision` needs.
   * That can hold even below the compact revision.
   */
  hasRowsAt(revision: Revision): boolean {
    return this.#compactionProgress.target <= revision;
  }

  /** The users and roles after the last `apply`. */
  get auth(): AuthState {
    return this.#auth.state;
  }

  /** The store's size, alarms and auth status after the last `apply`. */
  get condition(): StoreCondition {
    const { state } = this.#auth;
    const { isCounting: isCountingQuotas, reliefRevision } = this.#quotas;
    const condition: { -readonly [name in keyof StoreCondition]: StoreCondition[name] } = {
      storedBytes: this.#storedBytes,
      alarms: this.#alarms.active,
      isAuthEnabled: state.isEnabled,
      authVersion: authVersionOf(state),
    };
    if (isCountingQuotas) condition.isCountingQuotas = true;
    if (reliefRevision > 0 && reliefRevision > this.#position.compactRevision)
      condition.reliefRevision = reliefRevision;
    return condition;
  }

  /**
   * The quotas, loaded at first use. A state machine that is opened only to serve one range request thus
   * avoids loading thousands of quotas.
   */
  get #quotas(): Quotas {
    return (this.#loadedQuotas ??= new Quotas(
      this.#view,
      this.#position.compactRevision,
      this.#keysPerCountCommand,
    ));
  }

  /**
   * Applies entries and fills `batch` with the changes and the new position. Entries at or before the current
   * position are skipped with empty outcomes, so a replay after a restart does no harm.
   *
   * The returned events point to the keys and large values in the requests, and hold copies of other values.
   * For speed, the keys of many puts are looked up in the store with one call.
   *
   * @throws {UnsupportedVersionError} An entry raises the cluster version above the maximum of this build.
   *   Then `batch` must not be written.
   */
  apply(entries: readonly CommittedEntry[], batch: StateBatch, options: ApplyOptions = {}): ApplyResult {
    const { awaitedIndexes, responseBytesMax = Infinity, steps } = options;
    invariant(!this.isUnfinished, "the steps of an unfinished entry are undone before it is applied again");
    const firstNewOffset = entries.findIndex((entry) => entry.index > this.#position.index);
    if (firstNewOffset === -1) return { ...NOTHING_APPLIED, outcomes: entries.map(() => []) };

    this.#cache.reclaim();
    const leases = new LeaseSession(this.#view);
    const undoLog = new UndoLog(this.#view, batch);
    const responseBudget = new ResponseBudget(responseBytesMax, options.unsentResponseBytes);
    // A large entry is written in several batches (steps). The effect hash must cover all its events. So
    // `writtenEventsChecksum` covers the events that earlier steps have written, and the entry's other events
    // begin at `entryEventsOffset` in the recorder. The checksum is never reset, because an entry with steps
    // is the last entry of its apply batch.
    let writtenEventsChecksum: Checksum | undefined;
    let entryEventsOffset = 0;
    const writeStep = (): void => {
      writtenEventsChecksum = extendChecksum(
        writtenEventsChecksum,
        this.#eventRecorder.encoded(entryEventsOffset),
      );
      entryEventsOffset = 0;
      this.#flushKeys(session, leases, undoLog);
      undoLog.endStep();
      steps!.write();
    };
    const session = new WriteSession(this.#position, {
      view: this.#countedView,
      recorder: this.#eventRecorder,
      attachments: leases,
      bulkDelete: { batch: undoLog, afterKeys: this.#bulkDeleteAfterKeys },
      steps: steps && { bytesMax: steps.bytesMax, write: writeStep },
    });
    session.layout = this.#layout;
    const quotas = this.#quotas;
    if (quotas.prefixes.size > 0) session.sizeListener = quotas;
    const membership = new MembershipSession(this.#membership, this.#clusterVersionMax);
    const outcomes: (readonly CommandOutcome[])[] = entries.slice(0, firstNewOffset).map(() => []);
    const effectHashes: number[] = [];
    const store: CommandStore = {
      session,
      leases,
      membership,
      alarms: this.#alarms,
      auth: this.#auth,
      quotas,
      storedBytes: this.#readableBytes,
      entry: entries[firstNewOffset]!,
      responseBudget,
      costs: undefined,
    };
    let position = this.#position;
    let firstUnprefetchedOffset = firstNewOffset;
    for (let entryOffset = firstNewOffset; entryOffset < entries.length; entryOffset += 1) {
      const entry = entries[entryOffset]!;
      if (entryOffset === firstUnprefetchedOffset) {
        const { keys, to } = collectPointKeys(entries, entryOffset);
        session.prefetch(keys);
        firstUnprefetchedOffset = to;
      }
      invariant(entry.index === position.index + 1, "entries are applied without a gap", {
        applied: position.index,
        index: entry.index,
      });
      entryEventsOffset = this.#eventRecorder.length;
      const firstLeaseChangeIndex = leases.changes.length;
      const firstAlarmChangeIndex = this.#alarms.changeCount;
      const { state: authBefore } = this.#auth;
      store.entry = entry;
      store.responseBudget = awaitedIndexes?.has(entry.index) === false ? undefined : responseBudget;
      const entryOutcomes = entry.commands.map((command) => runCommand(store, command));
      outcomes.push(entryOutcomes);
      const { index, term } = entry;
      const { revision, compactRevision } = session;
      const effectHash = chainEffects(quotas.chainChanges(position.effectHash), {
        index,
        revision,
        compactRevision,
        outcomes: entryOutcomes,
        writtenEvents: writtenEventsChecksum,
        events: this.#eventRecorder.encoded(entryEventsOffset),
        leases: encodeLeaseChanges(leases.changes.slice(firstLeaseChangeIndex)),
        alarms: this.#alarms.encodedChanges(firstAlarmChangeIndex),
        membership: membership.takeEffects(),
        auth: this.#auth.encodedSince(authBefore),
      });
      position = { index, term, revision, compactRevision, effectHash };
      effectHashes.push(effectHash);
      if (isBatchFull(session, responseBudget, options)) break;
    }
    this.#flushKeys(session, leases, batch);
    undoLog.finish();
    this.#alarms.flush(batch);
    this.#auth.flush(batch);
    quotas.flush(batch, position.compactRevision);
    storeStoredBytes(batch, this.#storedBytes);
    membership.flush(batch);
    storePosition(batch, position);
    this.#position = position;
    this.#leaseJournal.add(leases.changes, position.index);
    this.#membership = membership.membership;
    this.#markFormat(batch);
    if (session.hasSteps) storeFormat(batch, STATE_FORMAT);
    const { reported: reportedMembership } = membership;
    return new AppliedBatch(
      { outcomes, costs: store.costs, leases: leases.changes, effectHashes, membership: reportedMembership },
      session,
    );
  }

  #flushKeys(session: WriteSession, leases: LeaseSession, batch: StateBatch): void {
    this.#storedBytes += session.flush(batch) + leases.flush(batch);
    const { changedRows, removedSpans } = session;
    this.#countedView.applyChanges(changedRows, removedSpans);
    this.#cachedView.applyChanges(changedRows, removedSpans);
  }

  /** Puts the current position into `batch`, for a synced batch without other changes. */
  storePosition(batch: StateBatch): void {
    this.#markFormat(batch);
    storePosition(batch, this.#position);
  }

  /**
   * Serves a read from the store at the current position. The caller may keep the result, except for a
   * "slice" read (a part of a large range). The key-values of a slice point into the cache, and are valid
   * only until the next `apply` or `cache.reclaim`.
   *
   * @param budget The read budget. Slices and transactions subtract what they read from it. Default:
   *   unlimited.
   */
  read(command: ReadCommand, budget: RangeBudget = unlimitedBudget()): ReadOutcome {
    if (this.#auth.state.isEnabled) {
      const keysOfLease = (id: LeaseId): Iterable<Uint8Array> => new LeaseSession(this.#view).keysOf(id);
      const allLeaseIds = (): readonly LeaseId[] => this.leases().map(({ id }) => id);
      const context = { access: this.#auth.access, caller: command.caller, keysOfLease };
      const refusal = authorizeRead(context, command, allLeaseIds);
      if (refusal !== undefined) return { ok: false, error: refusal };
    }
    switch (command.kind) {
      case "slice":
        return this.#readSlice(command.request, budget);
      case "range":
      case "page":
      case "unread":
        return this.#readRange(command.request, command.kind);
      case "txn":
        return this.#readTxn(command.request, budget);
      case "leases": {
        // Leases are listed in the order of their grants. etcd lists them by expiry time, but in Quorate only
        // the leader knows the expiry times.
        const ids = [...this.leases()].sort((a, b) => a.sequence - b.sequence).map(({ id }) => id);
        return { ok: true, kind: "leases", response: { revision: this.#position.revision, ids } };
      }
      case "alarms": {
        const alarms = this.#alarms.ofType(command.type);
        return { ok: true, kind: "alarms", response: { revision: this.#position.revision, alarms } };
      }
      case "lease-access":
        return { ok: true, kind: "lease-access", response: { revision: this.#position.revision } };
      case "quotas": {
        const requester = { access: this.#auth.access, caller: command.caller };
        return {
          ok: true,
          kind: "quotas",
          response: quotaPage(this.#quotas, command.request, requester, this.#position),
        };
      }
      case "auth": {
        const quotaDigest = this.#quotas.liveDigest;
        const response = { revision: this.#position.revision, state: this.#auth.state, quotaDigest };
        return { ok: true, kind: "auth", response };
      }
      default:
        return assertNever(command);
    }
  }

  mayReadAndWrite(caller: Caller | undefined, range: RangeRequest): boolean {
    const { state, access } = this.#auth;
    if (!state.isEnabled) return true;
    return (access.checkRead(caller, range) ?? access.checkWrite(caller, range)) === undefined;
  }

  /** Every lease at the current position, in no particular order. O(leases). */
  leases(): readonly LeaseRecord[] {
    return storedLeases(this.#view);
  }

  /**
   * Returns the rows of the leases that entries after this log index have changed, or `undefined` if these
   * changes are no longer remembered.
   */
  leasesChangedAfter(index: number): ReturnType<LeaseJournal["rowsAfter"]> {
    return this.#leaseJournal.rowsAfter(index, this.#view);
  }

  /** The keys attached to a lease at the current position, ascending; none if there is no such lease. */
  leaseKeys(id: LeaseId): readonly Uint8Array[] {
    return storedLeaseKeys(this.#view, id);
  }

  /** Returns the keys of a lease, or `undefined` if their total size exceeds `bytesMax`. */
  leaseKeysIfSmall(id: LeaseId, bytesMax: number): readonly Uint8Array[] | undefined {
    return leaseKeysIfSmall(this.#view, id, bytesMax);
  }

  /** Yields the keys of a lease in chunks, as they are at the time of this call. */
  scanLeaseKeys(id: LeaseId): ReturnType<typeof scanLeaseKeys> {
    return scanLeaseKeys(this.#view, id);
  }

  /**
   * Begins HashKV up to `revision`; see {@link KeyValueHash}. Later changes and compactions don't affect it.
   *
   * @param revision 0: the current one.
   */
  hashKv(revision: Revision): KeyValueHashStart {
    const position = this.#position;
    const error = checkHash(revision, position);
    if (error !== undefined) return { ok: false, error };
    const upTo = revision === 0 ? position.revision : revision;
    return {
      ok: true,
      at: position,
      upTo,
      run: new KeyValueHash(this.#view, upTo, position.compactRevision),
    };
  }

  /**
   * Begins a hash over all key-values that are readable at `revision`. Unlike HashKV, this hash doesn't
   * depend on the compact revision. It covers exactly the rows that a read at `revision` needs.
   */
  hashState(revision: Revision): KeyValueHashStart {
    const position = this.#position;
    const error = checkHash(revision, position);
    if (error !== undefined) return { ok: false, error };
    const upTo = revision === 0 ? position.revision : revision;
    return { ok: true, at: position, upTo, run: new KeyValueHash(this.#view, upTo, upTo) };
  }

  /** Begins a hash over every row of this member. */
  hash(): IncrementalHash {
    return new StoreHash(this.#view);
  }

  /** All versions superseded at or before this revision are deleted on this member; -1 at first. */
  get physicallyCompacted(): Revision {
    return this.#compactionProgress.done;
  }

  /**
   * Does one step of the physical compaction. The deletions and the progress are put into `batch`, so that
   * the compaction continues after a restart. Each member compacts at its own pace, and reads are not
   * affected.
   *
   * @param budget 1 or more; see `compactEvents`.
   * @param compactRevision Pass a revision below the store's compact revision to keep more history, unless an
   *   earlier step has begun to delete that history.
   * @returns True if more steps are needed.
   */
  compactStep(batch: StateBatch, budget: number, compactRevision = this.#position.compactRevision): boolean {
    invariant(budget >= 1, "the budget of a compaction step is at least 1", { budget });
    if (this.#compactionProgress.done >= compactRevision) return false;
    const step = compactEvents(this.#view, batch, this.#compactionProgress, compactRevision, {
      budget,
      inlineBytesMax: this.#layout.updatedInlineBytesMax,
    });
    this.#compactionProgress = step.progress;
    this.#storedBytes -= step.freedBytes;
    this.#markFormat(batch);
    storeCompaction(batch, this.#compactionProgress);
    storeStoredBytes(batch, this.#storedBytes);
    return this.#compactionProgress.done < compactRevision;
  }

  /**
   * True once all keys of the store are counted, so that the background count (`countAhead`) has nothing left
   * to do.
   */
  get isCounted(): boolean {
    return this.#countedView.isCounted;
  }

  /** The number of all keys; `undefined` until `countAhead` has counted them. */
  get keyCount(): number | undefined {
    return this.#countedView.keyCount;
  }

  /** The bytes of all keys and their current values; `undefined` until `countAhead` has counted them. */
  get liveBytes(): number | undefined {
    return this.#countedView.liveBytes;
  }

  /** Counts about `readMax` more keys in advance, so that later commands need not count them. */
  countAhead(readMax: number): void {
    this.#countedView.countAhead(readMax);
  }

  /** Reads a range for the member's own statistics. It checks no permission. */
  inspect(request: RangeRequest): RangeResponse {
    return range(this.#countedView, request, this.#position.revision, true);
  }

  /**
   * Begins to measure the size of a key prefix and of its sub-prefixes, like `du`. See {@link prefixSizes}.
   */
  prefixSizes(prefix: Uint8Array, from: Uint8Array): Steps<PrefixSizes> {
    return prefixSizes(this.#countedView, prefix, from);
  }

  /**
   * Records the newest storage format version in the store. Called for the first batch that may hold rows in
   * that format.
   */
  #markFormat(batch: StateBatch): void {
    if (this.#format === STATE_FORMAT) return;
    storeFormat(batch, STATE_FORMAT);
    this.#format = STATE_FORMAT;
  }

  #readRange(request: RangeRequest, kind: "range" | "page" | "unread"): ReadOutcome {
    const error = checkRange(request, this.#position);
    if (error !== undefined) return { ok: false, error };
    const { revision } = this.#position;
    const response =
      kind === "unread"
        ? unreadResponse(request, revision)
        : range(this.#countedView, request, revision, kind === "range");
    return { ok: true, kind: "range", response };
  }

  #readSlice(request: RangeRequest, budget: RangeBudget): ReadOutcome {
    const error = checkRange(request, this.#position);
    if (error !== undefined) return { ok: false, error };
    const currentRevision = this.#position.revision;
    const sliceReader = this.isUnfinished ? readSliceBeforeUnfinishedEntry : rangeSlice;
    const slice = this.#cachedView.readZeroCopy(() =>
      sliceReader(this.#countedView, request, currentRevision, budget),
    );
    if (slice === undefined) {
      const run = new SortedRange(request, { view: this.#countedView, revisions: () => this.#position });
      return { ok: true, kind: "sorted-range", run };
    }
    if ("error" in slice) return { ok: false, error: slice.error };
    const { response, next } = slice;
    return next === undefined
      ? { ok: true, kind: "range", response }
      : { ok: true, kind: "range", response, next };
  }

  #readTxn(txn: TxnRequest, budget: RangeBudget): ReadOutcome {
    invariant(isReadOnlyTxn(txn), "a transaction that may write goes through the log");
    const bytesMax = Math.max(budget.bytes, READ_TXN_BUDGET_BYTES_MIN);
    if (Number.isFinite(budget.rows) && readsRanges(txn))
      return this.#beginStepwiseReadTxn(txn, budget, bytesMax);
    const { revision } = this.#position;
    const takenBranches = choosePath(this.#countedView, txn, revision);
    const error = checkTxn(
      this.#countedView,
      txn,
      takenBranches,
      this.#position,
      new LeaseSession(this.#view),
    );
    if (error !== undefined) return { ok: false, error };
    const responseBudget = new ResponseBudget(bytesMax);
    const response = runTxn(
      readOnlyTxnStore(this.#countedView, revision),
      txn,
      takenBranches,
      responseBudget,
    );
    budget.bytes -= responseBudget.requestedBytes;
    return { ok: true, kind: "txn", response };
  }

  #beginStepwiseReadTxn(txn: TxnRequest, budget: RangeBudget, bytesMax: number): ReadOutcome {
    const run = new ReadTxn(txn, {
      view: this.#countedView,
      revisions: () => this.#position,
      responseBytesMax: bytesMax,
    });
    const result = run.step(budget);
    if (result === undefined) return { ok: true, kind: "long-txn", run };
    return "error" in result ? { ok: false, ...result } : { ok: true, kind: "txn", ...result };
  }
}

/**
 * Whether the apply batch should end after this entry. A batch ends when it has processed the maximum rows or
 * bytes (`costMax`), or when half of a memory limit is used. The other half is a reserve for the last entry.
 * So that entry usually fits into one RocksDB batch, and its response can be read in full.
 */
function isBatchFull(
  session: WriteSession,
  responseBudget: ResponseBudget,
  { costMax, steps }: ApplyOptions,
): boolean {
  const { rows, bytes } = session.cost;
  if (costMax !== undefined && (rows >= costMax.rows || bytes >= costMax.bytes)) return true;
  if (steps !== undefined && (session.hasSteps || session.unwrittenBytes > steps.bytesMax / 2)) return true;
  return responseBudget.requestedBytes > responseBudget.bytesMax / 2;
}

/**
 * Reads a part of a range while a large entry is only partly written. The store already has rows of later
 * revisions, so even the applied revision is read like a past revision.
 */
function readSliceBeforeUnfinishedEntry(
  view: ReadView,
  request: RangeRequest,
  appliedRevision: Revision,
  budget: RangeBudget,
): ReturnType<typeof rangeSlice> {
  const historicalRequest = request.revision > 0 ? request : { ...request, revision: appliedRevision };
  const slice = rangeSlice(view, historicalRequest, (appliedRevision + 1) as Revision, budget);
  if (slice === undefined || "error" in slice) return slice;
  return { ...slice, response: { ...slice.response, revision: appliedRevision } };
}

function unlimitedBudget(): RangeBudget {
  return { bytes: Number.POSITIVE_INFINITY, rows: Number.POSITIVE_INFINITY };
}

function readOnlyTxnStore(view: ReadView, visibleRevision: Revision): TxnStore {
  const refuse = (): never => invariant(false, "a read-only transaction changes nothing") as never;
  return { view, visibleRevision, put: refuse, deleteRange: refuse };
}
