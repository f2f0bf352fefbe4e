import { hasKeptEntries, type RevisionTimestamp } from "@quorate/backup";
import { isSameCluster } from "@quorate/lineage";
import type { ClusterView } from "../source/backup-source";

/** The maximum number of revision timestamps that are kept: almost five hours at one timestamp per second. */
const TIMESTAMPS_MAX = 17_280;

/**
 * Records which revision was the newest at different times since the last backup. These timestamps make a
 * point-in-time restore possible.
 */
export class RevisionTimestamps {
  #timestamps: RevisionTimestamp[] = [];
  /** The cluster status from which the newest timestamp was taken. */
  #lastClusterView: ClusterView | undefined;

  /**
   * Drops all timestamps if `view` shows a different cluster, or a cluster that was rolled back. The recorded
   * revisions would then refer to different writes.
   */
  clearIfDiverged(view: ClusterView): void {
    const lastView = this.#lastClusterView;
    if (lastView === undefined) return;
    // A rollback is normally detected from the members' lists of process starts. Without those lists, a
    // rollback is visible only while the cluster's revision is lower than before.
    const wasNotRolledBack =
      lastView.starts.length > 0
        ? hasKeptEntries(lastView, view.startLists) === true
        : !(view.revision < lastView.revision && isQuiescent(view));
    if (!wasNotRolledBack || !isSameCluster(lastView.lineage, view.lineage)) this.clear();
  }

  /**
   * Records the cluster's current revision with a timestamp. While the revision stays the same, only the
   * first and the last timestamp of that revision are kept.
   *
   * @param wallTimeMs Milliseconds since 1970. The time may be earlier than the previous timestamp if the
   *   clock was set back. The restore handles that case.
   */
  add(wallTimeMs: number, view: ClusterView): void {
    this.clearIfDiverged(view);
    const timestamps = this.#timestamps;
    const { revision } = view;
    const lastTimestamp = timestamps.at(-1);
    // The status came from a lagging member.
    if (lastTimestamp !== undefined && revision < lastTimestamp.revision) return;
    this.#lastClusterView = view;
    if (lastTimestamp?.revision === revision && timestamps.at(-2)?.revision === revision) timestamps.pop();
    timestamps.push({ time: wallTimeMs, revision });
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
    this.#lastClusterView = undefined;
  }
}

/** Returns true if all members have responded, and each member has applied its whole log. */
function isQuiescent({ statuses, members }: ClusterView): boolean {
  return (
    statuses.length === members.length && statuses.every((status) => status.appliedIndex === status.lastIndex)
  );
}
