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
  const startedVoters = initialMembers.flatMap(({ id, name, response }) =>
    response?.kind === "begun"
      ? [{ name, copy: response.copy, isOther: isOfOtherCluster(id, response, input) }]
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
  // An initial member that is still restoring `--initial-backup` reports only the bootstrap agreement. The
  // cluster id in the agreement differs from the restored cluster's id, so an id that matches our own
  // agreement says nothing.
  const clusterIdentity =
    copy ?? (peerAgreement?.clusterId === agreement?.clusterId ? undefined : peerAgreement);
  // The voter belongs to a cluster that a recovery has replaced with this one. This member's state may still
  // list such former voters. They don't count as another cluster, because they must join this one.
  if (clusterIdentity !== undefined && findAncestor(lineage, clusterIdentity) !== undefined) return false;
  if (clusterIdentity !== undefined && !isSameCluster(clusterIdentity, lineage)) return true;
  // If the clusters have no nonce (`mark`), two clusters with the same id differ only in the directory ids of
  // their bootstrap agreements.
  const ownDirectoryId = agreement?.directories.get(id);
  const peerDirectoryId = peerAgreement?.directories.get(id);
  return ownDirectoryId !== undefined && peerDirectoryId !== undefined && ownDirectoryId !== peerDirectoryId;
}
