import { hasKeptEntries, type RevisionTimestamp } from "@quorate/backup";
import { isSameCluster } from "@quorate/lineage";
import type { ClusterView } from "../source/backup-source";

/** Almost five hours of timestamps, at one a second. */
const TIMESTAMPS_MAX = 17_280;

/**
 * Records which revision was the newest at different times since the last backup. With these timestamps a
 * cluster can be restored to a time.
 */
export class RevisionTimestamps {
  #timestamps: RevisionTimestamp[] = [];
  /** The view from which the newest timestamp came. */
  #view: ClusterView | undefined;

  /**
   * Drops all timestamps if this view is of another cluster, or of one that was rolled back. Their revisions
   * would then stand for other writes.
   */
  clearIfDiverged(view: ClusterView): void {
    const lastView = this.#view;
    if (lastView === undefined) return;
    // If members don't report their starts, a rollback shows only while they are behind.
    const hasEntries =
      lastView.starts.length > 0
        ? hasKeptEntries(lastView, view.startLists) === true
        : !(view.revision < lastView.revision && isQuiescent(view));
    if (!hasEntries || !isSameCluster(lastView.lineage, view.lineage)) this.clear();
  }

  /**
   * Adds a timestamp. While the revision stays the same, only its first and its last timestamp are kept.
   *
   * @param time Milliseconds since 1970. It may be earlier than the last one if the clock was set back; the
   *   restore handles that.
   */
  add(time: number, view: ClusterView): void {
    this.clearIfDiverged(view);
    const timestamps = this.#timestamps;
    const { revision } = view;
    const last = timestamps.at(-1);
    if (last !== undefined && revision < last.revision) return; // a member that lags has answered
    this.#view = view;
    if (last?.revision === revision && timestamps.at(-2)?.revision === revision) timestamps.pop();
    timestamps.push({ time, revision });
    if (timestamps.length > TIMESTAMPS_MAX)
      this.#timestamps = timestamps.filter((_, index) => index % 2 === 0);
  }

  /** Returns the timestamps for a backup that ends at `revision`. */
  upTo(revision: number): readonly RevisionTimestamp[] {
    return this.#timestamps.filter((timestamp) => timestamp.revision <= revision);
  }

  /** Removes the timestamps up to `revision`, which a backup has stored. */
  removeUpTo(revision: number): void {
    this.#timestamps = this.#timestamps.filter((timestamp) => timestamp.revision > revision);
  }

  clear(): void {
    this.#timestamps = [];
    this.#view = undefined;
  }
}

/** True if all members answer, and have applied all that they have. */
function isQuiescent({ statuses, members }: ClusterView): boolean {
  return (
    statuses.length === members.length && statuses.every((status) => status.appliedIndex === status.lastIndex)
  );
}
