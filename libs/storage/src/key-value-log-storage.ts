import { hexId, invariant } from "@quorate/base";
import type {
  Configuration,
  Entry,
  EntryId,
  HardState,
  LogIndex,
  LogRestart,
  MemberId,
  SnapshotHead,
  Term,
} from "@quorate/raft";
import { INITIAL_ACTIVE_COLUMN, columnOf, otherColumn } from "./entry-columns";
import { EmptyLogError, StorageIdentityError } from "./errors";
import type { KeyValueBatch, KeyValueStore } from "./key-value-store";
import { LogReader, type LogReaderOptions } from "./log-reader";
import {
  encodeConfigurationRow,
  entryKey,
  encodeEntryRow,
  encodeHardStateRow,
  encodeIdentityRow,
  LOG_FORMAT,
  META_KEYS,
  encodeNumbersRow,
  termRunKey,
  encodeActiveColumnRow,
  type LogColumn,
} from "./log-rows";
import type {
  LogCompacted,
  LogExtent,
  LogIdentity,
  LogPosition,
  LogStart,
  LogStorage,
  LogWrite,
} from "./log-storage";
import { migrateLog } from "./migrations/one-column-log";

/**
 * The size of the reusable buffer in which an entry's row is encoded. It fits the row of a full batch of
 * proposals. Reuse is safe because a write batch copies the row at once.
 */
const SCRATCH_ROW_BYTES = 1280 * 1024;
let scratchRow: Uint8Array | undefined;

/** The data with which a new member's log is created. */
export interface LogBootstrap {
  readonly identity: LogIdentity;
  /** The membership before the first entry. */
  readonly configuration: Configuration;
}

/** The member that the caller expects in a log. */
export interface ExpectedLogOwner {
  readonly clusterId: bigint;
  readonly memberId: MemberId;
}

export type KeyValueLogStorageOptions = LogReaderOptions;

/**
 * A {@link LogStorage} on a {@link KeyValueStore} that nothing else uses. `log-rows.ts` describes the rows.
 *
 * Invariants: there is no gap between `compacted` and the last entry. The term runs (ranges of entries with
 * the same term) give the term of every entry. All rows of one `append` are in one synced batch, so a crash
 * never leaves a partial append.
 */
export class KeyValueLogStorage implements LogStorage {
  readonly start: LogStart;
  readonly #store: KeyValueStore<LogColumn>;
  readonly #reader: LogReader;
  readonly #batch: KeyValueBatch<LogColumn>;
  /** The last entry that log compaction has removed. */
  #compacted: EntryId;
  #compactedChainHash: number;
  #lastIndex: number;
  /**
   * The chain hash (a running hash over all entries) at the last entry. It is `undefined` after a truncation,
   * until the getter `last` reads it from the store.
   */
  #lastChainHash: number | undefined;
  /** The term and index of the first entry of each term in the log, in ascending order. */
  #termRuns: readonly EntryId[];

  private constructor(store: KeyValueStore<LogColumn>, reader: LogReader, start: LogStart) {
    this.start = start;
    this.#store = store;
    this.#reader = reader;
    this.#batch = store.batch();
    this.#compacted = start.compacted;
    this.#compactedChainHash = start.compactedChain;
    this.#lastIndex = start.tail.at(-1)?.index ?? start.compacted.index;
    this.#lastChainHash = start.tail.at(-1)?.chain ?? start.compactedChain;
    this.#termRuns = start.termRuns;
  }

  /**
   * Writes a new member's log and opens it. From then on the log owns the store.
   *
   * @throws {StorageIdentityError} The store already holds a log.
   */
  static create(
    options: KeyValueLogStorageOptions,
    store: KeyValueStore<LogColumn>,
    bootstrap: LogBootstrap,
  ): KeyValueLogStorage {
    const { identity: existingIdentity } = new LogReader(options, store).readOwner();
    if (existingIdentity !== undefined) {
      throw new StorageIdentityError(
        `Cannot create a member in ${options.location}: it holds ${describeMember(existingIdentity)} already. ` +
          `Start that member instead, or choose another directory`,
      );
    }
    const { identity, configuration } = bootstrap;
    const batch = store.batch();
    batch.put(
      "meta",
      META_KEYS.configuration,
      encodeConfigurationRow(META_KEYS.configuration, configuration),
    );
    batch.put("meta", META_KEYS.compacted, encodeNumbersRow(META_KEYS.compacted, [0, 0, 0]));
    const hardState: HardState = { term: 0 as Term, vote: undefined, commit: 0 as LogIndex };
    batch.put("meta", META_KEYS.hardState, encodeHardStateRow(META_KEYS.hardState, hardState));
    batch.put("meta", META_KEYS.incarnation, encodeNumbersRow(META_KEYS.incarnation, [0]));
    batch.put("meta", META_KEYS.identity, encodeIdentityRow(META_KEYS.identity, identity, LOG_FORMAT));
    batch.put("meta", META_KEYS.turn, encodeActiveColumnRow(META_KEYS.turn, INITIAL_ACTIVE_COLUMN));
    batch.write({ sync: true });
    return KeyValueLogStorage.open(options, store);
  }

  /**
   * Opens the log in `store`. From then on the log owns the store. Reads only the newest entries, and one row
   * for each term in the log.
   *
   * @throws {StorageIdentityError} The store holds no member, or not the expected one.
   * @throws {StorageFormatError} A newer version wrote the log. Nothing was changed.
   * @throws {StorageCorruptionError} A row is missing or corrupt.
   */
  static open(
    options: KeyValueLogStorageOptions,
    store: KeyValueStore<LogColumn>,
    expectedOwner?: ExpectedLogOwner,
  ): KeyValueLogStorage {
    const reader = new LogReader(options, store);
    const { format = LOG_FORMAT, identity } = reader.readOwner();
    if (identity === undefined) {
      throw new EmptyLogError(
        `Cannot open the log in ${options.location}: there is no member in it. A member that lost its directory must ` +
          `be removed from the cluster and added as a new one; never start it again under its old id`,
      );
    }
    assertExpectedOwner(options.location, identity, expectedOwner);
    migrateLog(store, identity, format);
    const start = reader.start(identity);
    const batch = store.batch();
    batch.put("meta", META_KEYS.incarnation, encodeNumbersRow(META_KEYS.incarnation, [start.incarnation]));
    batch.write({ sync: true });
    return new KeyValueLogStorage(store, reader, start);
  }

  get extent(): LogExtent {
    return { compacted: this.#compacted, chain: this.#compactedChainHash, last: this.#lastIndex as LogIndex };
  }

  sizeBytes(): number {
    return this.#store.sizeBytes();
  }

  get last(): LogPosition {
    const index = this.#lastIndex as LogIndex;
    if (index === this.#compacted.index) return { at: this.#compacted, chain: this.#compactedChainHash };
    this.#lastChainHash ??= this.#reader.entries(index, index, 1)[0]!.chain;
    return { at: { term: this.#termRuns.at(-1)!.term, index }, chain: this.#lastChainHash };
  }

  markAnchored(): void {
    const batch = this.#store.batch();
    batch.put("meta", META_KEYS.anchored, encodeNumbersRow(META_KEYS.anchored, [1]));
    batch.write({ sync: true });
  }

  append(writes: readonly LogWrite[]): void {
    for (const write of writes) {
      if (write.restart !== undefined) this.#restartAtSnapshot(write.restart);
      if (write.truncateFrom !== undefined) this.#truncate(write.truncateFrom);
      for (const entry of write.entries) this.#append(entry);
      if (write.hardState !== undefined) {
        this.#batch.put(
          "meta",
          META_KEYS.hardState,
          encodeHardStateRow(META_KEYS.hardState, write.hardState),
        );
      }
    }
    // If the write throws, this object's fields are ahead of the disk, so the object must not be used again.
    if (this.#batch.size > 0) this.#batch.write({ sync: true });
  }

  changeCluster(identity: LogIdentity, write: LogWrite): void {
    invariant(this.#batch.size === 0, "nothing else is in the batch that changes the owner of a log");
    this.#batch.put("meta", META_KEYS.identity, encodeIdentityRow(META_KEYS.identity, identity, LOG_FORMAT));
    this.append([write]);
  }

  read(from: LogIndex, to: LogIndex, bytesMax: number): Entry[] {
    // A compaction removed the entries after they were requested.
    if (from <= this.#compacted.index) return [];
    invariant(to <= this.#lastIndex, "only entries in the log are read", { to, lastIndex: this.#lastIndex });
    return this.#reader.entries(from, to, bytesMax);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#store[Symbol.asyncDispose]();
  }

  compact(upTo: LogIndex, configuration: Configuration, entriesMax: number): LogCompacted {
    const targetIndex = Math.min(upTo, this.#compacted.index + entriesMax) as LogIndex;
    if (targetIndex > this.#compacted.index) {
      invariant(targetIndex <= this.#lastIndex, "only what is in the log is removed", {
        target: targetIndex,
        last: this.#lastIndex,
      });
      invariant(this.#batch.size === 0, "a compaction step has its own batch");
      const [lastRemovedEntry] = this.#reader.entries(targetIndex, targetIndex, 1);
      this.#removeUpTo({ ...lastRemovedEntry!, configuration });
      const { from, column } = this.#reader.activeColumn;
      const emptiedColumn = targetIndex >= from - 1 && otherColumn(column);
      if (emptiedColumn) this.#switchColumn(this.#batch);
      this.#batch.write({ sync: true });
      // The emptied column is cleared only after the batch is written, because clearing is not synced. In
      // this order a crash may leave compacted entries in the column, but it can't lose entries that the log
      // still needs.
      if (emptiedColumn) this.#store.clearRange(emptiedColumn, entryKey(0), entryKey(targetIndex + 1));
    }
    return { at: this.#compacted, chain: this.#compactedChainHash };
  }

  #restartAtSnapshot({ snapshot, keepsEntries }: LogRestart): void {
    invariant(snapshot.index >= this.#compacted.index, "a log never begins earlier than it did", {
      snapshot: snapshot.index,
      compacted: this.#compacted.index,
    });
    if (keepsEntries) return this.#removeUpTo(snapshot);
    if (this.#lastIndex > this.#compacted.index) this.#truncate((this.#compacted.index + 1) as LogIndex);
    this.#setLogStart(snapshot);
    this.#lastIndex = snapshot.index;
  }

  /**
   * Removes the entries up to and including `lastRemovedEntry`. The first remaining entry gets a term run (a
   * row that records its term), so that the log always knows the term of its first entry.
   */
  #removeUpTo(lastRemovedEntry: SnapshotHead): void {
    const firstRemainingIndex = lastRemovedEntry.index + 1;
    const remainingTermRuns = this.#termRuns.filter((run) => run.index >= firstRemainingIndex);
    for (const run of this.#termRuns)
      if (run.index < firstRemainingIndex) this.#batch.del("meta", termRunKey(run.index));
    const lastRemovedTermRun = this.#termRuns.findLast((run) => run.index < firstRemainingIndex);
    if (
      firstRemainingIndex <= this.#lastIndex &&
      remainingTermRuns[0]?.index !== firstRemainingIndex &&
      lastRemovedTermRun !== undefined
    ) {
      const key = termRunKey(firstRemainingIndex);
      this.#batch.put("meta", key, encodeNumbersRow(key, [lastRemovedTermRun.term]));
      remainingTermRuns.unshift({ term: lastRemovedTermRun.term, index: firstRemainingIndex as LogIndex });
    }
    this.#termRuns = remainingTermRuns;
    this.#setLogStart(lastRemovedEntry);
  }

  /** Switches the active column: new entries go to the other of the two entry columns from now on. */
  #switchColumn(batch: KeyValueBatch<LogColumn>): void {
    const activeColumn = { from: this.#lastIndex + 1, column: otherColumn(this.#reader.activeColumn.column) };
    batch.put("meta", META_KEYS.turn, encodeActiveColumnRow(META_KEYS.turn, activeColumn));
    this.#reader.activeColumn = activeColumn;
  }

  /** Stores the new beginning of the log. */
  #setLogStart({ term, index, chain, configuration }: SnapshotHead): void {
    this.#batch.put("meta", META_KEYS.compacted, encodeNumbersRow(META_KEYS.compacted, [term, index, chain]));
    this.#batch.put(
      "meta",
      META_KEYS.configuration,
      encodeConfigurationRow(META_KEYS.configuration, configuration),
    );
    this.#compacted = { term, index };
    this.#compactedChainHash = chain;
  }

  /**
   * Removes the entries at and after the index `from`. Deletes key by key, because a batch can't hold a range
   * delete. That is cheap, because the conflicting suffix of a Raft log is short.
   */
  #truncate(from: LogIndex): void {
    invariant(from > this.#compacted.index, "only entries after the compacted one are dropped", { from });
    for (let index = from as number; index <= this.#lastIndex; index += 1)
      this.#batch.del(columnOf(this.#reader.activeColumn, index), entryKey(index));
    if (from > this.#lastIndex) return;
    this.#lastIndex = from - 1;
    this.#lastChainHash = undefined;
    for (const run of this.#termRuns) {
      if (run.index >= from) this.#batch.del("meta", termRunKey(run.index));
    }
    this.#termRuns = this.#termRuns.filter((run) => run.index < from);
  }

  #append(entry: Entry): void {
    invariant(entry.index === this.#lastIndex + 1, "entries are appended without a gap", {
      index: entry.index,
      lastIndex: this.#lastIndex,
    });
    const lastTerm = this.#termRuns.at(-1)?.term ?? this.#compacted.term;
    invariant(entry.term >= lastTerm, "terms never fall along the log", { term: entry.term, lastTerm });
    const key = entryKey(entry.index);
    this.#batch.put(
      columnOf(this.#reader.activeColumn, entry.index),
      key,
      encodeEntryRow(key, entry, (scratchRow ??= new Uint8Array(SCRATCH_ROW_BYTES))),
    );
    this.#lastIndex = entry.index;
    this.#lastChainHash = entry.chain;
    if (this.#termRuns.length > 0 && entry.term === lastTerm) return;
    const runKey = termRunKey(entry.index);
    this.#batch.put("meta", runKey, encodeNumbersRow(runKey, [entry.term]));
    this.#termRuns = [...this.#termRuns, { term: entry.term, index: entry.index }];
  }
}

function assertExpectedOwner(
  location: string,
  identity: LogIdentity,
  expected: ExpectedLogOwner | undefined,
): void {
  if (expected === undefined) return;
  if (identity.clusterId === expected.clusterId && identity.memberId === expected.memberId) return;
  throw new StorageIdentityError(
    `Cannot open the log in ${location}: it holds ${describeMember(identity)}, but member ` +
      `${hexId(expected.memberId)} of cluster ${hexId(expected.clusterId)} was to be started. ` +
      `Check which data directory belongs to this member`,
  );
}

function describeMember(identity: LogIdentity): string {
  const { memberId, memberName, clusterId, clusterName } = identity;
  return `member ${hexId(memberId)} ("${memberName}") of cluster ${hexId(clusterId)} ("${clusterName}")`;
}
