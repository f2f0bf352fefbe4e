import { copyBytes, invariant, utf8 } from "@quorate/base";
import {
  VALUE_LAYOUT,
  type ValueLayout,
  decodeEventRow,
  EVENT_ROW_BYTES,
  EventRecorder,
  KeyValueHash,
  ReplaySession,
  rollbackTo,
  type Event,
  type IncrementalHash,
  type Revision,
} from "@quorate/mvcc";
import { withoutTokenKey } from "../auth-row";
import { CLUSTER_VERSION_MAX } from "../cluster-version";
import { RESTORED_REVISION_MAX } from "../last-revision";
import { CHANGED_LEASES } from "../lease-journal";
import { loadMembership, storeMembership } from "../membership/membership-row";
import {
  STATE_FORMAT,
  loadFormat,
  loadPosition,
  storeFormat,
  storePosition,
  storeStoredBytes,
} from "../meta-rows";
import { StateMachine } from "../state-machine";
import { COLUMN_USES, DATA_COLUMNS, isStateColumn, type StateColumn } from "../columns";
import type { AppliedPosition } from "../types";
import { countStoredBytesInSteps } from "../stored-bytes";
import { bootstrapMembership, type RestoreBootstrap } from "./restore-bootstrap";
import { ReplacedRows } from "./replaced-rows";
import { replaceAccess, type AuthAndQuotas } from "./restored-access";
import { repairLeases } from "./restored-leases";
import { recountQuotas } from "./restored-quotas";
import { STEP_ROWS, type RestoredRows, type RestoringStore } from "./restoring-store";

/**
 * The maximum number and total size of the changes that are replayed together. That many take some
 * milliseconds. A transaction is never split, so it may exceed these limits.
 */
const REPLAY_LIMITS = { changes: 2000, bytes: 4 * 1024 * 1024 };

/** The columns that `finish` rewrites. Their size can be counted only after that. */
const REPAIRED_COLUMNS: readonly StateColumn[] = ["lease"];
/** The columns whose size is summed up while their rows are restored. */
const INCREMENTALLY_COUNTED_COLUMNS = DATA_COLUMNS.filter((column) => !REPAIRED_COLUMNS.includes(column));

/** Thrown when the requested state can't be built from the given backups. */
export class RestoreError extends Error {
  override readonly name = "RestoreError";
  readonly code = "restore";
}

export interface StateRestorerOptions {
  /** The requested revision. */
  readonly target: number;
  /** If set, replaces the users, roles and quotas of the last backup. */
  readonly access?: AuthAndQuotas | undefined;
  /** The size limits that decide where a value is stored. See `StateMachineOptions`. */
  readonly layout?: ValueLayout;
}

/**
 * Restores the state at one revision from a full backup and the incremental ones after it:
 *
 * ```text
 *   begin("full")  rows…  end()      begin("incremental")  rows…  end()      …      finish()
 * ```
 *
 * The rows of the full backup are copied. The changes of an incremental one are replayed, and its leases and
 * compact revision replace the old ones. Members have different batches, so an incremental backup may begin
 * with changes that are already there.
 *
 * The state is valid only after `finish` has returned. After an exception the store must be deleted.
 */
export class StateRestorer {
  readonly #store: RestoringStore;
  readonly #targetRevision: Revision;
  /** If set, these users, roles and quotas replace those of the last backup. */
  readonly #access: AuthAndQuotas | undefined;
  readonly #layout: ValueLayout;
  readonly #recorder = new EventRecorder({ rowBytesMax: EVENT_ROW_BYTES });
  /** The rows of `meta` and `lease` from incremental backups, which are not written to the store yet. */
  readonly #bufferedRows: ReplacedRows;
  #currentBackupKind: "full" | "incremental" | undefined;
  /** The revision that the backups have reached so far, including the changes that are not replayed yet. */
  #revision = 0 as Revision;
  /** The revision at which the current backup began. */
  #backupStartRevision = 0 as Revision;
  /** The changes that are not replayed yet. `#pendingChangeBytes` is the size of their rows. */
  #pendingChanges: Event[] = [];
  #pendingChangeBytes = 0;
  /** The revision of the store, without `#pendingChanges`. */
  #storedRevision = 0 as Revision;
  /**
   * The running size in bytes of {@link INCREMENTALLY_COUNTED_COLUMNS}, or `undefined` if it is unknown.
   * Keeping this count saves a pass over all rows at the end.
   */
  #countedBytes: number | undefined = 0;

  /** @param store Must be empty. */
  constructor(
    { target, access, layout = VALUE_LAYOUT }: StateRestorerOptions,
    { store }: { readonly store: RestoringStore },
  ) {
    this.#targetRevision = target as Revision;
    this.#access = access;
    this.#layout = layout;
    this.#store = store;
    this.#bufferedRows = new ReplacedRows(store);
  }

  begin(kind: "full" | "incremental"): void {
    invariant(this.#currentBackupKind === undefined, "one backup ends before the next begins");
    invariant((kind === "full") === (this.#revision === 0), "a full backup comes first, and only one");
    this.#currentBackupKind = kind;
    this.#backupStartRevision = this.#revision;
    this.#bufferedRows.beginBackup();
  }

  /**
   * Adds rows of the current backup.
   *
   * @throws {RestoreError} This build doesn't know such rows.
   * @throws {ReplayMismatchError} A change doesn't follow from the earlier changes. This may show only in a
   *   later call, up to `finish`.
   * @throws {UnsupportedVersionError} A newer build wrote the rows.
   */
  rows(rows: RestoredRows): void {
    const { column, keys, values } = rows;
    invariant(this.#currentBackupKind !== undefined, "rows belong to a backup");
    if (column === CHANGED_LEASES && this.#currentBackupKind === "incremental")
      return this.#bufferedRows.add(rows);
    if (!isStateColumn(column))
      throw new RestoreError(`The backup has rows of the column "${column}", which this build doesn't know`);
    const { inIncrementalBackups } = COLUMN_USES[column];
    if (this.#currentBackupKind === "full") {
      const batch = this.#store.batch();
      for (const [index, key] of keys.entries())
        batch.put(column, key, withoutTokenKey(column, key, values[index]!));
      batch.write({ sync: false });
      if (column === "meta") loadFormat(this.#store); // throws if the format is too new
      if (INCREMENTALLY_COUNTED_COLUMNS.includes(column))
        this.#addCountedBytes(totalLength(keys) + totalLength(values));
      return;
    }
    if (inIncrementalBackups === "all") {
      this.#bufferedRows.add(rows);
      loadFormat(this.#bufferedRows.view); // throws if the format is too new
      return;
    }
    if (inIncrementalBackups === "none")
      throw new RestoreError(
        `An incremental backup has rows of the column "${column}", which belong only in full ones`,
      );
    for (const [index, key] of keys.entries()) this.#addChanges(key, values[index]!);
  }

  /** @throws {RestoreError} Rows are missing. */
  end(): void {
    invariant(this.#currentBackupKind !== undefined, "a backup ends after it has begun");
    if (this.#currentBackupKind === "full") this.#endFullBackup(loadPosition(this.#store));
    else this.#endIncrementalBackup(loadPosition(this.#bufferedRows.view));
    this.#currentBackupKind = undefined;
  }

  /**
   * Repairs the leases and finishes the compaction. If the state is for a new cluster, it also stores the
   * cluster id and members that `bootstrap` describes. The generator yields between steps, so that a backup
   * agent can continue its backups while it verifies one.
   *
   * @param compactionWork The work of one compaction step, in rows. Each step reads more than it needs, so a
   *   compaction in large steps takes a third of the time.
   * @returns The applied position of the restored state.
   * @throws {RestoreError} The backups don't lead to the requested revision.
   */
  *finish(bootstrap?: RestoreBootstrap, compactionWork = STEP_ROWS): Generator<void, AppliedPosition> {
    const store = this.#store;
    this.flush();
    if (this.#revision !== this.#targetRevision)
      throw new RestoreError(
        `The backups end at revision ${this.#revision}, but revision ${this.#targetRevision} was requested`,
      );
    const restoredPosition = loadPosition(store);
    if (restoredPosition.compactRevision > this.#targetRevision)
      throw new RestoreError(
        `Revision ${this.#targetRevision} is compacted in these backups: the oldest one left is ${restoredPosition.compactRevision}`,
      );
    const membership = loadMembership(store, CLUSTER_VERSION_MAX);
    yield* repairLeases(store, restoredPosition.index);
    if (this.#access !== undefined) replaceAccess(store, this.#access);
    yield* recountQuotas(store, this.#targetRevision);
    const revision = (this.#targetRevision + (bootstrap?.bumpRevision ?? 0)) as Revision;
    if (revision > RESTORED_REVISION_MAX)
      throw new RestoreError(
        `Cannot raise revision ${this.#targetRevision} by ${revision - this.#targetRevision}: above ${RESTORED_REVISION_MAX} the cluster could run out of revisions`,
      );
    const isRevisionBumped = revision > this.#targetRevision;
    const position: AppliedPosition = {
      index: restoredPosition.index,
      term: bootstrap === undefined ? restoredPosition.term : FIRST_TERM,
      revision,
      compactRevision: isRevisionBumped ? revision : restoredPosition.compactRevision,
      effectHash: bootstrap?.seed ?? restoredPosition.effectHash,
    };
    this.#write((batch) => {
      storeFormat(batch, STATE_FORMAT);
      storePosition(batch, position);
      if (bootstrap !== undefined) storeMembership(batch, bootstrapMembership(membership, bootstrap));
      // Delete the stored size, which is counted again below, and the alarms, which belong to the former
      // members.
      batch.del("meta", utf8("size"));
      for (const key of this.#alarmKeys()) batch.del("meta", key);
    });
    const storedBytes = yield* this.#countStoredBytes();
    const machine = new StateMachine({ layout: this.#layout, storedBytes }, { view: store });
    let hasMoreSteps = true;
    while (hasMoreSteps)
      yield this.#write((batch) => (hasMoreSteps = machine.compactStep(batch, compactionWork)));
    const batch = store.batch();
    storeStoredBytes(batch, machine.condition.storedBytes);
    // This sync also makes all writes before it durable.
    batch.write({ sync: true });
    return position;
  }

  /**
   * Begins HashKV over the restored data. Must be called before `finish`, and the result must be closed.
   *
   * @param compactRevision Not below the compact revision of the backups, which is the default.
   */
  hashKv(compactRevision?: number): IncrementalHash {
    this.flush();
    const effectiveCompactRevision = (compactRevision ??
      loadPosition(this.#store).compactRevision) as Revision;
    return new KeyValueHash(this.#store, this.#revision, effectiveCompactRevision);
  }

  /**
   * Writes all buffered changes. The store then holds the full history of the backups, until `finish`
   * compacts the older part.
   */
  flush(): void {
    this.#replay();
    this.#bufferedRows.flush();
  }

  *#countStoredBytes(): Generator<undefined, number> {
    if (this.#countedBytes === undefined) return yield* countStoredBytesInSteps(this.#store, STEP_ROWS);
    return this.#countedBytes + (yield* countStoredBytesInSteps(this.#store, STEP_ROWS, REPAIRED_COLUMNS));
  }

  #addCountedBytes(bytes: number): void {
    if (this.#countedBytes !== undefined) this.#countedBytes += bytes;
  }

  #endFullBackup({ revision, compactRevision }: AppliedPosition): void {
    this.#storedRevision = Math.min(revision, this.#targetRevision) as Revision;
    this.#revision = this.#storedRevision;
    if (revision < this.#targetRevision) return;
    if (this.#targetRevision < compactRevision)
      throw new RestoreError(
        `Revision ${this.#targetRevision} is compacted in the full backup: the oldest one left is ${compactRevision}`,
      );
    rollbackTo(this.#store, this.#targetRevision, (fill) => this.#write(fill));
    if (revision > this.#targetRevision) this.#countedBytes = undefined;
  }

  #endIncrementalBackup({ revision }: AppliedPosition): void {
    const expectedRevision = Math.min(revision, this.#targetRevision);
    if (this.#revision < expectedRevision)
      throw new RestoreError(
        `The backup is incomplete: its changes end at revision ${this.#revision} instead of ${revision}`,
      );
  }

  #addChanges(key: Uint8Array, row: Uint8Array): void {
    // The row is copied, because it points into a chunk of the backup, and the events would keep that whole
    // chunk in memory.
    for (const event of decodeEventRow(key, copyBytes(row))) {
      if (event.main <= this.#backupStartRevision || event.main > this.#targetRevision) continue;
      const isBufferFull =
        this.#pendingChanges.length >= REPLAY_LIMITS.changes ||
        this.#pendingChangeBytes >= REPLAY_LIMITS.bytes;
      if (event.sub === 0 && isBufferFull) this.#replay();
      this.#pendingChanges.push(event);
      this.#revision = event.main;
    }
    if (this.#pendingChanges.length > 0) this.#pendingChangeBytes += row.length;
  }

  /**
   * Replays the buffered changes together, because one lookup of many keys costs far less than a lookup per
   * key.
   */
  #replay(): void {
    const changes = this.#pendingChanges;
    if (changes.length === 0) return;
    this.#pendingChanges = [];
    this.#pendingChangeBytes = 0;
    const session = new ReplaySession(
      { revision: this.#storedRevision, layout: this.#layout },
      { view: this.#store, recorder: this.#recorder },
    );
    session.prefetch(changes.map(({ kv }) => kv.key));
    for (const change of changes) session.replay(change);
    this.#write((batch) => this.#addCountedBytes(session.flush(batch)));
    this.#storedRevision = session.revision;
  }

  #alarmKeys(): Uint8Array[] {
    const keys: Uint8Array[] = [];
    using rows = this.#store.scan("meta", utf8("alarm"), utf8("alarn"), { keysOnly: true });
    for (let row = rows.next(); row !== undefined; row = rows.next()) keys.push(copyBytes(row.key));
    return keys;
  }

  #write(fillBatch: (batch: ReturnType<RestoringStore["batch"]>) => void): void {
    const batch = this.#store.batch();
    fillBatch(batch);
    batch.write({ sync: false });
  }
}

function totalLength(parts: readonly Uint8Array[]): number {
  return parts.reduce((bytes, { length }) => bytes + length, 0);
}

/** The term of the entry that precedes the first log entry of a restored member. */
export const FIRST_TERM = 1;
