/**
 * What a learner waits for. "joining": becomes a voter once it is stable. "spare": replaces an unresponsive
 * voter. "standby": gets a vote only from a switch or a failover.
 *
 * A standing is no `MemberRole`, because it changes no quorum. A voter that a switch is making a standby
 * votes until the switch has ended.
 */
export type Standing = "joining" | "spare" | "standby";

/**
 * Messages and reports have this flag in place of a standing. Where a member describes itself, it means
 * `--standby`.
 */
export interface StandbyFlag {
  readonly isStandby?: boolean | undefined;
}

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
