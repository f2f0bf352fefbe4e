import { binaryString, ByteArena, copyBytes, invariant, pushAll } from "@quorate/base";
import type { Deletion, BulkDeleteOptions } from "../overlay/batch-deletions";
import { changedPrefixes } from "./changed-prefixes";
import type { StoreRevisions } from "../transactions/checks";
import type { EventRecorder } from "../history/event-recorder";
import { decodeEventRow, tombstone } from "../rows/event-row";
import { historyRowBytes } from "../rows/history-row";
import { isEmptyRange, isSingleKey, upperBound } from "../model/key-range";
import type { LatestEntry } from "../overlay/latest-entry";
import {
  createRevisionOfLatest,
  isLeased,
  leaseOfLatest,
  liveKeyValueBytes,
  modRevisionOfLatest,
  readValueReference,
  valueBytesOfLatest,
  versionOfLatest,
} from "../rows/latest-row";
import type { BatchCost } from "../changes/merged-rows";
import type { TxnStore } from "../transactions/operation-runner";
import { OverlayView } from "../overlay/overlay-view";
import type { RemovedSpan } from "../changes/removed-keys";
import { RunningTxn } from "../transactions/running-txn";
import type { ChangedLatestRow } from "../changes/sorted-rows";
import type { TxnPath } from "../transactions/txn";
import {
  type DeleteRangeRequest,
  type DeleteRangeResponse,
  type Event,
  type KeyValue,
  type LeaseId,
  NO_LEASE,
  type PutRequest,
  type PutResponse,
  type Revision,
  type TxnRequest,
  type StoredVersion,
} from "../model/types";
import { decodeLatestVersion, withValue, withValues } from "../rows/stored-version";
import type { ValueLayout } from "../rows/value-layout";
import type { ReadView, Row, WriteBatch } from "../model/view";

/**
 * Records which keys are attached to each lease. MVCC stores the lease of a key, but not the keys of a lease.
 */
export interface LeaseAttachments {
  /**
   * Is called when the lease of `key` changes. Either lease may be `NO_LEASE`. The key is valid only during
   * the call.
   */
  onLeaseChange(key: Uint8Array, oldLease: LeaseId, newLease: LeaseId): void;
}

/** A listener that accounts for the bytes of keys and their current values. */
export interface KeySizeListener {
  /**
   * Is called for each put and each deleted key. The key is valid only during the call.
   *
   * @param bytesBefore The bytes of the key and its value before the change; 0 if the key didn't exist.
   * @param bytesAfter The bytes of the key and its value after the change; 0 if the key was deleted.
   * @param revisions The store's revisions before the command.
   */
  onResize(key: Uint8Array, bytesBefore: number, bytesAfter: number, revisions: StoreRevisions): void;
}

const NO_ATTACHMENTS: LeaseAttachments = { onLeaseChange: () => undefined };

/** Memory for the previous key-values of large deletions. */
const PREV_KV_ARENA = new ByteArena();

export interface WriteSessionDependencies {
  readonly view: ReadView;
  /** Encodes the session's events into rows of the `event` column. */
  readonly recorder: EventRecorder;
  /** Is told whenever the lease of a key changes. */
  readonly attachments?: LeaseAttachments;
  /**
   * Enables bulk deletions, which write their rows straight into the write batch that is later passed to
   * `flush`. That is faster and needs less memory. By default nothing is written before `flush`.
   */
  readonly bulkDelete?: BulkDeleteOptions;
  /** Enables writing in steps. By default all changes stay in memory until `flush`. */
  readonly steps?: WriteSteps | undefined;
}

/** Lets a session write its changes in steps, also in the middle of a command. */
export interface WriteSteps {
  /**
   * The maximum memory for unwritten changes. Above it, the session writes the changes so far as one step.
   */
  readonly bytesMax: number;
  /**
   * Writes one step. The implementation must call the session's `flush`, and write the resulting batch to the
   * store.
   */
  write(): void;
}

/**
 * A value that a put with `ignore_value` has stored again in the key's new version. `bytes` is the value's
 * length.
 */
export interface RewrittenValue {
  readonly key: Uint8Array;
  readonly bytes: number;
}

/** The memory overhead of one change, in addition to its key, its event and the row that it supersedes. */
const CHANGE_OVERHEAD_BYTES = 128;

/** How many changes of each kind a batch makes. */
export interface ChangeCounts {
  readonly puts: number;
  readonly deletes: number;
}

/**
 * The changes of one apply batch. Commands run one after another, each between `beginCommand` and
 * `endCommand`. A command that changes something takes the next main revision, and numbers its changes with
 * sub revisions from 0.
 *
 * The session keeps references to the keys and large values of requests, and copies small values. Nothing is
 * written before `flush`, except by large deletions and by {@link WriteSteps}.
 */
export class WriteSession implements TxnStore, StoreRevisions {
  #overlay: OverlayView;
  readonly #recorder: EventRecorder;
  readonly #leaseAttachments: LeaseAttachments;
  readonly #events: Event[] = [];
  readonly #supersededRows: (Uint8Array | undefined)[] = [];
  /** The number of keys that were deleted in bulk. Their events have no objects in `#events`. */
  #bulkDeleteCount = 0;
  /**
   * Copies of all event rows of the batch. They are kept only after a bulk deletion, whose events are missing
   * from `#events`.
   */
  readonly #eventRows: Row[] = [];
  #revision: Revision;
  #compactRevision: Revision;
  #nextSubRevision = 0;
  /**
   * The listener that is notified of the size change of each key that is put or deleted after this field is
   * set.
   */
  sizeListener: KeySizeListener | undefined;
  /**
   * The values that puts with `ignore_value` have written again. The list grows until the session's owner
   * resets this field to `undefined`.
   */
  rewrittenValues: RewrittenValue[] | undefined;
  /** The memory used by the changes that aren't written yet, not counting their encoded events. */
  #unwrittenChangeBytes = 0;
  /**
   * The change counts and key prefixes of the parts of a large batch that were already written to the store.
   */
  #writtenSteps: { readonly counts: ChangeCounts; readonly prefixes: readonly string[] } | undefined;
  #runningTxn: RunningTxn | undefined;

  constructor(
    startRevisions: StoreRevisions,
    private readonly dependencies: WriteSessionDependencies,
  ) {
    this.#overlay = new OverlayView(dependencies.view, dependencies.bulkDelete);
    this.#recorder = dependencies.recorder;
    this.#leaseAttachments = dependencies.attachments ?? NO_ATTACHMENTS;
    this.#revision = startRevisions.revision;
    this.#compactRevision = startRevisions.compactRevision;
  }

  /** The store with the changes of earlier commands. */
  get view(): ReadView {
    return this.#overlay;
  }

  /** The revision of the last finished command that changed something. */
  get revision(): Revision {
    return this.#revision;
  }

  get compactRevision(): Revision {
    return this.#compactRevision;
  }

  /** The revision that a read sees now. It rises by one after the first change of the running command. */
  get visibleRevision(): Revision {
    return this.#nextSubRevision > 0 ? this.#nextRevision : this.#revision;
  }

  /** True in the middle of a transaction that changes some key twice. */
  get changesKeyTwice(): boolean {
    return (
      this.#runningTxn !== undefined &&
      this.#nextSubRevision > 0 &&
      this.#runningTxn.keysChangedTwice.length > 0
    );
  }

  /**
   * True if the batch was too large for memory, and a part of it is already written. Its events must then be
   * read from the store.
   */
  get hasSteps(): boolean {
    return this.#writtenSteps !== undefined;
  }

  /** The memory of the changes that are not written yet. */
  get unwrittenBytes(): number {
    return this.#unwrittenChangeBytes + this.#recorder.length;
  }

  /**
   * All events of the batch, ordered by main and sub revision. After a bulk deletion, the events are
   * available only after `flush`, and each access decodes them again.
   */
  get events(): readonly Event[] {
    invariant(!this.hasSteps, "the events of a batch in steps are read from the store");
    if (this.#bulkDeleteCount === 0) return this.#events;
    return this.#eventRows.flatMap(({ key, value }) => decodeEventRow(key, value));
  }

  /**
   * For each of `events`, the row of `latest` that it superseded. The array is empty after a bulk deletion.
   */
  get supersededRows(): readonly (Uint8Array | undefined)[] {
    return this.#bulkDeleteCount === 0 ? this.#supersededRows : [];
  }

  get counts(): ChangeCounts {
    let { puts, deletes } = this.#writtenSteps?.counts ?? { puts: 0, deletes: 0 };
    for (const { kind } of this.#events) {
      if (kind === "put") puts += 1;
      else deletes += 1;
    }
    return { puts, deletes: deletes + this.#bulkDeleteCount };
  }

  /** The rows and bytes that the session's commands have read or changed so far. */
  get cost(): Readonly<BatchCost> {
    const { rows, bytes } = this.#overlay.cost;
    return { rows, bytes: bytes + this.#recorder.length };
  }

  /** The rows of `latest` that `flush` writes. */
  get changedRows(): readonly ChangedLatestRow[] {
    return this.#overlay.changes.latestRows;
  }

  /** The keys that were deleted in bulk. `changedRows` doesn't include them. */
  get removedSpans(): readonly RemovedSpan[] {
    return this.#overlay.entries.removed.spans;
  }

  /**
   * A short summary of the changed keys: a few prefixes, as binary strings. Each changed key starts with one
   * of them.
   */
  get changedPrefixes(): readonly string[] {
    const keyStrings = this.changedRows.map(({ key }) => binaryString(key));
    for (const span of this.removedSpans) pushAll(keyStrings, span.names);
    pushAll(keyStrings, this.#writtenSteps?.prefixes ?? []);
    return changedPrefixes(keyStrings);
  }

  /** Sets the layout that decides which values are stored inline, for all puts from now on. */
  set layout(layout: ValueLayout) {
    this.#overlay.changes.layout = layout;
  }

  /**
   * Loads the keys that the next commands need, with batched lookups. Pass the keys in the order in which the
   * commands will use them, which is fastest.
   */
  prefetch(keys: readonly Uint8Array[]): void {
    this.#overlay.entries.prefetch(keys);
  }

  beginCommand(): void {
    this.#runningTxn = undefined;
    this.#nextSubRevision = 0;
  }

  endCommand(): void {
    this.#revision = this.visibleRevision;
    this.#nextSubRevision = 0;
  }

  /** Must be called before the first change of a transaction. */
  beginTxn(request: TxnRequest, path: TxnPath): void {
    this.#runningTxn = new RunningTxn(request, path);
  }

  /** Puts a key. The request must have passed `checkPut`. */
  put(request: PutRequest): PutResponse {
    this.#writeStepIfDue();
    const main = this.#nextRevision;
    const entry = this.#overlay.entries.getOrLoad(request.key);
    const oldRow = entry.row;
    const createRevision = oldRow === undefined ? main : createRevisionOfLatest(oldRow);
    const version = oldRow === undefined ? 1 : versionOfLatest(oldRow) + 1;
    const oldLease = oldRow === undefined ? NO_LEASE : leaseOfLatest(oldRow);
    const lease = oldRow !== undefined && request.ignoreLease ? oldLease : request.lease;
    const needsOldValue = request.prevKv || request.ignoreValue;
    const oldKv = oldRow !== undefined && needsOldValue ? this.#readKeyValue(entry.key, oldRow) : undefined;
    const value = oldKv !== undefined && request.ignoreValue ? oldKv.value : request.value;
    if (request.ignoreValue) {
      this.rewrittenValues ??= [];
      this.rewrittenValues.push({ key: entry.key, bytes: value.length });
    }

    const kv = { key: entry.key, createRevision, modRevision: main, version, value, lease };
    kv.value = this.#overlay.changes.put(entry, kv, this.#nextSubRevision);
    if (lease !== oldLease) this.#leaseAttachments.onLeaseChange(entry.key, oldLease, lease);
    this.sizeListener?.onResize(
      entry.key,
      liveKeyValueBytes(entry.key, oldRow),
      entry.key.length + value.length,
      this,
    );
    this.#recordEvent("put", entry, kv);
    if (this.#runningTxn !== undefined) this.#runningTxn.puts += 1;
    const prevKv = request.prevKv ? oldKv : undefined;
    return { revision: main, prevKv };
  }

  deleteRange(request: DeleteRangeRequest): DeleteRangeResponse {
    this.#writeStepIfDue();
    const previousVersions: StoredVersion[] = [];
    let deletedCount = 0;
    const deleteEntry = (entry: LatestEntry): void => {
      if (entry.row === undefined) return;
      // If this same command has put the value, it must be read now, because it can't be read after the
      // deletion.
      const wasPutByThisCommand = entry.changedAtRevision === this.#nextRevision;
      const version = decodeLatestVersion(entry.key, entry.row);
      if (request.prevKv)
        previousVersions.push(wasPutByThisCommand ? withValue(this.#overlay, version) : version);
      this.#delete(entry, entry.row);
      deletedCount += 1;
    };
    if (isSingleKey(request)) deleteEntry(this.#overlay.entries.getOrLoad(request.key));
    else if (!isEmptyRange(request)) {
      const onBulkDeleted = (key: Uint8Array, row: Uint8Array): void => {
        if (request.prevKv)
          previousVersions.push(decodeLatestVersion(PREV_KV_ARENA.copy(key), PREV_KV_ARENA.copy(row)));
        this.#recordBulkDelete(key, row);
        deletedCount += 1;
      };
      const deletion = this.#createDeletion(deleteEntry, onBulkDeleted);
      for (let from: Uint8Array | undefined = request.key; from !== undefined;) {
        this.#writeStepIfDue();
        from = this.#overlay.deletions.deleteRange(
          from,
          upperBound(request),
          deletion,
          () => this.#isStepDue,
        );
      }
    }
    return {
      revision: this.visibleRevision,
      deleted: deletedCount,
      prevKvs: withValues(this.#overlay, previousVersions),
    };
  }

  /** Deletes keys, given as sorted binary strings. Missing keys are ignored. */
  deleteKeys(keyStrings: readonly string[]): void {
    this.#writeStepIfDue();
    const deleteEntry = (entry: LatestEntry): void => {
      if (entry.row !== undefined) this.#delete(entry, entry.row);
    };
    const onBulkDeleted = (key: Uint8Array, row: Uint8Array): void => this.#recordBulkDelete(key, row);
    this.#overlay.deletions.deleteKeys(keyStrings, this.#createDeletion(deleteEntry, onBulkDeleted));
  }

  #createDeletion(onEntry: Deletion["onEntry"], onBulkDeleted: Deletion["onBulkDeleted"]): Deletion {
    return { main: this.#nextRevision, onEntry, onBulkDeleted };
  }

  /** Logical compaction: reads below `revision` fail from now on. `compactEvents` deletes the rows later. */
  compact(revision: Revision): void {
    this.#compactRevision = revision;
  }

  /**
   * Advances to a later revision, between two commands. All earlier revisions count as compacted, so that no
   * watcher can continue across the skipped revisions.
   */
  jumpTo(revision: Revision): void {
    this.#compactRevision = revision;
    this.#revision = revision;
  }

  /**
   * Puts every change into `batch`.
   *
   * @returns By how many bytes the store grows; may be negative.
   */
  flush(batch: WriteBatch): number {
    const growthBytes = this.#overlay.flush(batch);
    if (this.#bulkDeleteCount === 0 || this.hasSteps) return growthBytes + this.#recorder.flush(batch);
    const putAndKeepCopy = (column: "event", key: Uint8Array, value: Uint8Array): void => {
      this.#eventRows.push({ key: copyBytes(key), value: copyBytes(value) });
      batch.put(column, key, value);
    };
    return growthBytes + this.#recorder.flush({ put: putAndKeepCopy });
  }

  get #isStepDue(): boolean {
    const { steps } = this.dependencies;
    return steps !== undefined && this.unwrittenBytes > steps.bytesMax;
  }

  /**
   * Writes the changes so far to the store if they exceed the memory limit for one step, and continues with
   * an empty overlay.
   */
  #writeStepIfDue(): void {
    if (!this.#isStepDue) return;
    const { steps, view, bulkDelete } = this.dependencies;
    const { cost } = this;
    const { layout } = this.#overlay.changes;
    const entriesToCarryOver = this.#entriesThatMayChangeAgain();
    this.#writtenSteps = { counts: this.counts, prefixes: this.changedPrefixes };
    steps!.write();
    this.#overlay = new OverlayView(view, bulkDelete, cost);
    this.#overlay.changes.layout = layout;
    for (const entry of entriesToCarryOver) this.#overlay.entries.carryOver(entry);
    this.#events.length = 0;
    this.#supersededRows.length = 0;
    this.#bulkDeleteCount = 0;
    this.#unwrittenChangeBytes = 0;
  }

  /**
   * Returns the in-memory entries of the keys that the running transaction has changed and may change again.
   *
   * Such a key may have a large value that the transaction will replace. The value's event row is then marked
   * as unreferenced now, because the row can't be changed once it is written.
   */
  #entriesThatMayChangeAgain(): readonly LatestEntry[] {
    const txn = this.#runningTxn;
    if (txn === undefined) return [];
    const main = this.#nextRevision;
    return txn.keysChangedTwice.flatMap(({ key, putsBeforeLast }) => {
      const entry = this.#overlay.entries.getOrLoad(key);
      if (entry.changedAtRevision !== main) return [];
      if (entry.changed && entry.holdsValue && txn.puts <= putsBeforeLast)
        this.#recorder.dropValue(main, readValueReference(entry.row!).sub);
      return entry;
    });
  }

  get #nextRevision(): Revision {
    return (this.#revision + 1) as Revision;
  }

  #readKeyValue(key: Uint8Array, row: Uint8Array): KeyValue {
    return withValue(this.#overlay, decodeLatestVersion(key, row));
  }

  #delete(entry: LatestEntry, row: Uint8Array): void {
    const main = this.#nextRevision;
    const lease = leaseOfLatest(row);
    this.#overlay.changes.delete(entry, main);
    if (lease !== NO_LEASE) this.#leaseAttachments.onLeaseChange(entry.key, lease, NO_LEASE);
    this.sizeListener?.onResize(entry.key, liveKeyValueBytes(entry.key, row), 0, this);
    this.#recordEvent("delete", entry, tombstone(entry.key, main));
  }

  /** Records the event of a stored row that the overlay has already deleted in bulk. */
  #recordBulkDelete(key: Uint8Array, row: Uint8Array): void {
    const supersededRevision = modRevisionOfLatest(row);
    const historyBytes = historyRowBytes(key, valueBytesOfLatest(row));
    const metadata = {
      main: this.#nextRevision,
      sub: this.#nextSubRevision,
      supersededRevision,
      historyBytes,
    };
    if (isLeased(row)) this.#leaseAttachments.onLeaseChange(key, leaseOfLatest(row), NO_LEASE);
    this.sizeListener?.onResize(key, liveKeyValueBytes(key, row), 0, this);
    this.#recorder.appendDelete(key, metadata);
    this.#unwrittenChangeBytes += CHANGE_OVERHEAD_BYTES + key.length + row.length;
    this.#bulkDeleteCount += 1;
    this.#nextSubRevision += 1;
  }

  #recordEvent(kind: Event["kind"], entry: LatestEntry, kv: KeyValue): void {
    const event: Event = {
      kind,
      main: this.#nextRevision,
      sub: this.#nextSubRevision,
      kv,
      supersededRevision: entry.supersededRevision,
      historyBytes: entry.historyBytes,
    };
    this.#events.push(event);
    this.#supersededRows.push(entry.supersededRow);
    this.#recorder.append(event, entry);
    this.#unwrittenChangeBytes +=
      CHANGE_OVERHEAD_BYTES + entry.key.length + (entry.supersededRow?.length ?? 0);
    this.#nextSubRevision += 1;
  }
}
