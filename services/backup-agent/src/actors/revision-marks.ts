import { hasKept, type RevisionMark } from "@quorate/backup";
import { isSameCluster } from "@quorate/lineage";
import type { ClusterView } from "../source/backup-source";

/** Almost five hours of marks, at one a second. */
const MARKS_MAX = 17_280;

/** The newest revision at different times since the last backup. With them a cluster can be restored to a time. */
export class RevisionMarks {
  #marks: RevisionMark[] = [];
  /** The view of the newest mark. */
  #view: ClusterView | undefined;

  /** Called with the cluster that answers. After a rollback, or in another cluster, the marked revisions are those of other writes. */
  follow(view: ClusterView): void {
    const marked = this.#view;
    if (marked === undefined) return;
    // Members that don't tell their starts show a rollback only while they are behind.
    const isKept =
      marked.starts.length > 0
        ? hasKept(marked, view.startLists) === true
        : !(view.revision < marked.revision && isAtRest(view));
    if (!isKept || !isSameCluster(marked.lineage, view.lineage)) this.clear();
  }

  /**
   * Adds a mark. While the revision stays the same, only its first and its last mark are kept.
   *
   * @param time Milliseconds since 1970. It may be earlier than the last one if the clock was set back; the restore handles that.
   */
  add(time: number, view: ClusterView): void {
    this.follow(view);
    const marks = this.#marks;
    const { revision } = view;
    const last = marks.at(-1);
    if (last !== undefined && revision < last.revision) return; // a member that lags has answered
    this.#view = view;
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

  clear(): void {
    this.#marks = [];
    this.#view = undefined;
  }
}

/** True if all members answer, and have applied all that they have. */
function isAtRest({ statuses, members }: ClusterView): boolean {
  return statuses.length === members.length && statuses.every((one) => one.appliedIndex === one.lastIndex);
}
