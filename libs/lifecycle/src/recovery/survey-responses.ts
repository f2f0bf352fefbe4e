import { hexId } from "@quorate/base";
import { isSameCluster } from "@quorate/lineage";
import { hasVote } from "@quorate/quorum";
import { mostUpToDateFirst } from "./rank-copies";
import type { SurveyedCopy, SurveyGap, KnownMember, Survey } from "./survey";

/**
 * What `quorate recover` learns from one data directory, member or backup store when it surveys the cluster.
 */
export interface SurveyResponse {
  readonly copy?: SurveyedCopy;
  /** Set instead of `copy` if the data could not be read. */
  readonly gap?: SurveyGap;
  readonly members?: readonly KnownMember[];
  /** The two voter sets, if the cluster is in a joint Raft configuration. */
  readonly joint?: Survey["joint"];
  readonly witnessObjects?: Survey["witnessObjects"];
  readonly isRunning?: boolean;
  readonly hasLeader?: boolean;
  /**
   * The name of the cluster. It is only set if the response was read from the data directory of a stopped
   * member.
   */
  readonly cluster?: string;
}

/**
 * Returns the member with a name for display. A member has no name until its first start, so until then its
 * id is used.
 */
export function withDisplayName(member: KnownMember): KnownMember {
  return { ...member, name: member.name || hexId(member.id) };
}

/** All responses of a survey, by their source. */
export interface SurveyResponses {
  /**
   * The responses about the data that members currently use. If this machine has such data, the response
   * about them comes first.
   */
  readonly inUse: readonly SurveyResponse[];
  readonly backups: readonly SurveyResponse[];
  readonly quarantined: readonly SurveyResponse[];
}

/** Returns the listed members that have not answered yet. */
export function membersToQuery(responses: SurveyResponses): KnownMember[] {
  const { members = [] } = findNewestMemberList(responses) ?? {};
  // While a voter replaces itself (healing), the old voter and the new learner have the same name and
  // addresses. Only the learner is queried, so that the process at those addresses is asked once.
  const isBeingReplaced = (member: KnownMember): boolean =>
    hasVote(member) && members.some((other) => !hasVote(other) && other.name === member.name);
  return members.filter((member) => !hasResponded(member, responses) && !isBeingReplaced(member));
}

/**
 * Merges the responses into a survey.
 *
 * @param ignoresOtherClusters If true, members that belong to a different cluster than this machine's data
 *   don't count as evidence that the cluster is still running.
 */
export function buildSurvey(responses: SurveyResponses, ignoresOtherClusters: boolean): Survey {
  const { members = [], joint, witnessObjects } = findNewestMemberList(responses) ?? {};
  const currentDataResponses = responses.inUse.map(treatEmptyMemberAsGap);
  const [localCopy] = currentDataResponses.flatMap(({ copy }) => copy ?? []);
  const isFromOtherCluster = ({ copy }: SurveyResponse): boolean =>
    localCopy !== undefined && copy !== undefined && !isSameCluster(copy.lineage, localCopy.lineage);
  const relevantResponses = currentDataResponses.filter(
    (response) => !(ignoresOtherClusters && isFromOtherCluster(response)),
  );
  const allResponses = [...deduplicate(currentDataResponses), ...responses.backups, ...responses.quarantined];
  const missingMembers = members
    .filter((member) => !hasResponded(member, responses))
    .map(({ id, name }) => ({ name, memberId: id, why: `its data as member ${hexId(id)} were not found` }));
  return {
    members,
    joint,
    witnessObjects,
    copies: withUniqueNames(allResponses.flatMap(({ copy }) => copy ?? [])),
    gaps: [...allResponses.flatMap(({ gap }) => gap ?? []), ...missingMembers],
    running: relevantResponses.flatMap((response) =>
      response.isRunning === true ? (memberIdOf(response) ?? []) : [],
    ),
    memberWithLeader: relevantResponses.find(({ hasLeader }) => hasLeader)?.copy?.name,
  };
}

/**
 * Returns the response with the newest member list. The members' current data are preferred, then backups,
 * and last the data that were moved aside (quarantined).
 */
function findNewestMemberList({ inUse, backups, quarantined }: SurveyResponses): SurveyResponse | undefined {
  return (
    findNewestWithMemberList(inUse) ??
    findNewestWithMemberList(backups) ??
    findNewestWithMemberList(quarantined)
  );
}

function hasResponded({ id }: KnownMember, { inUse }: SurveyResponses): boolean {
  return inUse.some((response) => memberIdOf(response) === id);
}

/**
 * Drops duplicate responses, because a running member may have responded through several brokers. For a
 * stopped member, the response from each of its directories is kept, because one member may have left
 * several.
 */
function deduplicate(responses: readonly SurveyResponse[]): SurveyResponse[] {
  const dedupKey = (response: SurveyResponse): string | bigint | undefined =>
    (response.isRunning === undefined ? response.copy?.directory : undefined) ?? memberIdOf(response);
  return responses
    .toSorted((a, b) => Number(b.copy?.directory !== undefined) - Number(a.copy?.directory !== undefined))
    .filter(
      (response, index, all) => all.findIndex((other) => dedupKey(other) === dedupKey(response)) === index,
    );
}

/**
 * Appends a number to the names of copies that share a name, so that `--use` can select each of them. The
 * most up-to-date copy keeps the plain name.
 */
function withUniqueNames(copies: readonly SurveyedCopy[]): SurveyedCopy[] {
  const rankedCopies = mostUpToDateFirst(copies);
  return copies.map((copy) => {
    const rank = rankedCopies.filter(({ name }) => name === copy.name).indexOf(copy);
    return rank === 0 ? copy : { ...copy, name: `${copy.name}:${rank + 1}` };
  });
}

/**
 * Converts the response of a member that has joined but has received no data yet. The result is a `gap`: a
 * member whose data could not be seen. Without this, the empty member would rank as the most up-to-date copy,
 * because it belongs to the newest cluster.
 */
function treatEmptyMemberAsGap(response: SurveyResponse): SurveyResponse {
  const { copy, members } = response;
  if (copy === undefined || members?.length !== 0) return response;
  return {
    gap: { name: copy.name, memberId: copy.memberId, why: `it has received no data yet (${copy.where})` },
  };
}

function findNewestWithMemberList(responses: readonly SurveyResponse[]): SurveyResponse | undefined {
  const [newest] = mostUpToDateFirst(
    responses.flatMap(({ copy, members }) => (members?.length ? (copy ?? []) : [])),
  );
  return newest && responses.find(({ copy }) => copy === newest);
}

function memberIdOf({ copy, gap }: SurveyResponse): bigint | undefined {
  return (copy ?? gap)?.memberId;
}
