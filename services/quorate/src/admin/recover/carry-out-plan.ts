import { randomBytes } from "node:crypto";
import { existsSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { hexId, parseHexId } from "@quorate/base";
import {
  inPlaceOrderFor,
  keepOrderFor,
  replacedCopies,
  urlsOf,
  votersToRegain,
  type InPlaceOrder,
  type KeepPlan,
  type NewClusterPlan,
} from "@quorate/lifecycle";
import { orderedAt } from "@quorate/lineage";
import { stage, stageFrom, writeOrder, type RecoveryOrder } from "@quorate/member";
import {
  dataPlaceAt,
  drawClusterId,
  freeFormerName,
  writeInPlaceOrder,
  type DataPlace,
} from "@quorate/member-folder";
import type { OpenRestorePoint } from "../restore/restore-point";
import { RowProgress } from "../restore/row-progress";
import { finishRecovery, unchanged, type Expected } from "./finish-recovery";
import { noteFormerVoters } from "./former-voters";
import { NEXT_STEPS, say } from "./plan-lines";
import { holderOf } from "./survey";
import { deleteWitnessObjects } from "./witness-lines";

export async function keepSide(plan: KeepPlan): Promise<void> {
  const place = dataPlaceAt(plan.directory.path);
  const wasRunning = holderOf(place.folder) !== undefined;
  await finishRecovery(place, orderInPlace(place, keepOrderFor(plan, Date.now())), wasRunning);
  say("Kept: the members of the other side join this one once they reach this member.");
}

/** @param backup Set if the chosen copy is a backup. */
export async function makeNewCluster(
  plan: NewClusterPlan,
  backup: OpenRestorePoint | undefined,
): Promise<void> {
  const place = dataPlaceAt(plan.directory.path);
  const wasRunning = holderOf(place.folder) !== undefined;
  const clusterId = drawClusterId(true);
  mkdirSync(place.folder, { recursive: true, mode: 0o700 });
  noteFormerVoters(place, clusterId, votersToRegain(plan));
  const restore = plan.isInPlace ? undefined : restoreOrderFor(plan, clusterId, backup);
  const expected = restore
    ? await orderRestore(plan, restore, backup)
    : orderInPlace(place, inPlaceOrderFor(plan, clusterId, Date.now()));
  // This comes before the wait, which an operator may interrupt. The next call finds only the order.
  say(...(await deleteWitnessObjects(plan.survey, plan.clone !== undefined)));
  await finishRecovery(place, expected, wasRunning);
  const aside = restore && join(place.folder, restore.aside);
  const former = aside !== undefined && existsSync(aside) ? ` Its former data are in ${aside}.` : "";
  say(
    `Recovered: ${plan.member.name} is the cluster now, at revision ${plan.revision}.${former}`,
    NEXT_STEPS,
  );
}

function orderInPlace({ nodeDir }: DataPlace, order: InPlaceOrder): Expected {
  writeInPlaceOrder(nodeDir, order);
  return { clusterId: order.lineage.clusterId, at: orderedAt(order.lineage) };
}

function restoreOrderFor(
  plan: NewClusterPlan,
  clusterId: bigint,
  backup: OpenRestorePoint | undefined,
): RecoveryOrder {
  const { directory, chosen, member, revision } = plan;
  const { identity } = directory.record;
  const replaced = replacedCopies(plan).map(({ lineage }) => lineage);
  const formerIds = [...(identity ? [identity] : []), ...replaced].map((one) => hexId(one.clusterId));
  return {
    name: member.name,
    cluster: identity?.cluster ?? chosen.quarantined?.cluster ?? backup!.clusterOf,
    memberId: hexId(member.id ?? randomBytes(8).readBigUInt64BE()),
    clusterId: hexId(clusterId),
    revision,
    ...urlsOf(plan),
    aside: freeFormerName(directory.path),
    isStaged: false,
    formerIds: [...new Set(formerIds)],
    marked: replaced.flatMap((one) =>
      one.mark === undefined ? [] : { clusterId: hexId(one.clusterId), mark: one.mark },
    ),
  };
}

async function orderRestore(
  { directory: { path }, chosen }: NewClusterPlan,
  order: RecoveryOrder,
  backup: OpenRestorePoint | undefined,
): Promise<Expected> {
  if (backup !== undefined) {
    using rows = new RowProgress(backup.point);
    const source = { ...chosen.lineage, fork: { ...chosen.last, revision: chosen.revision } };
    await stage(path, order, { ...backup.state, progress: rows.progress }, source).catch(unchanged);
  } else if (chosen.quarantined === undefined) writeOrder(path, order);
  else await stageFrom(chosen.quarantined.directory, path, order, chosen.lineage).catch(unchanged);
  return { clusterId: parseHexId(order.clusterId), at: 0 };
}
