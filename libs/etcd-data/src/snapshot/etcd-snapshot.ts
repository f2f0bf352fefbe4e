import { assertNever, copyOf } from "@quorate/base";
import { DatabaseWriter } from "../bbolt/database-writer";
import { bigEndian, configurationValue, memberRows } from "../rows/cluster-rows";
import { encodeLeaseRow, leaseKey } from "../rows/lease-row";
import { EtcdBucket, EtcdMeta, QUOTA_BUCKET } from "../rows/etcd-schema";
import { revisionKey } from "../rows/revision-key";
import {
  changesAfter,
  KeptInHistory,
  keptInLatest,
  storedChange,
  UnreadValue,
  valueBefore,
  type KeyValue,
  type Revision,
  type StoredVersion,
} from "@quorate/mvcc";
import {
  isExportedColumn,
  leaseInRow,
  STATE_COLUMNS,
  StateMachine,
  storedQuotas,
  type Membership,
  type StateColumn,
} from "@quorate/state-machine";
import { MemoryKeyValueStore } from "@quorate/storage";
import { encodeEtcdAuth, encodeQuotaCommand, type ColumnRows } from "@quorate/wire";
import { largeValue, LargeValues, VALUE_IS_LARGE } from "./large-values";
import type { SpoolFile } from "./spool-file";
import { VersionSorter } from "./version-sorter";

export interface EtcdSnapshotOptions {
  /** The directory for data that doesn't fit into memory. */
  readonly directory: string;
  readonly sortBytesMax: number;
}

/** Bytes collected in memory before they are written. */
const PENDING_BYTES_MAX = 1024 * 1024;

/**
 * Converts the rows of a member's state to etcd's database. The columns must come in the order `meta` (which has the compact
 * revision), `lease`, `latest`, `history`, `event`.
 *
 * etcd stores changes by revision. Changes after the compaction have that order already. Older versions are stored by key and
 * without sub revisions, so they are sorted here and numbered by key within each revision. Their large values come later, with the rows
 * of `event`, and are sorted in the same way.
 */
export class EtcdSnapshot implements AsyncDisposable {
  readonly #writer: DatabaseWriter;
  readonly #sorter: VersionSorter;
  readonly #meta = new MemoryKeyValueStore<StateColumn>(STATE_COLUMNS);
  readonly #history = new KeptInHistory();
  #state: StateMachine | undefined;
  #stage: "meta" | "leases" | "changes" = "meta";

  constructor(
    options: EtcdSnapshotOptions,
    private readonly dependencies: { readonly file: SpoolFile },
  ) {
    this.#writer = new DatabaseWriter({ write: (offset, bytes) => dependencies.file.write(offset, bytes) });
    this.#sorter = new VersionSorter({ directory: options.directory, runBytesMax: options.sortBytesMax });
  }

  /**
   * Adds rows and keeps their bytes.
   *
   * @throws {UnsupportedVersionError} A newer build wrote the rows.
   */
  async add(sections: readonly ColumnRows[]): Promise<void> {
    for (const section of sections) {
      for (let index = 0; index < section.keys.length; index += 1) {
        const [key, value] = [section.keys[index]!, section.values[index]!];
        if (section.column === "event" && this.#stage !== "changes") {
          this.#addValue(key, value);
          if (changesAfter(key, value, this.#compactRevision()).length === 0) continue;
          await this.#beginChanges();
        }
        this.#addRow(section.column, key, value);
      }
    }
    await this.#sorter.relieve();
    await this.#relieve();
  }

  /** Writes the rest. @returns The size of the database in bytes. */
  async end(): Promise<number> {
    if (this.#stage !== "changes") await this.#beginChanges();
    const { position, membership } = this.#knownState();
    this.#writeMeta(position, membership);
    this.#writer.beginBucket(EtcdBucket.MEMBERS);
    for (const { key, value } of memberRows(membership.members)) this.#writer.put(key, value);
    const { ALARM, CLUSTER, MEMBERS_REMOVED } = EtcdBucket;
    for (const name of [ALARM, CLUSTER, MEMBERS_REMOVED]) this.#writer.beginBucket(name);
    this.#writeAuth();
    this.#writeQuotas();
    const bytes = this.#writer.end();
    await this.dependencies.file.flush();
    return bytes;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#sorter[Symbol.asyncDispose]();
  }

  #addRow(column: string, key: Uint8Array, value: Uint8Array): void {
    if (!isExportedColumn(column)) return;
    switch (column) {
      case "meta": {
        const batch = this.#meta.batch();
        batch.put("meta", key, value);
        batch.write({ sync: false });
        return;
      }
      case "lease": {
        if (this.#stage === "meta") this.#beginLeases();
        const lease = leaseInRow(key, value);
        if (lease === undefined) return;
        const row = {
          id: lease.id,
          ttlSeconds: BigInt(lease.ttlSeconds),
          remainingSeconds: BigInt(lease.remainingSeconds),
        };
        return this.#writer.put(leaseKey(lease.id), encodeLeaseRow(row));
      }
      case "latest":
        return this.#keep(keptInLatest(key, value, this.#compactRevision()));
      case "history":
        return this.#history
          .add(key, value, this.#compactRevision())
          .forEach((version) => this.#keep(version));
      case "event":
        for (const event of changesAfter(key, value, this.#compactRevision())) {
          const at = revisionKey({ main: event.main, sub: event.sub, isTombstone: event.kind === "delete" });
          this.#writer.put(at, storedChange(event));
        }
        return;
      default:
        return assertNever(column);
    }
  }

  #keep(version: StoredVersion | undefined): void {
    if (version === undefined) return;
    const { value } = version;
    this.#sort(version, value instanceof UnreadValue ? VALUE_IS_LARGE : changeOf({ ...version, value }));
  }

  /** Keeps the value if a version before the changes may need it. */
  #addValue(key: Uint8Array, row: Uint8Array): void {
    const kv = valueBefore(key, row, this.#compactRevision());
    if (kv !== undefined) this.#sort(kv, largeValue(changeOf(kv)));
  }

  #sort({ modRevision, key }: StoredVersion, value: Uint8Array): void {
    // Copied, because a view would keep the whole chunk in memory.
    this.#sorter.add({ main: modRevision, key: copyOf(key), value });
  }

  #beginLeases(): void {
    this.#stage = "leases";
    this.#writer.beginBucket(EtcdBucket.LEASE);
  }

  async #beginChanges(): Promise<void> {
    for (const version of this.#history.end()) this.#keep(version);
    if (this.#stage === "meta") this.#beginLeases();
    this.#stage = "changes";
    this.#writer.beginBucket(EtcdBucket.KEY);
    let [main, sub] = [0, 0];
    const largeValues = new LargeValues();
    for await (const versions of this.#sorter.sorted()) {
      for (const version of largeValues.join(versions)) {
        sub = version.main === main ? sub + 1 : 0;
        ({ main } = version);
        this.#writer.put(revisionKey({ main, sub, isTombstone: false }), version.value);
      }
      await this.#relieve();
    }
    largeValues.end();
  }

  #writeMeta(position: StateMachine["position"], { configuration }: Membership): void {
    const { CONF_STATE, CONSISTENT_INDEX, TERM, FINISHED_COMPACTION, SCHEDULED_COMPACTION } = EtcdMeta;
    this.#writer.beginBucket(EtcdBucket.META);
    const { index, term, compactRevision } = position;
    this.#writer.put(CONF_STATE, configurationValue(configuration.incoming));
    this.#writer.put(CONSISTENT_INDEX, bigEndian(index));
    const compacted = revisionKey({ main: compactRevision, sub: 0, isTombstone: false });
    if (compactRevision > 0) {
      this.#writer.put(FINISHED_COMPACTION, compacted);
      this.#writer.put(SCHEDULED_COMPACTION, compacted);
    }
    this.#writer.put(TERM, bigEndian(term));
  }

  #writeAuth(): void {
    const { auth, users, roles } = encodeEtcdAuth(this.#knownState().auth);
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
    const quotas = storedQuotas(this.#meta);
    if (quotas.length > 0) this.#writer.beginBucket(QUOTA_BUCKET);
    for (const [at, quota] of quotas.entries())
      this.#writer.put(bigEndian(at), copyOf(encodeQuotaCommand({ action: "set", ...quota })));
  }

  #compactRevision(): Revision {
    return this.#knownState().position.compactRevision;
  }

  /** Returns the state described by the `meta` rows. Call it only after the last of them. */
  #knownState(): StateMachine {
    return (this.#state ??= new StateMachine({}, { view: this.#meta }));
  }

  async #relieve(): Promise<void> {
    if (this.dependencies.file.pendingBytes >= PENDING_BYTES_MAX) await this.dependencies.file.flush();
  }
}

function changeOf(kv: KeyValue): Uint8Array {
  return storedChange({ kind: "put", kv });
}
