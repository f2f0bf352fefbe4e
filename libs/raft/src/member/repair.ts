/**
 * Repair mode keeps a member safe after its disk has lost log entries that it may have acknowledged.
 *
 * Raft assumes that a synced entry is never lost. Suppose that A and B hold entry 7, so it is committed,
 * while C lags behind. Now A fails, and B restarts with a corrupt log that ends at entry 6. By Raft's rules B
 * would vote for C, and C would lead without a committed entry.
 *
 * But B can know what it has lost. Its anchor or its applied state shows at the start that the log was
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

  /**
   * Records that `lost` was found missing while the member runs.
   *
   * @returns False if that was known already.
   */
  recordLoss(lost: EntryId): boolean {
    if (this.#until !== undefined && isAtLeastAsUpToDate(this.#until, lost)) return false;
    this.#until = lost;
    return true;
  }

  /** True if the lost entries allow a vote for a candidate whose log ends with `last`. */
  permits(last: EntryId): boolean {
    return this.#until === undefined || isAtLeastAsUpToDate(last, this.#until);
  }

  /**
   * True if a log that ends with `last` lacks some of the lost entries, but reaches the applied index. They
   * may be uncommitted.
   */
  isInDoubt(last: EntryId): boolean {
    return !this.permits(last) && last.index >= this.#applied;
  }

  /**
   * Records that the log is durable up to `last`.
   *
   * @returns If this ends the repair, the index up to which the log is committed: the applied index. The log
   *   has the applied entries again, because every leader of a later term has all committed entries.
   */
  onDurable(last: EntryId): LogIndex | undefined {
    if (this.#until === undefined || !this.permits(last)) return undefined;
    this.#until = undefined;
    invariant(last.index >= this.#applied, "a repaired log holds all applied entries", {
      last: last.index,
      applied: this.#applied,
    });
    return this.#applied;
  }
}
