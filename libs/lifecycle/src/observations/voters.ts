import { findAncestor, isSameCluster } from "@quorate/lineage";
import type { InitialMemberResponse, MemberWithData, ReviewInput } from "../inputs";

/** The other voters of a leaderless member, grouped by their responses. */
export interface VoterObservations {
  /** The voters that have data of this cluster. */
  readonly copies: readonly MemberWithData[];
  /**
   * The voters that belong to another cluster of the same name. That cluster was bootstrapped without this
   * member's data.
   */
  readonly inOtherCluster: readonly MemberWithData[];
  /** The names of the voters that have lost their data, and wait with an empty directory. */
  readonly empty: readonly string[];
  readonly unresponsive: readonly string[];
}

export function observeVoters(reviewInput: ReviewInput): VoterObservations {
  const { initialMembers = [] } = reviewInput.responses;
  const startedVoters = initialMembers.flatMap(({ id, name, response }) =>
    response?.kind === "begun"
      ? [{ name, copy: response.copy, isOther: isOfOtherCluster(id, response, reviewInput) }]
      : [],
  );
  const namesByResponseKind = (kind: "empty" | undefined): string[] =>
    initialMembers.flatMap(({ name, response }) => (response?.kind === kind ? [name] : [])).sort();
  return {
    copies: startedVoters.filter(({ isOther }) => !isOther),
    inOtherCluster: startedVoters.filter(({ isOther }) => isOther),
    empty: namesByResponseKind("empty"),
    unresponsive: namesByResponseKind(undefined),
  };
}

function isOfOtherCluster(
  id: bigint,
  { copy, agreement: peerAgreement }: Extract<InitialMemberResponse, { kind: "begun" }>,
  { lineage, record: { agreement } }: ReviewInput,
): boolean {
  // An initial member that is still restoring `--initial-backup` reports only the cluster id on which the
  // initial members agreed at bootstrap. The restored cluster gets a different id. So if the reported id
  // equals the one in this member's own agreement, the peer's cluster counts as unknown.
  const clusterIdentity =
    copy ?? (peerAgreement?.clusterId === agreement?.clusterId ? undefined : peerAgreement);
  // A voter whose cluster this cluster has replaced in a recovery doesn't count as being in another cluster,
  // because that voter must join this one. This member's state may still list such former voters.
  if (clusterIdentity !== undefined && findAncestor(lineage, clusterIdentity) !== undefined) return false;
  if (clusterIdentity !== undefined && !isSameCluster(clusterIdentity, lineage)) return true;
  // Two clusters with the same id may lack the nonce (`mark`) that tells them apart. They then differ only in
  // the data directory ids that their initial members recorded at bootstrap.
  const ownDirectoryId = agreement?.directories.get(id);
  const peerDirectoryId = peerAgreement?.directories.get(id);
  return ownDirectoryId !== undefined && peerDirectoryId !== undefined && ownDirectoryId !== peerDirectoryId;
}
