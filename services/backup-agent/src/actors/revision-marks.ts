import type { RevisionMark } from "@quorate/backup";
import { isSameCluster, type ClusterIdentity } from "@quorate/lifecycle";

/** Almost five hours of marks, at one a second. */
const MARKS_MAX = 17_280;

/** The newest revision at different times since the last backup. With them a cluster can be restored to a time. */
export class RevisionMarks {
  #marks: RevisionMark[] = [];
  #cluster: ClusterIdentity | undefined;

  /** Called with the cluster that answers. The times of another one's revisions say nothing of its own. */
  follow(cluster: ClusterIdentity): void {
    if (this.#cluster !== undefined && !isSameCluster(this.#cluster, cluster)) this.clear();
    this.#cluster = cluster;
  }

  /**
   * Adds a mark. While the revision stays the same, only its first and its last mark are kept.
   *
   * @param time Milliseconds since 1970. It may be earlier than the last one if the clock was set back; the restore handles that.
   */
  add(time: number, revision: number): void {
    const marks = this.#marks;
    const last = marks.at(-1);
    if (last !== undefined && revision < last.revision) return; // a member that lags has answered
    if (last?.revision === revision && marks.at(-2)?.revision === revision) marks.pop();
    marks.push({ time, revision });
    if (marks.length > MARKS_MAX) this.#marks = marks.filter((_, at) => at % 2 === 0);
  }

  /** Returns the marks for a backup that ends at `revision`. */
  upTo(revision: number): readonly RevisionMark[] {
    return this.#marks.filter((mark) => mark.revision <= revision);
  }

  /** Removes the marks up to `revision`, which a backup has stored. */
  forget(revision: number): void {
    this.#marks = this.#marks.filter((mark) => mark.revision > revision);
  }

  /** Called with a revision that no member is past. Marks of a later one are from before a rollback, and it is unknown how far that went. */
  limitTo(revision: number): void {
    if (revision < (this.#marks.at(-1)?.revision ?? 0)) this.clear();
  }

  clear(): void {
    this.#marks = [];
  }
}
