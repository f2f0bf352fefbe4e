/** Names one history of the data. Founding, takeover, restore, `--force-new-cluster` and `quorate recover` each begin one. */
export interface History {
  readonly clusterId: bigint;
  /**
   * Tells apart two histories with the same cluster id, which flags and etcd's restore can repeat. It has 32 bits, and is never 0.
   * `undefined`: an earlier build began the history, or its cluster id is random. Then the cluster id alone counts.
   */
  readonly mark?: number | undefined;
}

/** A position in a Raft log. Terms count only within one history, because a restore begins them anew. */
export interface LogEnd {
  readonly term: number;
  readonly index: number;
}

/** The end of the copy from which a new history was made. */
export interface Fork extends LogEnd {
  /** The newest revision that this copy knew to be committed. */
  readonly revision: number;
}

/** A history that `quorate recover` has replaced. */
export interface Ancestor extends History {
  /** `undefined`: an earlier build did the recovery, or the new history was made from another ancestor. */
  readonly fork?: Fork | undefined;
}

/** A history with those that it replaces. */
export interface Lineage extends History {
  /** The newest comes first. */
  readonly ancestors: readonly Ancestor[];
}

/** The mark of an ancestor that was known only from a backup, which holds no mark. It stands for any. */
export const ANY_MARK = 0xffff_ffff;

/** A lineage names no more ancestors than this. Members of older ones are reported as another cluster. */
export const ANCESTORS_MAX = 4;

export function isSameHistory(one: History, other: History): boolean {
  return (
    one.clusterId === other.clusterId &&
    (one.mark === undefined || other.mark === undefined || one.mark === other.mark)
  );
}

/**
 * Returns the entry by which `successor` replaces `history`, if it does.
 *
 * A history with a mark needs an ancestor with that mark. An ancestor without one may be an older cluster with the same id, and a member
 * that gave way to its successor would drop data that were restored on purpose.
 */
export function ancestorIn(successor: Pick<Lineage, "ancestors">, history: History): Ancestor | undefined {
  const found = successor.ancestors.find(
    ({ clusterId, mark }) =>
      clusterId === history.clusterId &&
      (history.mark === undefined || mark === history.mark || mark === ANY_MARK),
  );
  // The backup may be of another cluster with this id, so its end says nothing about this one.
  return found?.mark === ANY_MARK && history.mark !== undefined ? { ...found, fork: undefined } : found;
}
