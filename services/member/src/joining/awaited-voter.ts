import type { NodeStatus } from "@quorate/wire";

/** What one member has applied about the cluster. */
export type MemberReport = Pick<NodeStatus, "clusterId" | "memberId" | "appliedIndex" | "members">;

/**
 * Returns the newest report if the cluster lacks a majority, and gets one with the voter that `isSelf` selects and other voters that have
 * never run. No majority can then confirm the list of members before they run, so they must go by what the others have applied, as in etcd.
 */
export function reportForAwaitedVoter(
  reports: readonly MemberReport[],
  isSelf: (member: MemberReport["members"][number]) => boolean,
): MemberReport | undefined {
  const newest = reports.toSorted((one, other) => other.appliedIndex - one.appliedIndex)[0];
  const voters = newest?.members.filter(({ learner }) => !learner) ?? [];
  const self = voters.find(isSelf);
  if (self === undefined) return undefined;
  const answering = voters.filter(({ id }) => reports.some(({ memberId }) => memberId === id));
  const majority = Math.floor(voters.length / 2) + 1;
  if (answering.includes(self) || answering.length >= majority) return undefined;
  const coming = voters.filter((voter) => voter === self || voter.clientUrls.length === 0);
  return new Set([...answering, ...coming]).size >= majority ? newest : undefined;
}
