import type { AuthState } from "@quorate/auth";
import { binaryString, copyBytes, EMPTY_BYTES, decodeUtf8, utf8 } from "@quorate/base";
import { NO_LEASE, type LeaseId } from "@quorate/lease";
import {
  type ValueLayout,
  compactEvents,
  deleteWithoutEvent,
  LoadingSession,
  decodeLatestVersion,
  type KeyValue,
  type LoadedChange,
  type Revision,
  type StoredVersion,
} from "@quorate/mvcc";
import { Alarms } from "../alarms";
import { storeAuth } from "../auth-row";
import type { StateBatch } from "../columns";
import {
  ALL_ATTACHMENTS,
  ATTACHMENT_BYTES,
  attachmentKey,
  attachmentRange,
  encodeRecord,
  idOfRecordKey,
  LEASE_BYTES,
  recordKey,
} from "../lease-rows";
import { storedLeaseKeys } from "../leases";
import type { Membership } from "../membership/membership";
import { storeMembership } from "../membership/membership-row";
import { loadCompaction, storeCompaction, storeFormat, storePosition, storeStoredBytes } from "../meta-rows";
import type { QuotaDefinition } from "../quotas/quota";
import type { Alarm, AppliedPosition } from "../types";
import { LoadedState } from "./loaded-state";
import { hashOfVersion, LoadingHash, type LoadingSums } from "./loading-hash";
import { storeUncountedQuotas } from "./restored-quotas";
import type { RestoringStore } from "./restoring-store";

/** What an etcd store holds besides its history. */
export interface LoadedPosition {
  /** The last entry that etcd has applied, and the revisions at that entry. */
  readonly position: AppliedPosition;
  readonly membership: Membership;
  readonly leases: readonly {
    readonly id: LeaseId;
    readonly ttlSeconds: number;
    /** The lease's remaining TTL at its last checkpoint. 0 means that the full TTL applies. */
    readonly remainingSeconds: number;
  }[];
  readonly alarms: readonly Alarm[];
  readonly auth: AuthState;
  /** The quotas. Only a snapshot that Quorate wrote has them. */
  readonly quotas?: readonly QuotaDefinition[];
}

export interface StateLoaderOptions {
  /**
   * The size limits that decide where a value is stored. Tests lower them, because their values are small.
   * Default: {@link LOADED_LAYOUT}.
   */
  readonly layout?: ValueLayout;
}

/**
 * The storage format version of a store that was loaded from etcd. The store keeps this version until its
 * first entry is applied. All members that take over from an etcd cluster must use the same format. A member
 * may have loaded part of etcd's data ahead of the takeover, and the loading then continues in the layout of
 * that data. So changing this format needs a new `FORMATS.prepared`.
 */
const LOADED_FORMAT = 3;
/** The size limits that decide where the values of a store that is loaded from etcd are stored. */
const LOADED_LAYOUT: ValueLayout = { inlineBytesMax: 1024, updatedInlineBytesMax: 1024, linksValues: false };

export interface LoadOptions<Progress> {
  /** The highest compact revision that etcd has had so far. */
  readonly compactRevision: Revision;
  /**
   * True if etcd may have compacted away changes of keys that are already loaded, so that the history has
   * gaps.
   */
  readonly hasGaps: boolean;
  /** The caller's resume point after these changes. It is stored together with them. */
  readonly progress: Progress;
}

/**
 * The key of the JSON row in `meta` that holds the loader's state. This key is also the prefix of all other
 * rows that exist only during the loading.
 */
const LOADING_ROW_KEY = utf8("loading");

/** The loader's state as it is stored in `meta`, so that the loading can resume after a crash. */
interface LoadingRow<Progress> extends LoadingSums {
  readonly storedBytes: number;
  /** The caller's resume point. */
  readonly note: Progress | undefined;
}

/**
 * Fills a store with the contents of an etcd store, so that revisions, versions and leases stay the same:
 *
 * ```text
 *   load(…), removeKeys(…), compactStep(…) …      finish(…)
 * ```
 *
 * Each call before `finish` writes one batch, so another loader can go on with the store after a crash.
 * `finish` reads no keys.
 *
 * @template Progress The caller's resume point. It is stored in JSON, in the same batch as the changes.
 */
export class StateLoader<Progress> {
  readonly #store: RestoringStore;
  readonly #options: StateLoaderOptions;
  readonly #layout: ValueLayout;
  readonly #hash: LoadingHash;
  #storedBytes: number;
  /** The caller's last stored resume point. */
  #progress: Progress | undefined;

  /** @param store Must be empty, or have the progress of an unfinished loading. */
  constructor(options: StateLoaderOptions, { store }: { readonly store: RestoringStore }) {
    this.#store = store;
    this.#options = options;
    this.#layout = options.layout ?? LOADED_LAYOUT;
    const rowBytes = store.get("meta", LOADING_ROW_KEY);
    const loadingRow = rowBytes && (JSON.parse(decodeUtf8(rowBytes)) as LoadingRow<Progress>);
    this.#hash = new LoadingHash(loadingRow ?? { current: 0, ended: 0 });
    this.#storedBytes = loadingRow?.storedBytes ?? 0;
    this.#progress = loadingRow?.note;
  }

  /** The caller's last stored progress; `undefined` if nothing was loaded, or the loading has finished. */
  get progress(): Progress | undefined {
    return this.#progress;
  }

  /**
   * A checksum of the loaded keys: the sum of `hashOfVersion` over the current version of each key, modulo
   * 2^32.
   */
  get currentSum(): number {
    return this.#hash.current;
  }

  /** Loads the next changes of etcd's history: whole revisions, in order. */
  load(
    etcdChanges: readonly LoadedChange[],
    { compactRevision, hasGaps, progress }: LoadOptions<Progress>,
  ): void {
    const changes = hasGaps ? this.#closeGaps(etcdChanges) : etcdChanges;
    const batch = this.#store.batch();
    const session = new LoadingSession(
      { compactRevision, layout: this.#layout },
      { view: this.#store, batch },
    );
    session.prefetch(changes.map(({ kv }) => kv.key));
    for (const change of changes) {
      const { kind, main, kv } = change;
      const supersededVersion = session.load(change);
      const createdVersion = kind === "put" ? kv : undefined;
      this.#hash.recordChange(
        main,
        supersededVersion && hashOfVersion(supersededVersion),
        createdVersion && hashOfVersion(createdVersion),
      );
      this.#moveToLease(
        batch,
        kv.key,
        supersededVersion?.lease ?? NO_LEASE,
        createdVersion?.lease ?? NO_LEASE,
      );
    }
    this.#storedBytes += session.flush();
    this.#hash.flush(batch);
    this.#progress = progress;
    this.#writeWithLoadingRow(batch);
  }

  /**
   * Removes keys that etcd has deleted, but whose delete events were compacted before they could be loaded.
   * `keys` must have no duplicates.
   */
  removeKeys(keys: readonly Uint8Array[]): void {
    if (keys.length === 0) return;
    const batch = this.#store.batch();
    const compaction = loadCompaction(this.#store);
    for (const key of keys) {
      const removed = deleteWithoutEvent({ view: this.#store, batch }, key, compaction);
      if (removed === undefined) continue;
      this.#storedBytes -= removed.freedBytes;
      this.#hash.removeVersion(hashOfVersion(removed.kv));
      this.#moveToLease(batch, key, removed.kv.lease, NO_LEASE);
    }
    this.#writeWithLoadingRow(batch);
  }

  /**
   * Deletes some of the versions that etcd has compacted.
   *
   * @param compactRevision All changes up to it must be loaded.
   * @returns True if more steps are needed.
   */
  compactStep(compactRevision: Revision, workBudget: number): boolean {
    const previousProgress = loadCompaction(this.#store);
    if (previousProgress.done >= compactRevision) return false;
    const batch = this.#store.batch();
    const compactionLimits = { budget: workBudget, inlineBytesMax: this.#layout.updatedInlineBytesMax };
    const { progress, freedBytes } = compactEvents(
      this.#store,
      batch,
      previousProgress,
      compactRevision,
      compactionLimits,
    );
    this.#storedBytes -= freedBytes;
    storeCompaction(batch, progress);
    if (progress.done > previousProgress.done) LoadingHash.compact(this.#store, batch, progress.done);
    this.#writeWithLoadingRow(batch);
    return progress.done < compactRevision;
  }

  /** Stores the caller's progress, and makes everything before it durable. */
  sync(progress: Progress): void {
    this.#progress = progress;
    this.#writeWithLoadingRow(this.#store.batch(), true);
  }

  /** The current versions of `keys`, in their order. Large values are not read. */
  versionsOf(keys: readonly Uint8Array[]): (StoredVersion | undefined)[] {
    return this.#store
      .getMany("latest", keys)
      .map((row, index) => row && decodeLatestVersion(keys[index]!, copyBytes(row)));
  }

  /** The current versions from the key `from` to before `to`. Large values are not read. */
  *versionsIn(from: Uint8Array, to: Uint8Array | undefined): Generator<StoredVersion> {
    using rows = this.#store.scan("latest", from, to);
    for (let row = rows.next(); row !== undefined; row = rows.next())
      yield decodeLatestVersion(copyBytes(row.key), copyBytes(row.value));
  }

  /** The keys whose current version has this lease. */
  leaseKeys(id: LeaseId): readonly Uint8Array[] {
    return storedLeaseKeys(this.#store, id);
  }

  /**
   * Ends the loading. The caller must then call `seal` or `adopt` on the result. If the process crashes
   * before that, the store must be deleted.
   */
  finish({ position, membership, leases, alarms, auth, quotas = [] }: LoadedPosition): LoadedState {
    const batch = this.#store.batch();
    batch.del("meta", LOADING_ROW_KEY);
    for (const lease of leases)
      batch.put("lease", recordKey(lease.id), encodeRecord({ ...lease, sequence: position.index }));
    this.#detachKeysOfMissingLeases(batch, new Set(leases.map(({ id }) => id)));
    storeStoredBytes(batch, this.#storedBytes + leases.length * LEASE_BYTES);
    storeFormat(batch, LOADED_FORMAT);
    storePosition(batch, position);
    storeMembership(batch, membership);
    storeAuth(batch, auth);
    storeUncountedQuotas(batch, quotas);
    const activeAlarms = new Alarms(this.#store);
    for (const alarm of alarms) activeAlarms.change({ action: "activate", ...alarm });
    activeAlarms.flush(batch);
    batch.write({ sync: false });
    this.#progress = undefined;
    return new LoadedState(
      { layout: this.#options.layout, loadingRows: LOADING_ROW_KEY },
      { store: this.#store, hash: this.#hash },
    );
  }

  /**
   * Handles gaps that a compaction has left in etcd's history. If a put doesn't directly follow the known
   * version of its key, the known version was superseded within a gap. Reads at revisions before the put must
   * not return that stale version. So it is removed here, as etcd has removed it.
   *
   * @returns The changes, without those that precede a gap in the history of their key.
   */
  #closeGaps(changes: readonly LoadedChange[]): readonly LoadedChange[] {
    const storedVersions = this.versionsOf(changes.map(({ kv }) => kv.key));
    const lastVersions = new Map<string, Pick<KeyValue, "createRevision" | "version"> | undefined>();
    const gapIndexByKey = new Map<string, number>();
    for (const [index, { kind, kv }] of changes.entries()) {
      const binaryKey = binaryString(kv.key);
      const previousVersion = lastVersions.has(binaryKey)
        ? lastVersions.get(binaryKey)
        : storedVersions[index];
      lastVersions.set(binaryKey, kind === "put" ? kv : undefined);
      if (kind === "delete" || previousVersion === undefined) continue;
      if (kv.createRevision !== previousVersion.createRevision || kv.version !== previousVersion.version + 1)
        gapIndexByKey.set(binaryKey, index);
    }
    this.removeKeys([...gapIndexByKey.values()].map((index) => changes[index]!.kv.key));
    return changes.filter(({ kv }, index) => index >= (gapIndexByKey.get(binaryString(kv.key)) ?? 0));
  }

  #moveToLease(batch: StateBatch, key: Uint8Array, oldLease: LeaseId, newLease: LeaseId): void {
    if (oldLease === newLease) return;
    if (oldLease !== NO_LEASE) batch.del("lease", attachmentKey(oldLease, key));
    if (newLease !== NO_LEASE) batch.put("lease", attachmentKey(newLease, key), EMPTY_BYTES);
    const attachmentCountDelta = Number(newLease !== NO_LEASE) - Number(oldLease !== NO_LEASE);
    this.#storedBytes += attachmentCountDelta * (ATTACHMENT_BYTES + key.length);
  }

  /**
   * Detaches the keys whose lease doesn't exist. As in etcd, such a key never expires. The scan goes over the
   * attachments (the rows that link a key to its lease), and seeks past those of existing leases.
   */
  #detachKeysOfMissingLeases(batch: StateBatch, existingLeaseIds: ReadonlySet<LeaseId>): void {
    using rows = this.#store.scan("lease", ALL_ATTACHMENTS.from, ALL_ATTACHMENTS.to, { keysOnly: true });
    for (let row = rows.next(); row !== undefined; row = rows.next()) {
      const id = idOfRecordKey(row.key);
      if (existingLeaseIds.has(id)) {
        rows.seek(attachmentRange(id).to);
        continue;
      }
      batch.del("lease", row.key);
      this.#storedBytes -= row.key.length;
    }
  }

  #writeWithLoadingRow(batch: ReturnType<RestoringStore["batch"]>, sync = false): void {
    const { current, ended } = this.#hash;
    const row: LoadingRow<Progress> = {
      current,
      ended,
      storedBytes: this.#storedBytes,
      note: this.#progress,
    };
    batch.put("meta", LOADING_ROW_KEY, utf8(JSON.stringify(row)));
    batch.write({ sync });
  }
}
