import { hexId } from "@quorate/base";
import { isSameCluster } from "@quorate/lineage";
import { hasVote } from "@quorate/quorum";
import { mostUpToDateFirst } from "./rank-copies";
import type { FoundData, Gap, KnownMember, Survey } from "./survey";

/** What a survey learns from one directory, member or backup store. */
export interface SurveyAnswer {
  readonly copy?: FoundData;
  readonly gap?: Gap;
  readonly members?: readonly KnownMember[];
  readonly joint?: Survey["joint"];
  readonly witnessObjects?: Survey["witnessObjects"];
  readonly isRunning?: boolean;
  readonly hasLeader?: boolean;
  /** The name of the cluster. Only the data of a stopped member provide it. */
  readonly cluster?: string;
}

/** Returns the member with its id as its name if it has none, which is so until its first start. */
export function withName(member: KnownMember): KnownMember {
  return { ...member, name: member.name || hexId(member.id) };
}

/** All responses of a survey, by their source. */
export interface SurveyAnswers {
  /** The responses about data that members use. The first is from this machine, if it has such data. */
  readonly inUse: readonly SurveyAnswer[];
  readonly backups: readonly SurveyAnswer[];
  readonly quarantined: readonly SurveyAnswer[];
}

/** Returns the listed members that have not answered yet. */
export function membersToAsk(answers: SurveyAnswers): KnownMember[] {
  const { members = [] } = findNewestMemberList(answers) ?? {};
  // During a healing, a voter and its replacement share their addresses. The process that runs there is queried once.
  const isReplaced = (member: KnownMember): boolean =>
    hasVote(member) && members.some((other) => !hasVote(other) && other.name === member.name);
  return members.filter((member) => !hasResponded(member, answers) && !isReplaced(member));
}

/**
 * Merges the responses into a survey.
 *
 * @param ignoresOtherClusters If true, members of another cluster than this machine's don't count as a sign of life.
 */
export function joinAnswers(answers: SurveyAnswers, ignoresOtherClusters: boolean): Survey {
  const { members = [], joint, witnessObjects } = findNewestMemberList(answers) ?? {};
  const inUse = answers.inUse.map(blankAsGap);
  const [own] = inUse.flatMap(({ copy }) => copy ?? []);
  const isOther = ({ copy }: SurveyAnswer): boolean =>
    own !== undefined && copy !== undefined && !isSameCluster(copy.lineage, own.lineage);
  const counted = inUse.filter((answer) => !(ignoresOtherClusters && isOther(answer)));
  const all = [...deduplicate(inUse), ...answers.backups, ...answers.quarantined];
  const missing = members
    .filter((member) => !hasResponded(member, answers))
    .map(({ id, name }) => ({ name, memberId: id, why: `its data as member ${hexId(id)} were not found` }));
  return {
    members,
    joint,
    witnessObjects,
    copies: withUniqueNames(all.flatMap(({ copy }) => copy ?? [])),
    gaps: [...all.flatMap(({ gap }) => gap ?? []), ...missing],
    running: counted.flatMap((answer) => (answer.isRunning === true ? (memberIdOf(answer) ?? []) : [])),
    led: counted.find(({ hasLeader }) => hasLeader)?.copy?.name,
  };
}

/** Returns the response with the newest member list. Data in use come first, then backups, then quarantined data. */
function findNewestMemberList({ inUse, backups, quarantined }: SurveyAnswers): SurveyAnswer | undefined {
  return newestWithMembers(inUse) ?? newestWithMembers(backups) ?? newestWithMembers(quarantined);
}

function hasResponded({ id }: KnownMember, { inUse }: SurveyAnswers): boolean {
  return inUse.some((answer) => memberIdOf(answer) === id);
}

/** Drops duplicate responses: a running member may have responded through several brokers. But each stopped directory counts, since a member may have left several. */
function deduplicate(answers: readonly SurveyAnswer[]): SurveyAnswer[] {
  const dedupKey = (answer: SurveyAnswer): string | bigint | undefined =>
    (answer.isRunning === undefined ? answer.copy?.folder : undefined) ?? memberIdOf(answer);
  return answers
    .toSorted((a, b) => Number(b.copy?.folder !== undefined) - Number(a.copy?.folder !== undefined))
    .filter((answer, index, all) => all.findIndex((other) => dedupKey(other) === dedupKey(answer)) === index);
}

/** Numbers the copies that share a name, so that `--use` can choose each. The most up-to-date one keeps the plain name. */
function withUniqueNames(copies: readonly FoundData[]): FoundData[] {
  const ranked = mostUpToDateFirst(copies);
  return copies.map((copy) => {
    const rank = ranked.filter(({ name }) => name === copy.name).indexOf(copy);
    return rank === 0 ? copy : { ...copy, name: `${copy.name}:${rank + 1}` };
  });
}

/** Turns the response of a member that was admitted, and has fetched nothing yet, into a gap. It belongs to the newest cluster, but must not be taken for its most up-to-date copy. */
function blankAsGap(answer: SurveyAnswer): SurveyAnswer {
  const { copy, members } = answer;
  if (copy === undefined || members?.length !== 0) return answer;
  return {
    gap: { name: copy.name, memberId: copy.memberId, why: `it has received no data yet (${copy.where})` },
  };
}

function newestWithMembers(answers: readonly SurveyAnswer[]): SurveyAnswer | undefined {
  const [newest] = mostUpToDateFirst(
    answers.flatMap(({ copy, members }) => (members?.length ? (copy ?? []) : [])),
  );
  return newest && answers.find(({ copy }) => copy === newest);
}

function memberIdOf({ copy, gap }: SurveyAnswer): bigint | undefined {
  return (copy ?? gap)?.memberId;
}
