import { invariant } from "@quorate/base";
import { isAtLeast } from "../log/entry-order";
import type { EntryId, LogIndex } from "../types";

/**
 * Repair mode: the disk has lost entries that this member may have acknowledged. `until` is the newest one known to be
 * lost. Other members may have counted this member when they committed these entries. So until its log is as complete
 * as before, the member
 *
 * - votes only for candidates whose log reaches at least `until`: they hold the lost entries, if those were committed;
 * - does not campaign, since it would lead without the lost entries;
 * - answers no reads: its applied state may be ahead of its log;
 * - appends and acknowledges entries as usual, since new entries are on its disk.
 *
 * If all members that held an entry have lost it, no leader can be elected. The cluster halts instead of losing data.
 */
export class Repair {
  /** The applied index. Entries up to it were committed, and may be among the lost ones. */
  readonly #applied: LogIndex;
  #until: EntryId | undefined;

  constructor(until: EntryId | undefined, applied: LogIndex) {
    this.#until = until;
    this.#applied = applied;
  }

  /** The newest lost entry, or `undefined` if no entries are lost. */
  get until(): EntryId | undefined {
    return this.#until;
  }

  get active(): boolean {
    return this.#until !== undefined;
  }

  /** Records that `lost` was found missing while the member runs. @returns False if that was known. */
  noteLoss(lost: EntryId): boolean {
    if (this.#until !== undefined && isAtLeast(this.#until, lost)) return false;
    this.#until = lost;
    return true;
  }

  /** True if the lost entries allow a vote for a candidate whose log ends with `last`. */
  permits(last: EntryId): boolean {
    return this.#until === undefined || isAtLeast(last, this.#until);
  }

  /**
   * The log is durable up to `last`. @returns If this ends the repair, the index up to which the log is committed: the
   * applied index. The log has the applied entries again, because every leader of a later term has all committed
   * entries.
   */
  durable(last: EntryId): LogIndex | undefined {
    if (this.#until === undefined || !this.permits(last)) return undefined;
    this.#until = undefined;
    invariant(last.index >= this.#applied, "a repaired log holds all applied entries", {
      last: last.index,
      applied: this.#applied,
    });
    return this.#applied;
  }
}
