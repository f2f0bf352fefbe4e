import { isSameCluster, recoveryConfirmedAt, supersedes, type Ancestor } from "@quorate/lineage";
import { findSignOfLife, mostUpToDateFirst, type SurveyedCopy, type Survey } from "../recovery";
import type { RecoveryInput, RecoveryOptions } from "./input";
import type { CopyChoice, RecoveryDirectory, SplitBrainSide } from "./plans";
import { ask, refuse, type RecoveryStep } from "./steps";

/**
 * Returns the copy that becomes the cluster, or the step that must come first.
 *
 * @param side Set if this side of a split brain is fenced.
 */
export function chooseCopy(
  input: RecoveryInput,
  side: SplitBrainSide | undefined,
): CopyChoice | RecoveryStep {
  const survey = confirmQuorumLoss(input, side !== undefined);
  if ("kind" in survey) return survey;
  const chosen = pickCopy(survey, input.options, side !== undefined);
  const choice = "kind" in chosen ? chosen : assignDirectory(input, survey, chosen, side);
  return "kind" in choice ? { ...choice, survey } : choice;
}

/** Returns the survey once it shows that the cluster can't go on by itself. */
function confirmQuorumLoss({ responses }: RecoveryInput, isFenced: boolean): Survey | RecoveryStep {
  if (responses.survey === undefined) return ask({ about: "survey" });
  const survey = responses.laterSurvey ?? responses.survey;
  const clusterIds = [
    ...new Set(survey.copies.filter(isActiveLocalCopy).map(({ lineage }) => lineage.clusterId)),
  ];
  if (clusterIds.length > 1) return refuse({ kind: "different-clusters", clusterIds });
  // A fenced side has stopped serving, however many of its members run.
  if (isFenced && survey.memberWithLeader === undefined) return survey;
  const sign = findSignOfLife(survey);
  if (sign === undefined) return survey;
  const hasMajority = findSignOfLife({ ...survey, memberWithLeader: undefined }) !== undefined;
  if (!hasMajority && responses.laterSurvey === undefined) return ask({ about: "laterSurvey" });
  return { ...refuse({ kind: "cluster-lives", sign }), survey };
}

/**
 * Picks the most up-to-date copy. If an unseen copy may have more data, it refuses, because only the operator
 * may choose then.
 */
function pickCopy(
  { copies, gaps }: Survey,
  { use, keep }: RecoveryOptions,
  isFenced: boolean,
): SurveyedCopy | RecoveryStep {
  const own = keep === true ? copies.find(isActiveLocalCopy) : undefined;
  const candidates = copies.filter(({ lineage }) => own === undefined || isSameCluster(lineage, own.lineage));
  const chosen = mostUpToDateFirst(candidates).find(({ name }) => use === undefined || name === use);
  if (chosen === undefined)
    return refuse(use === undefined ? { kind: "no-copy" } : { kind: "no-such-copy", name: use });

  const unqueried = gaps.filter(({ mayRun }) => mayRun).map(({ name }) => name);
  // The members of the other side may run at the addresses of this side's list.
  if (unqueried.length > 0 && use === undefined && !isFenced)
    return refuse({ kind: "members-not-asked", members: unqueried, chosen: chosen.name });
  if (use === undefined && candidates.some(({ lineage }) => supersedes(lineage, chosen.lineage)))
    return refuse({ kind: "no-newest-cluster", copies: newestOfEachCluster(candidates) });
  const isBackup = chosen.backupCreatedAt !== undefined;
  if (chosen.directory === undefined && !isBackup)
    return refuse({ kind: "copy-elsewhere", member: chosen.name });
  const fixes = gaps.flatMap(({ howToRead = [], highestRevision = Infinity }) =>
    !isBackup && highestRevision <= chosen.revision ? [] : howToRead,
  );
  if (fixes.length > 0 && use === undefined && keep !== true)
    return refuse({ kind: "unreadable-copies", fixes, chosen: chosen.name });
  return chosen;
}

function newestOfEachCluster(copies: readonly SurveyedCopy[]): string[] {
  const ranked = mostUpToDateFirst(copies);
  return ranked
    .filter((copy) => ranked.find(({ lineage }) => isSameCluster(lineage, copy.lineage)) === copy)
    .map(({ name }) => name);
}

/** Finds the directory and the member of the new cluster. */
function assignDirectory(
  { directories, options }: RecoveryInput,
  survey: Survey,
  chosen: SurveyedCopy,
  side: SplitBrainSide | undefined,
): CopyChoice | RecoveryStep {
  const directory = directories.find(({ path }) => path === chosen.directory) ?? directories[0]!;
  const otherSide = options.keep === true ? (side?.otherSide ?? findOtherSide(survey, chosen)) : undefined;
  const isInPlace = isActiveLocalCopy(chosen) && chosen.isLogShort !== true;
  if (otherSide !== undefined && !isInPlace) return refuse({ kind: "keep-needs-intact-data" });
  const { path, record, hasEtcdData } = directory;
  if (hasEtcdData && record.identity?.hasRun !== true) return refuse({ kind: "etcd-data", path });
  const member = findMember(directory, chosen, survey, options.name);
  if (member === undefined)
    return refuse({ kind: "unknown-member", path, members: survey.members.map(({ name }) => name) });
  return { survey, chosen, directory, member, isInPlace, otherSide };
}

/**
 * Finds the other side of a split brain in the survey. A member that has been stopped since the failover has
 * no record of it, but the other side responds.
 */
function findOtherSide({ copies }: Survey, chosen: SurveyedCopy): Ancestor | undefined {
  const other = copies.find(
    ({ memberId, lineage }) => memberId !== undefined && !isSameCluster(lineage, chosen.lineage),
  )?.lineage;
  return other && { clusterId: other.clusterId, mark: other.mark, replacedAt: recoveryConfirmedAt(other) };
}

function findMember(
  { record: { identity }, ids, isSeparateNode }: RecoveryDirectory,
  { quarantined }: SurveyedCopy,
  { members }: Survey,
  explicitName: string | undefined,
): CopyChoice["member"] | undefined {
  const id = ids?.memberId ?? identity?.memberId ?? quarantined?.memberId;
  const onlyName = members.length === 1 ? members[0]!.name : undefined;
  const name = identity?.name ?? quarantined?.name ?? explicitName ?? onlyName;
  const listed = members.find((member) => member.id === id) ?? members.find((member) => member.name === name);
  if (listed === undefined) return undefined;
  // The flags of a raft-node may name its id.
  return { ...listed, id: id ?? (isSeparateNode ? listed.id : undefined), name: name ?? listed.name };
}

function isActiveLocalCopy({ directory, quarantined }: SurveyedCopy): boolean {
  return directory !== undefined && quarantined === undefined;
}
