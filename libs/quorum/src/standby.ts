/**
 * The purpose of a learner, which decides when it gets a vote. "joining": becomes a voter once it is stable.
 * "spare": replaces an unresponsive voter. "standby": gets a vote only from a switchover or a failover
 * between sites.
 *
 * A standing is not a `MemberRole`, because it changes no quorum. A voter that a switchover demotes to a
 * standby keeps voting until the switchover has ended.
 */
export type Standing = "joining" | "spare" | "standby";

/**
 * Messages and status reports mark a standby with this flag, instead of a {@link Standing}. When a member
 * describes itself, the flag means that it was started with `--standby`.
 */
export interface StandbyFlag {
  readonly isStandby?: boolean | undefined;
}

/** A member in any form that can mark it as a standby: with a flag or with a `standing`. */
type MaybeStandby = StandbyFlag & {
  readonly standing?: Standing | undefined;
  readonly site?: string | undefined;
};

/**
 * Whether a member is a standby. It accepts a member from the replicated membership, from a message or from a
 * report.
 */
export function isStandby(member: MaybeStandby): boolean {
  return member.standing === "standby" || member.isStandby === true;
}

/** Returns the sorted names of the sites that have standbys and no voter. */
export function standbySitesOf<Member extends MaybeStandby>(
  members: readonly Member[],
  isVoter: (member: Member) => boolean,
): string[] {
  const sites = new Set(members.filter(isStandby).flatMap(({ site }) => site ?? []));
  return [...sites]
    .filter((site) => !members.some((member) => member.site === site && isVoter(member)))
    .sort();
}
