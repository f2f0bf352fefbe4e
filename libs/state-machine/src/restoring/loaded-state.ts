import { afterPrefix, binaryString, copyBytes, crc32, EMPTY_BYTES, invariant, utf8 } from "@quorate/base";
import type { LeaseRecord } from "@quorate/lease";
import { type ValueLayout, versionAt, withValues, type Event, type Revision } from "@quorate/mvcc";
import { META_ROWS, metaRowKind } from "../columns";
import { ALL_RECORDS } from "../lease-rows";
import { loadPosition, storePosition } from "../meta-rows";
import type { Membership } from "../membership/membership";
import { loadMembership } from "../membership/membership-row";
import { CLUSTER_VERSION_MAX } from "../cluster-version";
import { StateMachine } from "../state-machine";
import type { AppliedPosition, CommittedEntry } from "../types";
import { hashOfVersion, type LoadingHash } from "./loading-hash";
import type { RestoringStore } from "./restoring-store";

/**
 * A row that must be equal on all members after a migration from etcd. Members could derive different values
 * for it from their own etcd data, so one member's row is copied to the others.
 */
export interface SharedRow {
  readonly column: "meta" | "lease";
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

/**
 * A store that was loaded from etcd's database, and gets the rest of etcd's log:
 *
 * ```text
 *   apply(entries) …      seal(seed) on one member, adopt(rows) on those with the same hash
 * ```
 */
export class LoadedState {
  readonly #store: RestoringStore;
  readonly #hash: LoadingHash;
  readonly #machine: StateMachine;

  constructor(
    private readonly options: {
      /** How values are laid out in the store's rows. */
      readonly layout: ValueLayout | undefined;
      /** The key prefix of the temporary rows in `meta` that are deleted when loading ends. */
      readonly loadingRows: Uint8Array;
    },
    { store, hash }: { readonly store: RestoringStore; readonly hash: LoadingHash },
  ) {
    this.#store = store;
    this.#hash = hash;
    this.#machine = new StateMachine({ layout: options.layout }, { view: store });
  }

  get position(): AppliedPosition {
    return loadPosition(this.#store);
  }

  get membership(): Membership {
    return loadMembership(this.#store, CLUSTER_VERSION_MAX);
  }

  leases(): readonly LeaseRecord[] {
    return this.#machine.leases();
  }

  apply(entries: readonly CommittedEntry[]): void {
    const batch = this.#store.batch();
    const { revision } = this.#machine.position;
    const applied = this.#machine.apply(entries, batch);
    this.#addToHash(applied.events, revision);
    this.#hash.flush(batch);
    batch.write({ sync: false });
  }

  /**
   * Returns a hash over the applied index, all readable key versions, and the ids of the leases. Must be
   * called before `seal` or `adopt`.
   */
  hash(): number {
    const { index, revision, compactRevision } = this.position;
    const versionsHash = this.#hash.hashFrom(this.#store, compactRevision);
    const leaseIds = this.leases().map(({ id }) => id);
    return crc32(utf8([index, revision, compactRevision, versionsHash, leaseIds.join(" ")].join()));
  }

  /**
   * Makes the state durable.
   *
   * @param seed The first effect hash of the new cluster.
   * @returns The rows for `adopt`: leases, users, alarms, members and the position. Members of etcd may
   *   differ in these, for example in the salts of passwords.
   */
  seal(seed: number): readonly SharedRow[] {
    const position = { ...this.position, effectHash: seed };
    const batch = this.#store.batch();
    storePosition(batch, position);
    this.#finishLoading(batch);
    return this.#sharedRows();
  }

  /**
   * Replaces this member's shared rows with those of the member that called `seal`, and makes the state
   * durable. Both members must have the same `hash()`.
   */
  adopt(rows: readonly SharedRow[]): void {
    const batch = this.#store.batch();
    for (const { column, key } of this.#sharedRows()) batch.del(column, key);
    for (const { column, key, value } of rows) batch.put(column, key, value);
    this.#finishLoading(batch);
  }

  #finishLoading(batch: ReturnType<RestoringStore["batch"]>): void {
    const { loadingRows } = this.options;
    this.#store.clearRange("meta", loadingRows, afterPrefix(loadingRows)!);
    // This sync also makes all writes before it durable.
    batch.write({ sync: true });
  }

  #sharedRows(): SharedRow[] {
    const sharedRows: SharedRow[] = [];
    using metaRows = this.#store.scan("meta", EMPTY_BYTES, undefined);
    for (let row = metaRows.next(); row !== undefined; row = metaRows.next()) {
      const rowKind = metaRowKind(row.key);
      if (rowKind !== undefined && META_ROWS[rowKind] === "cluster")
        sharedRows.push({ column: "meta", key: copyBytes(row.key), value: copyBytes(row.value) });
    }
    using leaseRows = this.#store.scan("lease", ALL_RECORDS.from, ALL_RECORDS.to);
    for (let row = leaseRows.next(); row !== undefined; row = leaseRows.next())
      sharedRows.push({ column: "lease", key: copyBytes(row.key), value: copyBytes(row.value) });
    return sharedRows;
  }

  /**
   * Adds applied events to the hash.
   *
   * @param storedRevision The revision of the store, which doesn't have the events yet.
   */
  #addToHash(events: readonly Event[], storedRevision: Revision): void {
    const latestVersionHashByKey = new Map<string, number | undefined>();
    for (const { kind, main, kv, supersededRevision } of events) {
      const binaryKey = binaryString(kv.key);
      const isSupersededVersionInStore = !latestVersionHashByKey.has(binaryKey) && supersededRevision !== 0;
      const supersededHash = isSupersededVersionInStore
        ? this.#hashAt(kv.key, storedRevision)
        : latestVersionHashByKey.get(binaryKey);
      const newHash = kind === "put" ? hashOfVersion(kv) : undefined;
      latestVersionHashByKey.set(binaryKey, newHash);
      this.#hash.recordChange(main, supersededHash, newHash);
    }
  }

  #hashAt(key: Uint8Array, revision: Revision): number {
    const version = versionAt(this.#store, key, revision);
    invariant(version !== undefined, "a superseded version is in the store");
    return hashOfVersion(withValues(this.#store, [version])[0]!);
  }
}
