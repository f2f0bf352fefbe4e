/**
 * Detects whether a cluster was rolled back since a backup, and so has lost log entries that the backup
 * contains. This works even after the cluster has compacted the revisions of that time.
 *
 * A member's data can be rolled back to an old copy only while the member is down. So each member keeps a
 * list of its process starts beside its data. Each start has a random nonce and the last log index at that
 * time. A backup records the current start of each running member. A member still has the backup's entries if
 * its list has that start, and no later start with a shorter log.
 *
 * Terms and incarnations (the member's count of its starts) can't show a rollback, because an old copy reuses
 * the same numbers. Times can't show it either, because clocks jump.
 */
import * as z from "zod";

const nonNegativeInt = z.int().nonnegative();
const PROCESS_START_SCHEMA = z.object({ incarnation: nonNegativeInt, nonce: nonNegativeInt });

/**
 * A process start, as a member records it in its own list. `index` is the member's last log index at that
 * time.
 */
export const LOGGED_START_SCHEMA = PROCESS_START_SCHEMA.extend({ index: nonNegativeInt });
export type LoggedStart = Readonly<z.infer<typeof LOGGED_START_SCHEMA>>;

/** The latest process start of a running member. `member` is the member id in hexadecimal. */
export const MEMBER_START_SCHEMA = PROCESS_START_SCHEMA.extend({ member: z.string().max(16) });
export type MemberStart = Readonly<z.infer<typeof MEMBER_START_SCHEMA>>;

/** A state of a cluster, with the members that were running when it was read. */
export interface ObservedState {
  readonly appliedIndex: number;
  /** The latest process start of each member that was running. */
  readonly starts?: readonly MemberStart[] | undefined;
}

const RECORDED_STARTS_MAX = 32;

/**
 * Adds a process start to a member's list of starts. Each start has an incarnation number, which counts up by
 * one. If a number is skipped, the list lacks a start, at which the member's data may have been rolled back.
 * The older starts are then dropped.
 */
export function appendStart(starts: readonly LoggedStart[], start: LoggedStart): readonly LoggedStart[] {
  const isNextIncarnation = starts.at(-1)?.incarnation === start.incarnation - 1;
  return [...(isNextIncarnation ? starts : []), start].slice(-RECORDED_STARTS_MAX);
}

/**
 * Whether the cluster still has the log entries of an observed state, which means that it was not rolled
 * back. Several members are compared, because a single member may lack the entries just because it lagged.
 *
 * @param startsByMember The lists of process starts of the members that respond, by member id in hexadecimal.
 * @returns `undefined` if the lists prove neither answer.
 */
export function hasKeptEntries(
  { appliedIndex, starts = [] }: ObservedState,
  startsByMember: ReadonlyMap<string, readonly LoggedStart[]>,
): boolean | undefined {
  const hasKeptEntriesPerMember = starts.map(({ member, incarnation, nonce }) => {
    const loggedStarts = startsByMember.get(member) ?? [];
    if (!loggedStarts.some((start) => start.incarnation <= incarnation)) return undefined;
    const position = loggedStarts.findIndex(
      (start) => start.incarnation === incarnation && start.nonce === nonce,
    );
    return position >= 0 && loggedStarts.slice(position + 1).every(({ index }) => index >= appliedIndex);
  });
  const countVerdicts = (verdict: boolean | undefined): number =>
    hasKeptEntriesPerMember.filter((other) => other === verdict).length;
  if (countVerdicts(true) > countVerdicts(false)) return true;
  return countVerdicts(true) === 0 && countVerdicts(false) > countVerdicts(undefined) ? false : undefined;
}
