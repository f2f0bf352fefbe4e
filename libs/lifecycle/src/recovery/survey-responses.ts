import { hexId } from "@quorate/base";
import { isSameCluster } from "@quorate/lineage";
import { hasVote } from "@quorate/quorum";
import { mostUpToDateFirst } from "./rank-copies";
import type { SurveyedCopy, SurveyGap, KnownMember, Survey } from "./survey";

/** What a survey learns from one directory, member or backup store. */
export interface SurveyResponse {
  readonly copy?: SurveyedCopy;
  readonly gap?: SurveyGap;
  readonly members?: readonly KnownMember[];
  readonly joint?: Survey["joint"];
  readonly witnessObjects?: Survey["witnessObjects"];
  readonly isRunning?: boolean;
  readonly hasLeader?: boolean;
  /** The name of the cluster. Only the data of a stopped member provide it. */
  readonly cluster?: string;
}

/** Returns the member with its id as its name if it has none, which is so until its first start. */
export function withDisplayName(member: KnownMember): KnownMember {
  return { ...member, name: member.name || hexId(member.id) };
}

/** All responses of a survey, by their source. */
export interface SurveyResponses {
  /** The responses about data that members use. The first is from this machine, if it has such data. */
  readonly inUse: readonly SurveyResponse[];
  readonly backups: readonly SurveyResponse[];
  readonly quarantined: readonly SurveyResponse[];
}

/** Returns the listed members that have not answered yet. */
export function membersToQuery(responses: SurveyResponses): KnownMember[] {
  const { members = [] } = findNewestMemberList(responses) ?? {};
  // During a healing, a voter and its replacement share their addresses. The process that runs there is
  // queried once.
  const isReplaced = (member: KnownMember): boolean =>
    hasVote(member) && members.some((other) => !hasVote(other) && other.name === member.name);
  return members.filter((member) => !hasResponded(member, responses) && !isReplaced(member));
}

/**
 * Merges the responses into a survey.
 *
 * @param ignoresOtherClusters If true, members of another cluster than this machine's don't count as a sign
 *   of life.
 */
export function buildSurvey(responses: SurveyResponses, ignoresOtherClusters: boolean): Survey {
  const { members = [], joint, witnessObjects } = findNewestMemberList(responses) ?? {};
  const inUse = responses.inUse.map(blankAsGap);
  const [own] = inUse.flatMap(({ copy }) => copy ?? []);
  const isOther = ({ copy }: SurveyResponse): boolean =>
    own !== undefined && copy !== undefined && !isSameCluster(copy.lineage, own.lineage);
  const counted = inUse.filter((response) => !(ignoresOtherClusters && isOther(response)));
  const all = [...deduplicate(inUse), ...responses.backups, ...responses.quarantined];
  const missing = members
    .filter((member) => !hasResponded(member, responses))
    .map(({ id, name }) => ({ name, memberId: id, why: `its data as member ${hexId(id)} were not found` }));
  return {
    members,
    joint,
    witnessObjects,
    copies: withUniqueNames(all.flatMap(({ copy }) => copy ?? [])),
    gaps: [...all.flatMap(({ gap }) => gap ?? []), ...missing],
    running: counted.flatMap((response) => (response.isRunning === true ? (memberIdOf(response) ?? []) : [])),
    memberWithLeader: counted.find(({ hasLeader }) => hasLeader)?.copy?.name,
  };
}

/**
 * Returns the response with the newest member list. Data in use come first, then backups, then quarantined
 * data.
 */
function findNewestMemberList({ inUse, backups, quarantined }: SurveyResponses): SurveyResponse | undefined {
  return newestWithMembers(inUse) ?? newestWithMembers(backups) ?? newestWithMembers(quarantined);
}

function hasResponded({ id }: KnownMember, { inUse }: SurveyResponses): boolean {
  return inUse.some((response) => memberIdOf(response) === id);
}

/**
 * Drops duplicate responses: a running member may have responded through several brokers. But each stopped
 * directory counts, since a member may have left several.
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
 * Numbers the copies that share a name, so that `--use` can choose each. The most up-to-date one keeps the
 * plain name.
 */
function withUniqueNames(copies: readonly SurveyedCopy[]): SurveyedCopy[] {
  const ranked = mostUpToDateFirst(copies);
  return copies.map((copy) => {
    const rank = ranked.filter(({ name }) => name === copy.name).indexOf(copy);
    return rank === 0 ? copy : { ...copy, name: `${copy.name}:${rank + 1}` };
  });
}

/**
 * Turns the response of a member that was admitted, and has fetched nothing yet, into a gap. It belongs to
 * the newest cluster, but must not be taken for its most up-to-date copy.
 */
function blankAsGap(response: SurveyResponse): SurveyResponse {
  const { copy, members } = response;
  if (copy === undefined || members?.length !== 0) return response;
  return {
    gap: { name: copy.name, memberId: copy.memberId, why: `it has received no data yet (${copy.where})` },
  };
}

function newestWithMembers(responses: readonly SurveyResponse[]): SurveyResponse | undefined {
  const [newest] = mostUpToDateFirst(
    responses.flatMap(({ copy, members }) => (members?.length ? (copy ?? []) : [])),
  );
  return newest && responses.find(({ copy }) => copy === newest);
}

function memberIdOf({ copy, gap }: SurveyResponse): bigint | undefined {
  return (copy ?? gap)?.memberId;
}
