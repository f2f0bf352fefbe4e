/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
/**
 * A recovery from a copy that can't go on in place: a backup, quarantined data, or a log that has lost its end. The new data are restored
 * beside those in use, and then swapped for them.
 */
import { copyFileSync, existsSync, mkdirSync, renameSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { hexId, messageOf, parseHexId, pause } from "@quorate/base";
import { syncDirectory } from "@quorate/files";
import { admittedIdOf, lineageOf, type MemberRecord } from "@quorate/lifecycle";
import { ancestorsOf, ANY_MARK, type Fork, type Lineage } from "@quorate/lineage";
import {
  existsSoon,
  isLogInUse,
  openMemberCopy,
  restoreMembers,
  type RestoreMembersRequest,
  FORMATS,
} from "@quorate/raft-node";
import { StorageLockedError, HEX_ID, writeJsonFile } from "@quorate/storage";
import * as z from "zod";
import {
  dataPlaceAt,
  isPlacingData,
  placeStagedData,
  quarantineData,
  STAGED_DATA,
  readRecord,
  moveInto,
  MEMBER_FILE,
  readRecoveryFile,
  type DataPlace,
} from "@quorate/member-folder";
import type { Logger } from "@quorate/telemetry";
import { tryLock } from "../folder/file-lock";
import { lineageOfOldOrder } from "../migrations/staged-recovery";

const TEXTS = z.array(z.string()).readonly();
const ORDER = z.object({
  name: z.string(),
  peerUrls: TEXTS,
  cluster: z.string(),
  /** All ids are in hexadecimal. */
  memberId: HEX_ID,
  clusterId: HEX_ID,
  /** The clusters whose members shall join the new one. */
  formerIds: z.array(HEX_ID).readonly(),
  /** Those of them whose mark is known. */
  marked: z.array(z.object({ clusterId: HEX_ID, mark: z.int() })).optional(),
  /** The peer URLs of the other members. */
  formerPeers: TEXTS.optional(),
  /** The new revision, which counts as compacted. */
  revision: z.int(),
  /** The directory for the former data. */
  aside: z.string(),
  /** True once the new data are whole. Until then they are made of the directory's own. */
  isStaged: z.boolean(),
});
const ORDER_JSON = { format: FORMATS.recovery, schema: ORDER };

/**
 * What the operator has confirmed in `quorate recover`: this directory becomes the only member of a new cluster. It is a file in the directory,
 * so only the directory's owner can give it, and a run that was interrupted is finished by the next run or by the member's next start.
 */
export type RecoveryOrder = Readonly<z.infer<typeof ORDER>>;

const ORDER_FILE = "recovery.json";
const LOCK_FILE = "recovery.lock";
const STAGED = "recovery.new";
const SCRATCH = "recovery.copy";
const POLL_MS = 200;

export function hasOrder(folder: string): boolean {
  return existsSync(join(folder, ORDER_FILE));
}

/** Like `hasOrder`, but a hanging disk doesn't block the thread. */
export function hasOrderSoon(folder: string): Promise<boolean> {
  return existsSoon(join(folder, ORDER_FILE));
}

export function readOrder(folder: string): RecoveryOrder | undefined {
  return readRecoveryFile(join(folder, ORDER_FILE), ORDER_JSON);
}

export function writeOrder(folder: string, order: RecoveryOrder): void {
  writeJsonFile(join(folder, ORDER_FILE), ORDER_JSON, order);
}

export function removeOrder(folder: string): void {
  rmSync(join(folder, ORDER_FILE), { force: true });
  rmSync(join(folder, STAGED), { recursive: true, force: true });
  syncDirectory(folder);
}

/** The copy from which a cluster is recovered. Only a backup gives its mark and its ancestors. */
interface Source extends Partial<Pick<Lineage, "mark" | "ancestors">> {
  readonly clusterId: bigint;
  readonly fork: Fork;
  /** Only for quarantined data. The directory's record is about other data. */
  readonly lineage?: Lineage | undefined;
}

/** Makes the data of the new cluster beside the former ones, which don't change. */
export async function stage(
  folder: string,
  order: RecoveryOrder,
  state: Pick<RestoreMembersRequest, "backups" | "revision" | "expected" | "progress">,
  source: Source,
): Promise<void> {
  const { name, peerUrls, cluster, formerIds, formerPeers } = order;
  const memberId = parseHexId(order.memberId);
  const clusterId = parseHexId(order.clusterId);
  const directory = join(folder, STAGED);
  const record = dataPlaceAt(folder).read();
  // It overrides the `--member-id` of a raft-node that has healed.
  const admittedId = admittedIdOf(record.membership) === memberId ? memberId : undefined;
  rmSync(directory, { recursive: true, force: true });
  try {
    await restoreMembers({
      cluster: {
        cluster,
        clusterId,
        members: [{ id: memberId, name, peerUrls }],
        source: hexId(clusterId),
        formerIds: formerIds.map((id) => parseHexId(id)),
        bumpRevision: Math.max(1, order.revision - state.revision),
      },
      places: [{ memberId, directory }],
      record: {
        lineage: recoveredLineage(record, order, source),
        membership: { state: "active", admittedId },
        addresses: { formerPeers },
      },
      ...state,
    });
  } catch (error) {
    rmSync(directory, { recursive: true, force: true });
    throw error;
  }
  writeOrder(folder, { ...order, isStaged: true });
}

function recoveredLineage(record: MemberRecord, order: RecoveryOrder, source: Source): Lineage {
  const { clusterId, mark, ancestors = [], fork } = source;
  const own = record.identity && lineageOf(record, record.identity.clusterId);
  // A backup without a lineage has no mark.
  const isOfFolder = clusterId === own?.clusterId && mark === undefined;
  const lineage = source.lineage ?? (isOfFolder ? own : { clusterId, mark: mark ?? ANY_MARK, ancestors });
  const named = [
    ...(order.marked ?? []),
    ...order.formerIds.map((id) => ({ clusterId: id, mark: ANY_MARK })),
  ].map((one) => ({ clusterId: parseHexId(one.clusterId), mark: one.mark, ancestors: [] }));
  return {
    clusterId: parseHexId(order.clusterId),
    ancestors: ancestorsOf(lineage, fork, own ? [own, ...named] : named, Date.now()),
    restoredIndex: fork.index,
  };
}

/** Finishes the directory's order at a member's start. An order that fails is withdrawn, and the member goes on as it was. */
export async function finishOrder(folder: string, logger: Logger): Promise<void> {
  logger.warn("quorate recover makes this member the only one of a new cluster");
  try {
    let outcome;
    while ((outcome = await carryOutOrder(folder)) === "busy") await pause(POLL_MS);
    if (outcome === "running")
      throw new StorageLockedError(
        `A member runs already in ${folder}. Stop it first, or give another --data-dir.`,
      );
  } catch (error) {
    if (hasOrder(folder)) throw error; // the former data may be quarantined already
    logger.error(`cannot recover, so this member goes on with its data as they were: ${messageOf(error)}`);
  }
}

/**
 * Carries out the directory's order, if it has one. Each step follows from what is on disk.
 *
 * @returns "busy": another process does it just now. "running": the member must stop first.
 * @throws The new data can't be made. The order is then withdrawn, and the former data are as they were.
 */
export async function carryOutOrder(folder: string): Promise<"done" | "busy" | "running"> {
  if (!hasOrder(folder)) return "done";
  using lock = await tryLock(join(folder, LOCK_FILE), "exclusive");
  if (lock === undefined) return "busy";
  const order = readOrder(folder);
  if (order === undefined) return "done";
  const place = dataPlaceAt(folder);
  const { nodeDir } = place;
  if (await isLogInUse(nodeDir)) return "running";
  if (!order.isStaged) {
    await stageOwnData(folder, nodeDir, order);
    if (await isLogInUse(nodeDir)) return "running";
  }
  if (place.isSeparateNode) swapInside(folder);
  else if (existsSync(join(folder, STAGED))) swap(place, order.aside);
  const { name, cluster } = order;
  const memberId = parseHexId(order.memberId);
  const clusterId = parseHexId(order.clusterId);
  const identity = {
    name,
    memberId,
    clusterId,
    cluster,
    hasRun: true,
    peers: [],
    origin: "founder",
  } as const;
  const staged = readRecord(nodeDir);
  await place.write({ ...staged, lineage: staged.lineage ?? lineageOfOldOrder(order), identity });
  removeOrder(folder);
  return "done";
}

async function stageOwnData(folder: string, nodeDir: string, order: RecoveryOrder): Promise<void> {
  try {
    await stageFrom(nodeDir, folder, order);
  } catch (error) {
    removeOrder(folder);
    throw error;
  }
}

/** Like {@link stage}, from the data in `nodeDir`, which no process uses. */
export async function stageFrom(
  nodeDir: string,
  folder: string,
  order: RecoveryOrder,
  lineage?: Lineage,
): Promise<void> {
  await using copy = await openMemberCopy(nodeDir, join(folder, SCRATCH));
  const backups = [{ kind: "full", chunks: copy.chunks() }] as const;
  const fork = { ...copy.last, revision: copy.committed.revision };
  await stage(
    folder,
    order,
    { backups, revision: copy.position.revision },
    { clusterId: copy.identity.clusterId, fork, lineage },
  );
}

/** The directory of a raft-node may be the root of a volume, which no rename can replace. */
function swapInside(folder: string): void {
  if (existsSync(join(folder, STAGED))) {
    quarantineData(folder);
    renameSync(join(folder, STAGED), join(folder, STAGED_DATA));
  }
  if (existsSync(join(folder, STAGED_DATA)) || isPlacingData(folder)) placeStagedData(folder);
}

function swap({ folder, nodeDir }: DataPlace, aside: string): void {
  const dataDir = dirname(nodeDir);
  const former = join(folder, aside);
  if (existsSync(nodeDir)) {
    mkdirSync(former, { recursive: true, mode: 0o700 });
    if (existsSync(join(dataDir, MEMBER_FILE)))
      copyFileSync(join(dataDir, MEMBER_FILE), join(former, MEMBER_FILE));
    moveInto(former, dataDir, ["member"]);
  }
  renameSync(join(folder, STAGED), nodeDir);
  syncDirectory(dataDir);
  syncDirectory(folder);
}
