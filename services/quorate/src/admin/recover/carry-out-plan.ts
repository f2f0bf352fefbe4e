import { randomBytes } from "node:crypto";
import { existsSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { hexId, parseHexId } from "@quorate/base";
import {
  createInPlaceIntent,
  createKeepIntent,
  replacedCopies,
  recoveredMemberUrls,
  votersToRegain,
  type RecoveryIntent,
  type KeepPlan,
  type NewClusterPlan,
} from "@quorate/lifecycle";
import { recoveryConfirmedAt } from "@quorate/lineage";
import {
  stageRecovery,
  stageRecoveryFrom,
  writeRestoreIntent,
  type RestoreRecoveryIntent,
} from "@quorate/member";
import {
  dataDirectoryHandle,
  randomClusterId,
  nextFormerName,
  writeInPlaceIntent,
  type DataDirectoryHandle,
} from "@quorate/member-directory";
import type { OpenRestorePoint } from "../restore/restore-point";
import { RowProgress } from "../restore/row-progress";
import { finishRecovery, rethrowRecoveryError, type ExpectedOutcome } from "./finish-recovery";
import { recordFormerVoters } from "./former-voters";
import { RECOVERY_NEXT_STEPS_TEXT, printLines } from "./plan-lines";
import { logLockHolder } from "./survey";
import { deleteWitnessObjects } from "./witness-lines";

/**
 * Carries out `quorate recover --keep`, which ends a split brain. The side to which this machine's member
 * belongs stays the cluster, and the other side's members join it.
 */
export async function keepSide(plan: KeepPlan): Promise<void> {
  const dataDir = dataDirectoryHandle(plan.directory.path);
  const wasMemberRunning = logLockHolder(dataDir.directory) !== undefined;
  await finishRecovery(
    dataDir,
    storeInPlaceIntent(dataDir, createKeepIntent(plan, Date.now())),
    wasMemberRunning,
  );
  printLines("Kept: the members of the other side join this one once they reach this member.");
}

/**
 * Carries out a disaster recovery: the chosen copy of the data (a member's data or a backup) becomes a new
 * cluster.
 *
 * @param backup Set if the chosen copy is a backup.
 */
export async function makeNewCluster(
  plan: NewClusterPlan,
  backup: OpenRestorePoint | undefined,
): Promise<void> {
  const dataDir = dataDirectoryHandle(plan.directory.path);
  const wasMemberRunning = logLockHolder(dataDir.directory) !== undefined;
  const clusterId = randomClusterId(true);
  mkdirSync(dataDir.directory, { recursive: true, mode: 0o700 });
  recordFormerVoters(dataDir, clusterId, votersToRegain(plan));
  const restoreIntent = plan.isInPlace ? undefined : buildRestoreIntent(plan, clusterId, backup);
  const expectedOutcome = restoreIntent
    ? await storeRestoreIntent(plan, restoreIntent, backup)
    : storeInPlaceIntent(dataDir, createInPlaceIntent(plan, clusterId, Date.now()));
  // Delete the old cluster's objects in the witness store before waiting for the recovery to finish. The
  // operator may interrupt the wait, and a second run of the command only resumes the recovery, without
  // deleting them.
  printLines(...(await deleteWitnessObjects(plan.survey, plan.mayBeClone)));
  await finishRecovery(dataDir, expectedOutcome, wasMemberRunning);
  const quarantinePath = restoreIntent && join(dataDir.directory, restoreIntent.aside);
  const formerDataHint =
    quarantinePath !== undefined && existsSync(quarantinePath)
      ? ` Its former data are in ${quarantinePath}.`
      : "";
  printLines(
    `Recovered: ${plan.member.name} is the cluster now, at revision ${plan.revision}.${formerDataHint}`,
    RECOVERY_NEXT_STEPS_TEXT,
  );
}

/**
 * Records in the data directory that its member must become the new cluster, with the data that it has.
 * Returns the outcome that shows that this has happened.
 */
function storeInPlaceIntent(
  { nodeDir }: DataDirectoryHandle,
  recoveryIntent: RecoveryIntent,
): ExpectedOutcome {
  writeInPlaceIntent(nodeDir, recoveryIntent);
  return {
    clusterId: recoveryIntent.lineage.clusterId,
    intentTime: recoveryConfirmedAt(recoveryIntent.lineage),
  };
}

/** Builds the on-disk record of a recovery that first restores the chosen copy into the data directory. */
function buildRestoreIntent(
  plan: NewClusterPlan,
  clusterId: bigint,
  backup: OpenRestorePoint | undefined,
): RestoreRecoveryIntent {
  const { directory, chosen: chosenCopy, member, revision } = plan;
  const { identity } = directory.record;
  const replacedLineages = replacedCopies(plan).map(({ lineage }) => lineage);
  const formerClusterIds = [...(identity ? [identity] : []), ...replacedLineages].map((cluster) =>
    hexId(cluster.clusterId),
  );
  return {
    name: member.name,
    cluster: identity?.cluster ?? chosenCopy.quarantined?.cluster ?? backup!.clusterOf,
    memberId: hexId(member.id ?? randomBytes(8).readBigUInt64BE()),
    clusterId: hexId(clusterId),
    revision,
    ...recoveredMemberUrls(plan),
    aside: nextFormerName(directory.path),
    isStaged: false,
    formerIds: [...new Set(formerClusterIds)],
    marked: replacedLineages.flatMap((lineage) =>
      lineage.mark === undefined ? [] : { clusterId: hexId(lineage.clusterId), mark: lineage.mark },
    ),
  };
}

/**
 * Stores the record of a recovery in the data directory. If the chosen copy is a backup or quarantined data,
 * also prepares the restored data there.
 */
async function storeRestoreIntent(
  { directory: { path }, chosen: chosenCopy }: NewClusterPlan,
  recoveryIntent: RestoreRecoveryIntent,
  backup: OpenRestorePoint | undefined,
): Promise<ExpectedOutcome> {
  if (backup !== undefined) {
    using rowProgress = new RowProgress(backup.point);
    const sourceLineage = {
      ...chosenCopy.lineage,
      fork: { ...chosenCopy.last, revision: chosenCopy.revision },
    };
    await stageRecovery(
      path,
      recoveryIntent,
      { ...backup.state, progress: rowProgress.progress },
      sourceLineage,
    ).catch(rethrowRecoveryError);
  } else if (chosenCopy.quarantined === undefined) writeRestoreIntent(path, recoveryIntent);
  else
    await stageRecoveryFrom(chosenCopy.quarantined.directory, path, recoveryIntent, chosenCopy.lineage).catch(
      rethrowRecoveryError,
    );
  return { clusterId: parseHexId(recoveryIntent.clusterId), intentTime: 0 };
}
