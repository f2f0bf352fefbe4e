/**
 * What a learner waits for. "joining": becomes a voter once it is stable. "spare": takes the place of a silent voter. "standby": gets a
 * vote only from a switch or a failover.
 *
 * A standing is no `MemberRole`, because it changes no quorum. A voter that a switch is making a standby votes until the switch has ended.
 */
export type Standing = "joining" | "spare" | "standby";

/** Messages and reports have this flag in place of a standing. Where a member describes itself, it means `--standby`. */
export interface StandbyFlag {
  readonly isStandby?: boolean | undefined;
}

type Listed = StandbyFlag & { readonly standing?: Standing | undefined; readonly site?: string | undefined };

/** Takes a member of the replicated membership, of a message or of a report. */
export function isStandby(member: Listed): boolean {
  return member.standing === "standby" || member.isStandby === true;
}

/** Returns the sorted names of the sites that have standbys and no voter. */
export function standbySitesOf<Member extends Listed>(
  members: readonly Member[],
  votes: (member: Member) => boolean,
): string[] {
  const sites = new Set(members.filter(isStandby).flatMap(({ site }) => site ?? []));
  return [...sites].filter((site) => !members.some((one) => one.site === site && votes(one))).sort();
}
