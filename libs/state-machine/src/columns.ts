import { binaryString } from "@quorate/base";
import { KEY_BYTES_MAX, type MvccColumn, type ReadView, type WriteBatch } from "@quorate/mvcc";

/**
 * The RocksDB column families of the applied state. `meta` holds the applied position and the store's
 * revisions, and is written in the same batch as the data.
 */
export type StateColumn = MvccColumn | "lease" | "meta";

/** How a column is used: which hashes, snapshots, backups and exports include it. */
export interface ColumnUse {
  /** Whether the column is part of `StateMachine.hash`, which covers the whole store of one member. */
  readonly isHashed: boolean;
  /**
   * Whether the column is part of Raft snapshots, which go to a member that the log can no longer bring up to
   * date.
   */
  readonly isInSnapshots: boolean;
  readonly isInFullBackups: boolean;
  /**
   * Which rows of the column an incremental backup contains. "none" is allowed only for a column that can be
   * rebuilt from the rows of `event`.
   */
  readonly inIncrementalBackups: "all" | "changed" | "none";
  /**
   * Whether the column is part of `etcdctl snapshot save`. If users can change the column, `quorate export`
   * needs it too.
   */
  readonly isExported: boolean;
  /** Whether the column's bytes count towards the storage quota. */
  readonly isData: boolean;
  /** Whether the column has few rows, so that RocksDB gets little memory for it. */
  readonly isSmall: boolean;
}

/**
 * The table of all column families. All code that stores, sends or hashes rows reads this table.
 * CONTRIBUTING.md has the steps for adding a column.
 *
 * Backups and etcd snapshots have the columns in this order. `meta` comes first, because the other rows can't
 * be interpreted without its compact revision. Next come the other columns that incremental backups contain
 * in full, so that they can be read without reading the user keys. `event` comes last, because etcd stores
 * changes by revision.
 */
export const COLUMN_USES = {
  meta: {
    isHashed: true,
    isInSnapshots: true,
    isInFullBackups: true,
    inIncrementalBackups: "all",
    isExported: true,
    isData: false,
    isSmall: true,
  },
  lease: {
    isHashed: true,
    isInSnapshots: true,
    isInFullBackups: true,
    inIncrementalBackups: "all",
    isExported: true,
    isData: true,
    isSmall: true,
  },
  latest: {
    isHashed: true,
    isInSnapshots: true,
    isInFullBackups: true,
    inIncrementalBackups: "none",
    isExported: true,
    isData: true,
    isSmall: false,
  },
  history: {
    isHashed: true,
    isInSnapshots: true,
    isInFullBackups: true,
    inIncrementalBackups: "none",
    isExported: true,
    isData: true,
    isSmall: false,
  },
  event: {
    isHashed: true,
    isInSnapshots: true,
    isInFullBackups: true,
    inIncrementalBackups: "changed",
    isExported: true,
    isData: true,
    isSmall: false,
  },
} as const satisfies { readonly [column in StateColumn]: ColumnUse };

/**
 * The kinds of rows in the column family `meta`, by key prefix. A "cluster" row is the same on all members. A
 * "member" row may differ between members that have the same state. So backups don't compare such rows, and
 * don't carry them forward.
 */
export const META_ROWS = {
  format: "cluster",
  applied: "cluster",
  membership: "cluster",
  auth: "cluster",
  alarm: "cluster",
  quota: "cluster",
  size: "member",
  compaction: "member",
} as const satisfies Readonly<Record<string, "cluster" | "member">>;

export type MetaRow = keyof typeof META_ROWS;

/** Returns the kind of a row of `meta`, or `undefined` if {@link META_ROWS} doesn't list it. */
export function metaRowKind(key: Uint8Array): MetaRow | undefined {
  const keyText = binaryString(key);
  return (Object.keys(META_ROWS) as MetaRow[]).find((rowPrefix) => keyText.startsWith(rowPrefix));
}

export function isMemberLocalRow(column: StateColumn, key: Uint8Array): boolean {
  const rowKind = column === "meta" ? metaRowKind(key) : undefined;
  return rowKind !== undefined && META_ROWS[rowKind] === "member";
}

/**
 * The columns that an export contains. The type lets the compiler check that a `switch` handles each of them.
 */
export type ExportedColumn = {
  [column in StateColumn]: (typeof COLUMN_USES)[column]["isExported"] extends true ? column : never;
}[StateColumn];

export const STATE_COLUMNS = Object.keys(COLUMN_USES) as readonly StateColumn[];
export const SMALL_COLUMNS = columnsWith(({ isSmall }) => isSmall);
/**
 * The approximate maximum length of a row key, for the columns whose row keys contain a user's key. `history`
 * needs twice as much, because it escapes each zero byte as two bytes.
 */
export const ROW_KEY_BYTES_MAX: Readonly<Partial<Record<StateColumn, number>>> = {
  lease: KEY_BYTES_MAX,
  latest: KEY_BYTES_MAX,
  history: 2 * KEY_BYTES_MAX,
};
export const HASHED_COLUMNS = columnsWith(({ isHashed }) => isHashed);
export const DATA_COLUMNS = columnsWith(({ isData }) => isData);
export const SNAPSHOT_COLUMNS = columnsWith(({ isInSnapshots }) => isInSnapshots);
export const FULL_BACKUP_COLUMNS = columnsWith(({ isInFullBackups }) => isInFullBackups);
export const INCREMENTAL_BACKUP_COLUMNS = columnsWith(
  ({ inIncrementalBackups }) => inIncrementalBackups !== "none",
);

export function isStateColumn(column: string): column is StateColumn {
  return Object.hasOwn(COLUMN_USES, column);
}

export function isExportedColumn(column: string): column is ExportedColumn {
  return isStateColumn(column) && COLUMN_USES[column].isExported;
}

function columnsWith(matches: (use: ColumnUse) => boolean): readonly StateColumn[] {
  return STATE_COLUMNS.filter((column) => matches(COLUMN_USES[column]));
}

/** The store as the state machine reads it: see `ReadView`. */
export type StateView = ReadView<StateColumn>;

export type StateBatch = WriteBatch<StateColumn>;
