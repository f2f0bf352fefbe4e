import { isSameCluster, recoveryConfirmedAt, supersedes, type Ancestor } from "@quorate/lineage";
import { findSignOfLife, mostUpToDateFirst, type SurveyedCopy, type Survey } from "../recovery";
import type { RecoveryInput, RecoveryOptions } from "./input";
import type { CopyChoice, RecoveryDirectory, SplitBrainSide } from "./plans";
import { ask, refuse, type RecoveryStep } from "./steps";

/**
 * Chooses the copy (a member's data or a backup) from which the new cluster is made. If a query or a refusal
 * must come first, returns that step instead.
 *
 * @param splitBrainSide Set if this machine's member has stopped serving because of a split brain.
 */
export function chooseCopy(
  recoveryInput: RecoveryInput,
  splitBrainSide: SplitBrainSide | undefined,
): CopyChoice | RecoveryStep {
  const survey = confirmQuorumLoss(recoveryInput, splitBrainSide !== undefined);
  if ("kind" in survey) return survey;
  const copyOrStep = pickCopy(survey, recoveryInput.options, splitBrainSide !== undefined);
  const choiceOrStep =
    "kind" in copyOrStep ? copyOrStep : assignDirectory(recoveryInput, survey, copyOrStep, splitBrainSide);
  return "kind" in choiceOrStep ? { ...choiceOrStep, survey } : choiceOrStep;
}

/**
 * Checks that the cluster has really lost its quorum. If so, returns the survey: what was found of the
 * cluster's members and backups. Otherwise returns a query or a refusal.
 */
function confirmQuorumLoss({ responses }: RecoveryInput, isFenced: boolean): Survey | RecoveryStep {
  if (responses.survey === undefined) return ask({ about: "survey" });
  const survey = responses.laterSurvey ?? responses.survey;
  const clusterIds = [
    ...new Set(survey.copies.filter(isActiveLocalCopy).map(({ lineage }) => lineage.clusterId)),
  ];
  if (clusterIds.length > 1) return refuse({ kind: "different-clusters", clusterIds });
  // The fenced side of a split brain has stopped serving, so it counts as without quorum however many of its
  // members run.
  if (isFenced && survey.memberWithLeader === undefined) return survey;
  const signOfLife = findSignOfLife(survey);
  if (signOfLife === undefined) return survey;
  const hasMajority = findSignOfLife({ ...survey, memberWithLeader: undefined }) !== undefined;
  if (!hasMajority && responses.laterSurvey === undefined) return ask({ about: "laterSurvey" });
  return { ...refuse({ kind: "cluster-lives", sign: signOfLife }), survey };
}

/**
 * Picks the most up-to-date copy of the data. Refuses if a member or backup that could not be read may have
 * more data, because then only the operator may choose.
 */
function pickCopy(
  { copies, gaps: unreadableSources }: Survey,
  { use: requestedCopyName, keep: keepsThisSide }: RecoveryOptions,
  isFenced: boolean,
): SurveyedCopy | RecoveryStep {
  const localCopy = keepsThisSide === true ? copies.find(isActiveLocalCopy) : undefined;
  const candidateCopies = copies.filter(
    ({ lineage }) => localCopy === undefined || isSameCluster(lineage, localCopy.lineage),
  );
  const chosenCopy = mostUpToDateFirst(candidateCopies).find(
    ({ name }) => requestedCopyName === undefined || name === requestedCopyName,
  );
  if (chosenCopy === undefined)
    return refuse(
      requestedCopyName === undefined
        ? { kind: "no-copy" }
        : { kind: "no-such-copy", name: requestedCopyName },
    );

  const unqueriedMemberNames = unreadableSources.filter(({ mayRun }) => mayRun).map(({ name }) => name);
  // In a split brain, the processes at the addresses in the member list may belong to the other side. So on
  // the fenced side, the recovery goes on even if they could not be queried.
  if (unqueriedMemberNames.length > 0 && requestedCopyName === undefined && !isFenced)
    return refuse({ kind: "members-not-asked", members: unqueriedMemberNames, chosen: chosenCopy.name });
  if (
    requestedCopyName === undefined &&
    candidateCopies.some(({ lineage }) => supersedes(lineage, chosenCopy.lineage))
  )
    return refuse({ kind: "no-newest-cluster", copies: newestOfEachCluster(candidateCopies) });
  const isBackup = chosenCopy.backupCreatedAt !== undefined;
  if (chosenCopy.directory === undefined && !isBackup)
    return refuse({ kind: "copy-elsewhere", member: chosenCopy.name });
  const instructionsToRead = unreadableSources.flatMap(({ howToRead = [], highestRevision = Infinity }) =>
    !isBackup && highestRevision <= chosenCopy.revision ? [] : howToRead,
  );
  if (instructionsToRead.length > 0 && requestedCopyName === undefined && keepsThisSide !== true)
    return refuse({ kind: "unreadable-copies", instructionsToRead, chosen: chosenCopy.name });
  return chosenCopy;
}

function newestOfEachCluster(copies: readonly SurveyedCopy[]): string[] {
  const rankedCopies = mostUpToDateFirst(copies);
  return rankedCopies
    .filter((copy) => rankedCopies.find(({ lineage }) => isSameCluster(lineage, copy.lineage)) === copy)
    .map(({ name }) => name);
}

/**
 * Determines the data directory in which the new cluster's only member will run, and which member that is.
 */
function assignDirectory(
  { directories, options }: RecoveryInput,
  survey: Survey,
  chosen: SurveyedCopy,
  splitBrainSide: SplitBrainSide | undefined,
): CopyChoice | RecoveryStep {
  const directory = directories.find(({ path }) => path === chosen.directory) ?? directories[0]!;
  const otherSide =
    options.keep === true ? (splitBrainSide?.otherSide ?? findOtherSide(survey, chosen)) : undefined;
  const canContinueLogInPlace = isActiveLocalCopy(chosen) && chosen.isLogShort !== true;
  if (otherSide !== undefined && !canContinueLogInPlace) return refuse({ kind: "keep-needs-intact-data" });
  const { path, record, hasEtcdData } = directory;
  if (hasEtcdData && record.identity?.hasRun !== true) return refuse({ kind: "etcd-data", path });
  const member = findMember(directory, chosen, survey, options.name);
  if (member === undefined)
    return refuse({ kind: "unknown-member", path, members: survey.members.map(({ name }) => name) });
  return { survey, chosen, directory, member, isInPlace: canContinueLogInPlace, otherSide };
}

/**
 * Finds the other side of a split brain among the members that `quorate recover` has queried. This is needed
 * if the local member has been stopped since the failover, because it has then recorded no split brain
 * itself.
 */
function findOtherSide({ copies }: Survey, chosen: SurveyedCopy): Ancestor | undefined {
  const otherLineage = copies.find(
    ({ memberId, lineage }) => memberId !== undefined && !isSameCluster(lineage, chosen.lineage),
  )?.lineage;
  return (
    otherLineage && {
      clusterId: otherLineage.clusterId,
      mark: otherLineage.mark,
      replacedAt: recoveryConfirmedAt(otherLineage),
    }
  );
}

function findMember(
  { record: { identity }, ids, isSeparateNode }: RecoveryDirectory,
  { quarantined }: SurveyedCopy,
  { members }: Survey,
  explicitName: string | undefined,
): CopyChoice["member"] | undefined {
  const id = ids?.memberId ?? identity?.memberId ?? quarantined?.memberId;
  const soleMemberName = members.length === 1 ? members[0]!.name : undefined;
  const name = identity?.name ?? quarantined?.name ?? explicitName ?? soleMemberName;
  const listedMember =
    members.find((member) => member.id === id) ?? members.find((member) => member.name === name);
  if (listedMember === undefined) return undefined;
  // A separate raft-node keeps its listed id, because its `--member-id` flag may name that id.
  return {
    ...listedMember,
    id: id ?? (isSeparateNode ? listedMember.id : undefined),
    name: name ?? listedMember.name,
  };
}

/** Whether the copy is in a data directory on this machine, and has not been quarantined. */
function isActiveLocalCopy({ directory, quarantined }: SurveyedCopy): boolean {
  return directory !== undefined && quarantined === undefined;
}
