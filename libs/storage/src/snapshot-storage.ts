import type { LogIndex } from "@quorate/raft";
import type { KeyValueStore } from "./key-value-store";

/**
 * The applied state of one member, and a snapshot that will replace it.
 *
 * ```text
 *   stage ──> write rows ──> seal(index) ──> the log begins after index ──> install(index)
 *             lost in a crash │ deleted at the next start unless          │ survives as the state
 *                             │ the log begins there                      │
 * ```
 *
 * Only the durable beginning of the log decides which state counts, so a crash at any point leaves the old
 * state or the new one.
 *
 * Steps run one at a time: wait for the callback before the next one. `discard` and `stage` may be called at
 * any time and cancel the current step. The storage belongs to one thread. An error ends that thread.
 */
export interface SnapshotStorage<Column extends string = string> extends AsyncDisposable {
  /** The current database. Each `install` closes it and opens another one. */
  readonly store: KeyValueStore<Column>;
  /** Opens an empty database for a snapshot. An earlier staged or sealed one is deleted. */
  stage(opened: (staging: KeyValueStore<Column>) => void): void;
  /**
   * Closes the staged database and marks it as the complete state up to `index`. Its last batch must have
   * been synced.
   */
  seal(index: LogIndex, sealed: () => void): void;
  /** Replaces the current database by the sealed one. The log must already begin after `index`, durably. */
  install(index: LogIndex, installed: () => void): void;
  /** Deletes a staged or sealed snapshot. */
  discard(): void;
}
