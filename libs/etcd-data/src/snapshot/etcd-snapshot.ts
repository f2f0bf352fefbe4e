import { assertNever, copyBytes } from "@quorate/base";
import { DatabaseWriter } from "../bbolt/database-writer";
import { encodeUint64BigEndian, encodeConfState, memberRows } from "../rows/cluster-rows";
import { encodeLeaseRow, leaseKey } from "../rows/lease-row";
import { EtcdBucket, EtcdMeta, QUOTA_BUCKET } from "../rows/etcd-schema";
import { revisionKey } from "../rows/revision-key";
import {
  changesAfter,
  RetainedHistoryFilter,
  retainedLatestVersion,
  encodeEtcdChange,
  retainedLargeValue,
  type Revision,
  type StoredVersion,
} from "@quorate/mvcc";
import {
  isExportedColumn,
  tryDecodeLeaseRow,
  STATE_COLUMNS,
  StateMachine,
  storedQuotas,
  type Membership,
  type StateColumn,
} from "@quorate/state-machine";
import { MemoryKeyValueStore } from "@quorate/storage";
import { encodeEtcdAuth, encodeQuotaCommand, type ColumnRows } from "@quorate/wire";
import { RetainedVersionWriter } from "./retained-version-writer";
import type { SpoolFile } from "./spool-file";

export interface EtcdSnapshotOptions {
  /** The directory for data that doesn't fit into memory. */
  readonly directory: string;
  /** How many bytes of key versions are sorted in memory. Beyond that, the sort uses files in `directory`. */
  readonly sortBytesMax: number;
}

/** The number of buffered bytes at which the output file is flushed. */
const PENDING_BYTES_MAX = 1024 * 1024;

/**
 * Converts the RocksDB rows of a member's state to an etcd (bbolt) database. The column families must come in
 * the order `meta` (which has the compact revision), `lease`, `latest`, `history`, `event`.
 *
 * etcd stores changes in revision order. The changes after the compact revision arrive in that order already.
 * Older versions arrive in key order and without sub revisions, so {@link RetainedVersionWriter} sorts them.
 */
export class EtcdSnapshot implements AsyncDisposable {
  readonly #writer: DatabaseWriter;
  readonly #retainedVersions: RetainedVersionWriter;
  readonly #metaRows = new MemoryKeyValueStore<StateColumn>(STATE_COLUMNS);
  /** Selects the rows of the column `history` that are still readable at the compact revision. */
  readonly #historyFilter = new RetainedHistoryFilter();
  #stateMachine: StateMachine | undefined;
  /**
   * The part of the input that is being converted. "values" are the large values up to the compact revision,
   * and "changes" are the events after it.
   */
  #stage: "meta" | "leases" | "values" | "changes" = "meta";

  constructor(
    options: EtcdSnapshotOptions,
    private readonly dependencies: { readonly file: SpoolFile },
  ) {
    this.#writer = new DatabaseWriter({ write: (offset, bytes) => dependencies.file.write(offset, bytes) });
    this.#retainedVersions = new RetainedVersionWriter(
      { directory: options.directory, runBytesMax: options.sortBytesMax },
      { put: (key, value) => this.#writer.put(key, value), flushIfFull: () => this.#flushIfFull() },
    );
  }

  /**
   * Adds rows of the member's state. Keys and values are not copied, so the caller must not reuse their
   * buffers.
   *
   * @throws {UnsupportedVersionError} A newer build wrote the rows.
   */
  async add(rowGroups: readonly ColumnRows[]): Promise<void> {
    for (const rowGroup of rowGroups) {
      for (let index = 0; index < rowGroup.keys.length; index += 1) {
        const key = rowGroup.keys[index]!;
        const value = rowGroup.values[index]!;
        if (rowGroup.column === "event" && this.#stage !== "changes") {
          this.#beginLargeValuesStage();
          const largeKeyValue = retainedLargeValue(key, value, this.#compactRevision());
          if (largeKeyValue !== undefined) await this.#retainedVersions.addValue(largeKeyValue);
          if (changesAfter(key, value, this.#compactRevision()).length === 0) continue;
          await this.#beginChangesStage();
        }
        this.#addRow(rowGroup.column, key, value);
      }
    }
    await this.#retainedVersions.spillIfFull();
    await this.#flushIfFull();
  }

  /**
   * Writes the remaining buckets, and completes the file.
   *
   * @returns The size of the database in bytes.
   */
  async end(): Promise<number> {
    if (this.#stage !== "changes") await this.#beginChangesStage();
    const { position, membership } = this.#loadState();
    this.#writeMeta(position, membership);
    this.#writer.beginBucket(EtcdBucket.MEMBERS);
    for (const { key, value } of memberRows(membership.members)) this.#writer.put(key, value);
    const { ALARM, CLUSTER, MEMBERS_REMOVED } = EtcdBucket;
    for (const name of [ALARM, CLUSTER, MEMBERS_REMOVED]) this.#writer.beginBucket(name);
    this.#writeAuth();
    this.#writeQuotas();
    const databaseBytes = this.#writer.end();
    await this.dependencies.file.flush();
    return databaseBytes;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#retainedVersions[Symbol.asyncDispose]();
  }

  #addRow(column: string, key: Uint8Array, value: Uint8Array): void {
    if (!isExportedColumn(column)) return;
    switch (column) {
      case "meta": {
        const batch = this.#metaRows.batch();
        batch.put("meta", key, value);
        batch.write({ sync: false });
        return;
      }
      case "lease": {
        if (this.#stage === "meta") this.#beginLeasesStage();
        const lease = tryDecodeLeaseRow(key, value);
        if (lease === undefined) return;
        const row = {
          id: lease.id,
          ttlSeconds: BigInt(lease.ttlSeconds),
          remainingSeconds: BigInt(lease.remainingSeconds),
        };
        return this.#writer.put(leaseKey(lease.id), encodeLeaseRow(row));
      }
      case "latest":
        return this.#addRetainedVersion(retainedLatestVersion(key, value, this.#compactRevision()));
      case "history":
        return this.#historyFilter
          .add(key, value, this.#compactRevision())
          .forEach((version) => this.#addRetainedVersion(version));
      case "event":
        for (const event of changesAfter(key, value, this.#compactRevision())) {
          const changeKey = revisionKey({
            main: event.main,
            sub: event.sub,
            isTombstone: event.kind === "delete",
          });
          this.#writer.put(changeKey, encodeEtcdChange(event));
        }
        return;
      default:
        return assertNever(column);
    }
  }

  #addRetainedVersion(version: StoredVersion | undefined): void {
    if (version !== undefined) this.#retainedVersions.add(version);
  }

  #beginLeasesStage(): void {
    this.#stage = "leases";
    this.#writer.beginBucket(EtcdBucket.LEASE);
  }

  #beginLargeValuesStage(): void {
    if (this.#stage === "values") return;
    for (const version of this.#historyFilter.end()) this.#addRetainedVersion(version);
    if (this.#stage === "meta") this.#beginLeasesStage();
    this.#stage = "values";
    this.#writer.beginBucket(EtcdBucket.KEY);
  }

  async #beginChangesStage(): Promise<void> {
    this.#beginLargeValuesStage();
    this.#stage = "changes";
    await this.#retainedVersions.end();
  }

  #writeMeta(position: StateMachine["position"], { configuration }: Membership): void {
    const { CONF_STATE, CONSISTENT_INDEX, TERM, FINISHED_COMPACTION, SCHEDULED_COMPACTION } = EtcdMeta;
    this.#writer.beginBucket(EtcdBucket.META);
    const { index, term, compactRevision } = position;
    this.#writer.put(CONF_STATE, encodeConfState(configuration.incoming));
    this.#writer.put(CONSISTENT_INDEX, encodeUint64BigEndian(index));
    const compactRevisionKey = revisionKey({ main: compactRevision, sub: 0, isTombstone: false });
    if (compactRevision > 0) {
      this.#writer.put(FINISHED_COMPACTION, compactRevisionKey);
      this.#writer.put(SCHEDULED_COMPACTION, compactRevisionKey);
    }
    this.#writer.put(TERM, encodeUint64BigEndian(term));
  }

  #writeAuth(): void {
    const { auth, users, roles } = encodeEtcdAuth(this.#loadState().auth);
    const buckets = [
      [EtcdBucket.AUTH, auth],
      [EtcdBucket.AUTH_USERS, users],
      [EtcdBucket.AUTH_ROLES, roles],
    ] as const;
    for (const [name, rows] of buckets) {
      this.#writer.beginBucket(name);
      for (const { key, value } of rows) this.#writer.put(key, value);
    }
  }

  #writeQuotas(): void {
    const quotas = storedQuotas(this.#metaRows);
    if (quotas.length > 0) this.#writer.beginBucket(QUOTA_BUCKET);
    for (const [index, quota] of quotas.entries())
      this.#writer.put(
        encodeUint64BigEndian(index),
        copyBytes(encodeQuotaCommand({ action: "set", ...quota })),
      );
  }

  #compactRevision(): Revision {
    return this.#loadState().position.compactRevision;
  }

  /**
   * Returns a state machine that is loaded from the `meta` rows. Call this method only after all `meta` rows
   * have been added.
   */
  #loadState(): StateMachine {
    return (this.#stateMachine ??= new StateMachine({}, { view: this.#metaRows }));
  }

  async #flushIfFull(): Promise<void> {
    if (this.dependencies.file.pendingBytes >= PENDING_BYTES_MAX) await this.dependencies.file.flush();
  }
}
