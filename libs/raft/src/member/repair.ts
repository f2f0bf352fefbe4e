/**
 * Repair mode keeps a member safe after its disk has lost log entries that it may have acknowledged.
 *
 * Raft assumes that a synced entry is never lost. Suppose that A and B hold entry 7, so it is committed,
 * while C lags behind. Now A fails, and B restarts with a corrupt log that ends at entry 6. By Raft's rules B
 * would vote for C, and C would lead without a committed entry.
 *
 * But B can know what it has lost. Its anchor file or its applied state shows at the start that the log was
 * longer, or a heartbeat shows it later. So B remembers the newest lost entry as `until`. Until its durable
 * log reaches that entry again, the member
 *
 * - grants its vote only to candidates whose log reaches at least `until`: they hold the lost entries, if
 *   those were committed;
 * - does not campaign, since it would lead without the lost entries;
 * - answers no linearizable reads: its applied state may be ahead of its log;
 * - appends and acknowledges entries as usual, since new entries are on its disk.
 *
 * Logs are compared by term first, as in an election. So an entry of a later term also ends the repair, even
 * at a lower index.
 *
 * The simpler way is to refuse the start and have the member replaced. That copies the whole state for a few
 * lost entries, and needs a majority without this member. In repair mode the leader just sends the entries
 * again.
 *
 * If all members that held an entry have lost it, no leader can be elected. The cluster halts instead of
 * losing data. It goes on only if the other voters prove that the entry was never committed (see
 * `last-resort.ts`).
 */
import { invariant } from "@quorate/base";
import { isAtLeastAsUpToDate } from "../log/entry-order";
import type { EntryId, LogIndex } from "../types";

/** Remembers the newest entry that the log has lost, until the log has reached it again. */
export class RepairMode {
  /** The applied index. Entries up to it were committed, and may be among the lost ones. */
  readonly #appliedIndex: LogIndex;
  #newestLostEntry: EntryId | undefined;

  constructor(until: EntryId | undefined, applied: LogIndex) {
    this.#newestLostEntry = until;
    this.#appliedIndex = applied;
  }

  /** The newest lost entry, or `undefined` if no entries are lost. */
  get until(): EntryId | undefined {
    return this.#newestLostEntry;
  }

  get active(): boolean {
    return this.#newestLostEntry !== undefined;
  }

  /**
   * Records that the entry `lost` was found to be missing from the log while the member is running.
   *
   * @returns False if this loss was known already.
   */
  recordLoss(lost: EntryId): boolean {
    if (this.#newestLostEntry !== undefined && isAtLeastAsUpToDate(this.#newestLostEntry, lost)) return false;
    this.#newestLostEntry = lost;
    return true;
  }

  /**
   * True if a candidate whose log ends with `last` is at least as up-to-date as the lost entries, so that
   * this member may vote for it.
   */
  permits(last: EntryId): boolean {
    return this.#newestLostEntry === undefined || isAtLeastAsUpToDate(last, this.#newestLostEntry);
  }

  /**
   * True if it is uncertain whether a log that ends with `last` lacks committed entries. The log lacks some
   * of the entries that this member has lost. But it reaches the applied index, so the missing entries may
   * never have been committed.
   */
  isInDoubt(last: EntryId): boolean {
    return !this.permits(last) && last.index >= this.#appliedIndex;
  }

  /**
   * Records that the log is durable up to `last`.
   *
   * @returns If this ends the repair, the index up to which the log is committed: the applied index. The log
   *   has the applied entries again, because every leader of a later term has all committed entries.
   */
  onDurable(last: EntryId): LogIndex | undefined {
    if (this.#newestLostEntry === undefined || !this.permits(last)) return undefined;
    this.#newestLostEntry = undefined;
    invariant(last.index >= this.#appliedIndex, "a repaired log holds all applied entries", {
      last: last.index,
      applied: this.#appliedIndex,
    });
    return this.#appliedIndex;
  }
}
