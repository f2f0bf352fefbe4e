import type { StateColumn, StateBatch, StateView } from "../columns";

/** How many rows a restore processes before it yields to other work of the process. */
export const STEP_ROWS = 250;

/** A store that nothing else uses during the restore. Writes are visible at once. */
export interface RestoringStore extends StateView {
  batch(): StateBatch & { write(options: { readonly sync: boolean }): void };
  /** Deletes [from, to) of a column. */
  clearRange(column: StateColumn, from: Uint8Array, to: Uint8Array): void;
}

/** Rows of one column, in order. */
export interface RestoredRows {
  readonly column: string;
  readonly keys: readonly Uint8Array[];
  readonly values: readonly Uint8Array[];
}
