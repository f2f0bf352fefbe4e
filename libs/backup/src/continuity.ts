/**
 * Detects whether a cluster still has the log entries of a backup, even after it has compacted the revisions
 * of that time.
 *
 * A member's data can be rolled back to an old copy only while the member is down. So each member keeps a
 * list of its process starts beside its data, each with a nonce and the last log index at that time. A backup
 * records the current start of each running member. A member still has the backup's entries if its list has
 * that start, and no later start with a shorter log.
 *
 * Terms and incarnations can't show this, because an old copy reuses them. Times can't either, because clocks
 * jump.
 */
import * as z from "zod";

const count = z.int().nonnegative();
const START = z.object({ incarnation: count, nonce: count });

/** A start in a member's own list. `index` is the end of its log at that time. */
export const LOGGED_START = START.extend({ index: count });
export type LoggedStart = Readonly<z.infer<typeof LOGGED_START>>;

/** The last start of a member that is running. `member` is its id in hexadecimal. */
export const MEMBER_START = START.extend({ member: z.string().max(16) });
export type MemberStart = Readonly<z.infer<typeof MEMBER_START>>;

/** A state of a cluster, with the members that were running when it was read. */
export interface ObservedState {
  readonly appliedIndex: number;
  readonly starts?: readonly MemberStart[] | undefined;
}

const STARTS_MAX = 32;

/**
 * Adds a start to a member's list. A start that is missing from the list may have been a rollback, so the
 * list then begins again.
 */
export function appendStart(starts: readonly LoggedStart[], start: LoggedStart): readonly LoggedStart[] {
  const isNext = starts.at(-1)?.incarnation === start.incarnation - 1;
  return [...(isNext ? starts : []), start].slice(-STARTS_MAX);
}

/**
 * Whether the cluster has kept the entries of a state. A single member may lack them without a rollback of
 * the cluster, because it lagged.
 *
 * @param startsByMember The start lists of the members that respond, by their ids in hexadecimal.
 * @returns `undefined` if the lists prove neither.
 */
export function hasKeptEntries(
  { appliedIndex, starts = [] }: ObservedState,
  startsByMember: ReadonlyMap<string, readonly LoggedStart[]>,
): boolean | undefined {
  const verdicts = starts.map(({ member, incarnation, nonce }) => {
    const list = startsByMember.get(member) ?? [];
    if (!list.some((start) => start.incarnation <= incarnation)) return undefined;
    const position = list.findIndex((start) => start.incarnation === incarnation && start.nonce === nonce);
    return position >= 0 && list.slice(position + 1).every(({ index }) => index >= appliedIndex);
  });
  const countVerdicts = (verdict: boolean | undefined): number =>
    verdicts.filter((other) => other === verdict).length;
  if (countVerdicts(true) > countVerdicts(false)) return true;
  return countVerdicts(true) === 0 && countVerdicts(false) > countVerdicts(undefined) ? false : undefined;
}
