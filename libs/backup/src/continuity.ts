/**
 * Tells whether a cluster still has the log entries of a backup, also after it has compacted the revisions of that time.
 *
 * Data go back to an old copy only while their member is down. So each member keeps a list of its starts beside its data, each with a random
 * number and the end of the log at that time. A backup names the start of each member that was running. A member has kept the backup's
 * entries if its list has that start, and no later start with a shorter log.
 *
 * Terms and incarnations can't tell this, because a copy uses the same ones again. Times can't, because clocks jump.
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
export interface SeenState {
  readonly appliedIndex: number;
  readonly starts?: readonly MemberStart[] | undefined;
}

const STARTS_MAX = 32;

/** Adds a start to a member's list. A start that is missing from the list may have been a rollback, so the list then begins again. */
export function withStart(starts: readonly LoggedStart[], start: LoggedStart): readonly LoggedStart[] {
  const isNext = starts.at(-1)?.incarnation === start.incarnation - 1;
  return [...(isNext ? starts : []), start].slice(-STARTS_MAX);
}

/**
 * Whether the cluster has kept the entries of a state. A single member may lack them without a rollback of the cluster, because it lagged.
 *
 * @param lists The starts of the members that answer, by their ids in hexadecimal.
 * @returns `undefined` if the lists prove neither.
 */
export function hasKept(
  { appliedIndex, starts = [] }: SeenState,
  lists: ReadonlyMap<string, readonly LoggedStart[]>,
): boolean | undefined {
  const verdicts = starts.map(({ member, incarnation, nonce }) => {
    const list = lists.get(member) ?? [];
    if (!list.some((one) => one.incarnation <= incarnation)) return undefined;
    const at = list.findIndex((one) => one.incarnation === incarnation && one.nonce === nonce);
    return at >= 0 && list.slice(at + 1).every(({ index }) => index >= appliedIndex);
  });
  const number = (verdict: boolean | undefined): number => verdicts.filter((one) => one === verdict).length;
  if (number(true) > number(false)) return true;
  return number(true) === 0 && number(false) > number(undefined) ? false : undefined;
}
