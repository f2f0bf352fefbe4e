import { copyOf, EMPTY_BYTES, invariant, utf8 } from "@quorate/base";
import {
  decodeEventRow,
  EVENT_ROW_BYTES,
  EventRecorder,
  KeyValueHash,
  ReplaySession,
  rollbackTo,
  type HashRun,
  type Revision,
} from "@quorate/mvcc";
import { hasAuth, withoutTokenKey } from "../auth-row";
import { CLUSTER_VERSION_MAX, SINCE } from "../cluster-version";
import { RESTORED_REVISION_MAX } from "../last-revision";
import { loadMembership, storeMembership } from "../membership/membership-row";
import {
  loadFormat,
  loadPosition,
  stateFormatAt,
  storeFormat,
  storePosition,
  storeStoredBytes,
  valueLayoutOf,
} from "../meta-rows";
import { QUOTA_ROWS } from "../quotas/quota-rows";
import { StateMachine } from "../state-machine";
import { COLUMN_USES, INCREMENTAL_BACKUP_COLUMNS, isRowOfMember, isStateColumn } from "../columns";
import type { AppliedPosition } from "../types";
import { foundedMembership, type Founding } from "./founding";
import { repairLeases } from "./restored-leases";
import { recountQuotas } from "./restored-quotas";
import type { RestoredRows, RestoringStore } from "./restoring-store";

/** Bytes of replayed rows in memory before they are written. A single transaction may be larger. */
const REPLAY_BYTES = 4 * 1024 * 1024;
const COMPACTION_BUDGET = 10_000;
/** An incremental backup holds all their rows. Those of `meta` are replaced one by one. */
const REPLACED_COLUMNS = INCREMENTAL_BACKUP_COLUMNS.filter(
  (column) => column !== "meta" && COLUMN_USES[column].inIncrementalBackups === "all",
);
/** No key of these columns is higher. */
const AFTER_ALL_KEYS = new Uint8Array(64).fill(0xff);

/** The backups don't make up the requested state. */
export class RestoreError extends Error {
  override readonly name = "RestoreError";
  readonly code = "restore";
}

export interface StateRestorerOptions {
  /** The requested revision. */
  readonly target: number;
  /** See `StateMachineOptions`. */
  readonly inlineBytesMax?: number;
}

/**
 * Restores the state at one revision from a full backup and the incremental ones after it:
 *
 * ```text
 *   begin("full")  rows…  end()      begin("incremental")  rows…  end()      …      finish()
 * ```
 *
 * The rows of the full backup are copied. The changes of an incremental one are replayed, and its leases and compact revision
 * replace the old ones. Members have different batches, so an incremental backup may begin with changes that are already there.
 *
 * The state is valid only after `finish` has returned. After an exception the store must be deleted.
 */
export class StateRestorer {
  readonly #store: RestoringStore;
  readonly #target: Revision;
  readonly #inlineBytesMax: number | undefined;
  readonly #recorder = new EventRecorder({ rowBytesMax: EVENT_ROW_BYTES });
  #kind: "full" | "incremental" | undefined;
  #revision = 0 as Revision;
  #session: ReplaySession | undefined;
  #sessionBytes = 0;

  /** @param store Must be empty. */
  constructor(
    { target, inlineBytesMax }: StateRestorerOptions,
    { store }: { readonly store: RestoringStore },
  ) {
    this.#target = target as Revision;
    this.#inlineBytesMax = inlineBytesMax;
    this.#store = store;
  }

  begin(kind: "full" | "incremental"): void {
    invariant(this.#kind === undefined, "one backup ends before the next begins");
    invariant((kind === "full") === (this.#revision === 0), "a full backup comes first, and only one");
    this.#kind = kind;
    if (kind === "full") return;
    for (const column of REPLACED_COLUMNS) this.#store.clearRange(column, EMPTY_BYTES, AFTER_ALL_KEYS);
    this.#store.clearRange("meta", QUOTA_ROWS.from, QUOTA_ROWS.to);
  }

  /**
   * @throws {RestoreError} This build doesn't know such rows.
   * @throws {ReplayMismatchError} They don't follow the changes before them.
   * @throws {UnsupportedVersionError} A newer build wrote them.
   */
  rows({ column, keys, values }: RestoredRows): void {
    invariant(this.#kind !== undefined, "rows belong to a backup");
    if (!isStateColumn(column))
      throw new RestoreError(`The backup has rows of the column "${column}", which this build doesn't know`);
    const { inIncrementalBackups } = COLUMN_USES[column];
    if (this.#kind === "full" || inIncrementalBackups === "all") {
      const batch = this.#store.batch();
      for (const [at, key] of keys.entries()) {
        if (this.#kind !== "full" && isRowOfMember(column, key)) continue;
        // Backups of earlier builds hold the key.
        batch.put(column, key, withoutTokenKey(column, key, values[at]!));
      }
      batch.write({ sync: false });
      if (column === "meta") loadFormat(this.#store);
      return;
    }
    if (inIncrementalBackups === "none")
      throw new RestoreError(
        `An incremental backup has rows of the column "${column}", which belong only in full ones`,
      );
    for (const [at, key] of keys.entries()) this.#replay(key, values[at]!);
  }

  /** @throws {RestoreError} Rows are missing. */
  end(): void {
    invariant(this.#kind !== undefined, "a backup ends after it has begun");
    const { revision, compactRevision } = loadPosition(this.#store);
    if (this.#kind === "full") this.#endFull(revision, compactRevision);
    else this.#endIncremental(revision);
    this.#kind = undefined;
  }

  /**
   * Repairs leases, finishes the compaction, and applies `founding` if the state is for a new cluster.
   *
   * @returns The position of the state.
   * @throws {RestoreError} The backups don't lead to the requested revision.
   */
  finish(founding?: Founding): AppliedPosition {
    const store = this.#store;
    if (this.#revision !== this.#target)
      throw new RestoreError(
        `The backups end at revision ${this.#revision}, but revision ${this.#target} was requested`,
      );
    const before = loadPosition(store);
    if (before.compactRevision > this.#target)
      throw new RestoreError(
        `Revision ${this.#target} is compacted in these backups: the oldest one left is ${before.compactRevision}`,
      );
    const former = loadMembership(store, CLUSTER_VERSION_MAX);
    // The first login sets a key for tokens. It can't wait for the version to rise, which needs all members.
    const versionMin = founding !== undefined && hasAuth(store) ? SINCE.tokenKey : 0;
    const membership = { ...former, clusterVersion: Math.max(former.clusterVersion, versionMin) };
    repairLeases(store, before.index);
    recountQuotas(store, this.#target);
    const revision = (this.#target + (founding?.bumpRevision ?? 0)) as Revision;
    if (revision > RESTORED_REVISION_MAX)
      throw new RestoreError(
        `Cannot raise revision ${this.#target} by ${revision - this.#target}: above ${RESTORED_REVISION_MAX} the cluster could run out of revisions`,
      );
    const isBumped = revision > this.#target;
    const position: AppliedPosition = {
      index: before.index,
      term: founding === undefined ? before.term : FIRST_TERM,
      revision,
      compactRevision: isBumped ? revision : before.compactRevision,
      effectHash: founding?.seed ?? before.effectHash,
    };
    this.#write((batch) => {
      storeFormat(batch, Math.max(loadFormat(store) ?? 1, stateFormatAt(membership.clusterVersion)));
      storePosition(batch, position);
      if (founding !== undefined) storeMembership(batch, foundedMembership(membership, founding));
      // The size is counted again below. The alarms belong to former members.
      batch.del("meta", utf8("size"));
      for (const key of this.#alarmKeys()) batch.del("meta", key);
    });
    const machine = new StateMachine({ inlineBytesMax: this.#inlineBytesMax }, { view: store });
    let isMore = true;
    while (isMore) this.#write((batch) => (isMore = machine.compactStep(batch, COMPACTION_BUDGET)));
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
  hashKv(compactRevision = loadPosition(this.#store).compactRevision as number): HashRun {
    return new KeyValueHash(this.#store, this.#revision, compactRevision as Revision);
  }

  #endFull(revision: Revision, compactRevision: Revision): void {
    if (revision < this.#target) {
      this.#revision = revision;
      return;
    }
    if (this.#target < compactRevision)
      throw new RestoreError(
        `Revision ${this.#target} is compacted in the full backup: the oldest one left is ${compactRevision}`,
      );
    rollbackTo(this.#store, this.#target, (fill) => this.#write(fill));
    this.#revision = this.#target;
  }

  #endIncremental(revision: Revision): void {
    this.#flush();
    const expected = Math.min(revision, this.#target);
    if (this.#revision < expected)
      throw new RestoreError(
        `The backup is incomplete: its changes end at revision ${this.#revision} instead of ${revision}`,
      );
  }

  #replay(key: Uint8Array, row: Uint8Array): void {
    for (const event of decodeEventRow(key, row)) {
      const isNew = event.main > this.#revision || this.#session?.revision === event.main;
      if (!isNew || event.main > this.#target) continue;
      if (event.sub === 0 && this.#sessionBytes >= REPLAY_BYTES) this.#flush();
      this.#session ??= this.#newSession();
      this.#session.replay(event);
      this.#revision = event.main;
    }
    if (this.#session !== undefined) this.#sessionBytes += row.length;
  }

  #newSession(): ReplaySession {
    const store = this.#store;
    const layout = valueLayoutOf(loadFormat(store) ?? 1, this.#inlineBytesMax);
    return new ReplaySession({ revision: this.#revision, layout }, { view: store, recorder: this.#recorder });
  }

  #flush(): void {
    const session = this.#session;
    this.#session = undefined;
    this.#sessionBytes = 0;
    if (session !== undefined) this.#write((batch) => session.flush(batch));
  }

  #alarmKeys(): Uint8Array[] {
    const keys: Uint8Array[] = [];
    using rows = this.#store.scan("meta", utf8("alarm"), utf8("alarn"), { keysOnly: true });
    for (let row = rows.next(); row !== undefined; row = rows.next()) keys.push(copyOf(row.key));
    return keys;
  }

  #write(fill: (batch: ReturnType<RestoringStore["batch"]>) => void): void {
    const batch = this.#store.batch();
    fill(batch);
    batch.write({ sync: false });
  }
}

/** The term of the last entry before the log of a restored member. */
export const FIRST_TERM = 1;
