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
import { finishRecovery, failRecovery, type ExpectedOutcome } from "./finish-recovery";
import { recordFormerVoters } from "./former-voters";
import { NEXT_STEPS, printLines } from "./plan-lines";
import { logLockHolder } from "./survey";
import { deleteWitnessObjects } from "./witness-lines";

/** Carries out `quorate recover --keep`: makes this side of a split brain the surviving cluster. */
export async function keepSide(plan: KeepPlan): Promise<void> {
  const dataDir = dataDirectoryHandle(plan.directory.path);
  const wasRunning = logLockHolder(dataDir.directory) !== undefined;
  await finishRecovery(dataDir, storeInPlaceIntent(dataDir, createKeepIntent(plan, Date.now())), wasRunning);
  printLines("Kept: the members of the other side join this one once they reach this member.");
}

/**
 * Carries out a recovery that makes the chosen copy a new cluster.
 *
 * @param backup Set if the chosen copy is a backup.
 */
export async function makeNewCluster(
  plan: NewClusterPlan,
  backup: OpenRestorePoint | undefined,
): Promise<void> {
  const dataDir = dataDirectoryHandle(plan.directory.path);
  const wasRunning = logLockHolder(dataDir.directory) !== undefined;
  const clusterId = randomClusterId(true);
  mkdirSync(dataDir.directory, { recursive: true, mode: 0o700 });
  recordFormerVoters(dataDir, clusterId, votersToRegain(plan));
  const restoreIntent = plan.isInPlace ? undefined : buildRestoreIntent(plan, clusterId, backup);
  const expected = restoreIntent
    ? await storeRestoreIntent(plan, restoreIntent, backup)
    : storeInPlaceIntent(dataDir, createInPlaceIntent(plan, clusterId, Date.now()));
  // The witness is deleted before the wait, which an operator may interrupt. The next run would find only the
  // recovery intent, and not the witness.
  printLines(...(await deleteWitnessObjects(plan.survey, plan.clone !== undefined)));
  await finishRecovery(dataDir, expected, wasRunning);
  const quarantinePath = restoreIntent && join(dataDir.directory, restoreIntent.aside);
  const formerDataHint =
    quarantinePath !== undefined && existsSync(quarantinePath)
      ? ` Its former data are in ${quarantinePath}.`
      : "";
  printLines(
    `Recovered: ${plan.member.name} is the cluster now, at revision ${plan.revision}.${formerDataHint}`,
    NEXT_STEPS,
  );
}

function storeInPlaceIntent({ nodeDir }: DataDirectoryHandle, intent: RecoveryIntent): ExpectedOutcome {
  writeInPlaceIntent(nodeDir, intent);
  return { clusterId: intent.lineage.clusterId, intentTime: recoveryConfirmedAt(intent.lineage) };
}

function buildRestoreIntent(
  plan: NewClusterPlan,
  clusterId: bigint,
  backup: OpenRestorePoint | undefined,
): RestoreRecoveryIntent {
  const { directory, chosen, member, revision } = plan;
  const { identity } = directory.record;
  const replaced = replacedCopies(plan).map(({ lineage }) => lineage);
  const formerIds = [...(identity ? [identity] : []), ...replaced].map((cluster) => hexId(cluster.clusterId));
  return {
    name: member.name,
    cluster: identity?.cluster ?? chosen.quarantined?.cluster ?? backup!.clusterOf,
    memberId: hexId(member.id ?? randomBytes(8).readBigUInt64BE()),
    clusterId: hexId(clusterId),
    revision,
    ...recoveredMemberUrls(plan),
    aside: nextFormerName(directory.path),
    isStaged: false,
    formerIds: [...new Set(formerIds)],
    marked: replaced.flatMap((lineage) =>
      lineage.mark === undefined ? [] : { clusterId: hexId(lineage.clusterId), mark: lineage.mark },
    ),
  };
}

async function storeRestoreIntent(
  { directory: { path }, chosen }: NewClusterPlan,
  intent: RestoreRecoveryIntent,
  backup: OpenRestorePoint | undefined,
): Promise<ExpectedOutcome> {
  if (backup !== undefined) {
    using rows = new RowProgress(backup.point);
    const source = { ...chosen.lineage, fork: { ...chosen.last, revision: chosen.revision } };
    await stageRecovery(path, intent, { ...backup.state, progress: rows.progress }, source).catch(
      failRecovery,
    );
  } else if (chosen.quarantined === undefined) writeRestoreIntent(path, intent);
  else
    await stageRecoveryFrom(chosen.quarantined.directory, path, intent, chosen.lineage).catch(failRecovery);
  return { clusterId: parseHexId(intent.clusterId), intentTime: 0 };
}
