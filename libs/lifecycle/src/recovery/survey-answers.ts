import { hexId } from "@quorate/base";
import { isSameCluster } from "@quorate/lineage";
import { hasVote } from "@quorate/quorum";
import { mostUpToDateFirst } from "./rank-copies";
import type { FoundData, Gap, KnownMember, Survey } from "./survey";

/** The response of one directory, member or store of backups. */
export interface SurveyAnswer {
  readonly copy?: FoundData;
  readonly gap?: Gap;
  readonly members?: readonly KnownMember[];
  readonly joint?: Survey["joint"];
  readonly witnessObjects?: Survey["witnessObjects"];
  readonly isRunning?: boolean;
  readonly hasLeader?: boolean;
  /** The name of the cluster. Only stopped data tell it. */
  readonly cluster?: string;
}

/** A member that has never started has no name yet. */
export function withName(member: KnownMember): KnownMember {
  return { ...member, name: member.name || hexId(member.id) };
}

/** All answers of a survey, by their source. */
export interface SurveyAnswers {
  /** Those about the data that members use. The first is from this machine, if it has such data. */
  readonly inUse: readonly SurveyAnswer[];
  readonly backups: readonly SurveyAnswer[];
  readonly quarantined: readonly SurveyAnswer[];
}

/** Returns the listed members that have not answered yet. */
export function membersToAsk(answers: SurveyAnswers): KnownMember[] {
  const { members = [] } = withNewestList(answers) ?? {};
  // During a healing, a voter and its successor share their addresses. Whatever runs there is asked once.
  const isReplaced = (member: KnownMember): boolean =>
    hasVote(member) && members.some((other) => !hasVote(other) && other.name === member.name);
  return members.filter((member) => !hasAnswered(member, answers) && !isReplaced(member));
}

/** @param ignoresOthers Members of another cluster than this machine's don't count as a sign of life. */
export function joinAnswers(answers: SurveyAnswers, ignoresOthers: boolean): Survey {
  const { members = [], joint, witnessObjects } = withNewestList(answers) ?? {};
  const inUse = answers.inUse.map(unlessBlank);
  const [own] = inUse.flatMap(({ copy }) => copy ?? []);
  const isOther = ({ copy }: SurveyAnswer): boolean =>
    own !== undefined && copy !== undefined && !isSameCluster(copy.lineage, own.lineage);
  const counted = inUse.filter((answer) => !(ignoresOthers && isOther(answer)));
  const all = [...eachOnce(inUse), ...answers.backups, ...answers.quarantined];
  const missing = members
    .filter((member) => !hasAnswered(member, answers))
    .map(({ id, name }) => ({ name, memberId: id, why: `its data as member ${hexId(id)} were not found` }));
  return {
    members,
    joint,
    witnessObjects,
    copies: withOwnNames(all.flatMap(({ copy }) => copy ?? [])),
    gaps: [...all.flatMap(({ gap }) => gap ?? []), ...missing],
    running: counted.flatMap((answer) => (answer.isRunning === true ? (idOf(answer) ?? []) : [])),
    led: counted.find(({ hasLeader }) => hasLeader)?.copy?.name,
  };
}

/** The newest list of members is that of data in use. */
function withNewestList({ inUse, backups, quarantined }: SurveyAnswers): SurveyAnswer | undefined {
  return newestWithMembers(inUse) ?? newestWithMembers(backups) ?? newestWithMembers(quarantined);
}

function hasAnswered({ id }: KnownMember, { inUse }: SurveyAnswers): boolean {
  return inUse.some((answer) => idOf(answer) === id);
}

/** A running member may have been heard through several brokers. But each stopped directory counts, since a member may have left several. */
function eachOnce(answers: readonly SurveyAnswer[]): SurveyAnswer[] {
  const keyOf = (answer: SurveyAnswer): string | bigint | undefined =>
    (answer.isRunning === undefined ? answer.copy?.folder : undefined) ?? idOf(answer);
  return answers
    .toSorted((a, b) => Number(b.copy?.folder !== undefined) - Number(a.copy?.folder !== undefined))
    .filter((answer, at, all) => all.findIndex((other) => keyOf(other) === keyOf(answer)) === at);
}

/** Numbers the copies that share a name, so that `--use` can choose each. The most up-to-date one keeps the plain name. */
function withOwnNames(copies: readonly FoundData[]): FoundData[] {
  const ranked = mostUpToDateFirst(copies);
  return copies.map((copy) => {
    const rank = ranked.filter(({ name }) => name === copy.name).indexOf(copy);
    return rank === 0 ? copy : { ...copy, name: `${copy.name}:${rank + 1}` };
  });
}

/** A member that was admitted and has fetched nothing yet belongs to the newest cluster, but must not pass for its most up-to-date copy. */
function unlessBlank(answer: SurveyAnswer): SurveyAnswer {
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

function idOf({ copy, gap }: SurveyAnswer): bigint | undefined {
  return (copy ?? gap)?.memberId;
}
