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
  /**
   * Opens an empty staging database for an incoming snapshot. An earlier snapshot that was not installed is
   * deleted.
   */
  stage(onOpened: (staging: KeyValueStore<Column>) => void): void;
  /**
   * Closes the staging database and marks it as a complete snapshot of the state up to `index`. The
   * database's last batch must have been synced.
   */
  seal(index: LogIndex, onSealed: () => void): void;
  /**
   * Replaces the current database with the snapshot that `seal` has completed. The Raft log must already
   * begin after `index`, durably.
   */
  install(index: LogIndex, onInstalled: () => void): void;
  /** Deletes an incoming snapshot that was not installed, whether it is complete (sealed) or not. */
  discard(): void;
}
