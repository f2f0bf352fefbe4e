import { findAncestor, isSameCluster } from "@quorate/lineage";
import type { InitialMemberResponse, MemberWithData, ReviewInput } from "../inputs";

/** The other voters of a leaderless member, grouped by their responses. */
export interface VoterObservations {
  /** The voters that have data of this cluster. */
  readonly copies: readonly MemberWithData[];
  /** The voters that belong to a cluster of the same name that began without this member's data. */
  readonly inOtherCluster: readonly MemberWithData[];
  /** The voters that have lost their disks, and wait. */
  readonly empty: readonly string[];
  readonly unresponsive: readonly string[];
}

export function observeVoters(input: ReviewInput): VoterObservations {
  const { initialMembers = [] } = input.responses;
  const started = initialMembers.flatMap(({ id, name, response }) =>
    response?.kind === "begun"
      ? [{ name, copy: response.copy, isOther: isOfOtherCluster(id, response, input) }]
      : [],
  );
  const namesWithResponse = (kind: "empty" | undefined): string[] =>
    initialMembers.flatMap(({ name, response }) => (response?.kind === kind ? [name] : [])).sort();
  return {
    copies: started.filter(({ isOther }) => !isOther),
    inOtherCluster: started.filter(({ isOther }) => isOther),
    empty: namesWithResponse("empty"),
    unresponsive: namesWithResponse(undefined),
  };
}

function isOfOtherCluster(
  id: bigint,
  { copy, agreement: peerAgreement }: Extract<InitialMemberResponse, { kind: "begun" }>,
  { lineage, record: { agreement } }: ReviewInput,
): boolean {
  // An initial member that still restores the initial backup knows only the agreement, whose id is not that
  // of the restored cluster.
  const clusterIdentity =
    copy ?? (peerAgreement?.clusterId === agreement?.clusterId ? undefined : peerAgreement);
  // A state from before a recovery still lists the former voters, and it is they who must yield.
  if (clusterIdentity !== undefined && findAncestor(lineage, clusterIdentity) !== undefined) return false;
  if (clusterIdentity !== undefined && !isSameCluster(clusterIdentity, lineage)) return true;
  // Without lineage marks, only the agreed directory ids tell two clusters apart.
  const ownDirectoryId = agreement?.directories.get(id);
  const peerDirectoryId = peerAgreement?.directories.get(id);
  return ownDirectoryId !== undefined && peerDirectoryId !== undefined && ownDirectoryId !== peerDirectoryId;
}
