/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
/**
 * A recovery from a copy that can't be continued in place: a backup, quarantined data, or a log that has lost
 * its end. The new data are restored beside those in use, and then swapped for them.
 */
import { copyFileSync, existsSync, mkdirSync, renameSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { hexId, messageOf, parseHexId, pause } from "@quorate/base";
import { syncDirectory } from "@quorate/files";
import { admittedIdOf, lineageOf, type MemberRecord } from "@quorate/lifecycle";
import { ancestorsAfterRecovery, ANY_MARK, type Fork, type Lineage } from "@quorate/lineage";
import {
  existsAsync,
  isLogInUse,
  openMemberCopy,
  restoreMembers,
  type RestoreMembersRequest,
  FORMATS,
} from "@quorate/raft-node";
import { StorageLockedError, HEX_ID, writeJsonFile } from "@quorate/storage";
import * as z from "zod";
import {
  dataDirectoryHandle,
  isInstallingStagedData,
  installStagedData,
  quarantineData,
  STAGED_DATA_DIRECTORY,
  readRecord,
  moveInto,
  MEMBER_FILE,
  readRecoveryFile,
  type DataDirectoryHandle,
} from "@quorate/member-directory";
import type { Logger } from "@quorate/telemetry";
import { tryLock } from "../data-directory/file-lock";
import { lineageOfOldIntent } from "../migrations/staged-recovery";

const TEXTS = z.array(z.string()).readonly();
const INTENT = z.object({
  name: z.string(),
  peerUrls: TEXTS,
  cluster: z.string(),
  /** All ids are in hexadecimal. */
  memberId: HEX_ID,
  clusterId: HEX_ID,
  /** The clusters whose members shall join the new one. */
  formerIds: z.array(HEX_ID).readonly(),
  /** Those of them whose lineage nonce (`mark`) is known. */
  marked: z.array(z.object({ clusterId: HEX_ID, mark: z.int() })).optional(),
  /** The peer URLs of the other members. */
  formerPeers: TEXTS.optional(),
  /** The new revision, which counts as compacted. */
  revision: z.int(),
  /** The directory in which the former data are quarantined. */
  aside: z.string(),
  /**
   * True once the new data are completely staged. While it is false, they are still to be made from the
   * directory's own data.
   */
  isStaged: z.boolean(),
});
const INTENT_JSON = { format: FORMATS.recovery, schema: INTENT };

/**
 * What the operator has confirmed in `quorate recover`: this directory becomes the only member of a new
 * cluster. It is a file in the directory, so only the directory's owner can write it. An interrupted run is
 * finished by the next run, or by the member's next start.
 */
export type RestoreRecoveryIntent = Readonly<z.infer<typeof INTENT>>;

const INTENT_FILE = "recovery.json";
const LOCK_FILE = "recovery.lock";
const STAGING_DIRECTORY = "recovery.new";
const SCRATCH_DIRECTORY = "recovery.copy";
const POLL_MS = 200;

export function hasRestoreIntent(directory: string): boolean {
  return existsSync(join(directory, INTENT_FILE));
}

/** Like `hasRestoreIntent`, but a hanging disk doesn't block the thread. */
export function hasRestoreIntentAsync(directory: string): Promise<boolean> {
  return existsAsync(join(directory, INTENT_FILE));
}

export function readRestoreIntent(directory: string): RestoreRecoveryIntent | undefined {
  return readRecoveryFile(join(directory, INTENT_FILE), INTENT_JSON);
}

export function writeRestoreIntent(directory: string, intent: RestoreRecoveryIntent): void {
  writeJsonFile(join(directory, INTENT_FILE), INTENT_JSON, intent);
}

export function removeRestoreIntent(directory: string): void {
  rmSync(join(directory, INTENT_FILE), { force: true });
  rmSync(join(directory, STAGING_DIRECTORY), { recursive: true, force: true });
  syncDirectory(directory);
}

/** The copy from which a cluster is recovered. Only a backup supplies `mark` and `ancestors`. */
interface RecoverySource extends Partial<Pick<Lineage, "mark" | "ancestors">> {
  readonly clusterId: bigint;
  readonly fork: Fork;
  /** Only for quarantined data. The directory's record is about other data. */
  readonly lineage?: Lineage | undefined;
}

/** Makes the data of the new cluster beside the former ones, which don't change. */
export async function stageRecovery(
  directory: string,
  intent: RestoreRecoveryIntent,
  state: Pick<RestoreMembersRequest, "backups" | "revision" | "expected" | "progress">,
  source: RecoverySource,
): Promise<void> {
  const { name, peerUrls, cluster, formerIds, formerPeers } = intent;
  const memberId = parseHexId(intent.memberId);
  const clusterId = parseHexId(intent.clusterId);
  const stagingDirectory = join(directory, STAGING_DIRECTORY);
  const record = dataDirectoryHandle(directory).read();
  // It overrides the `--member-id` of a raft-node that has healed.
  const admittedId = admittedIdOf(record.membership) === memberId ? memberId : undefined;
  rmSync(stagingDirectory, { recursive: true, force: true });
  try {
    await restoreMembers({
      cluster: {
        cluster,
        clusterId,
        members: [{ id: memberId, name, peerUrls }],
        source: hexId(clusterId),
        formerIds: formerIds.map((id) => parseHexId(id)),
        bumpRevision: Math.max(1, intent.revision - state.revision),
      },
      targets: [{ memberId, directory: stagingDirectory }],
      record: {
        lineage: recoveredLineage(record, intent, source),
        membership: { state: "active", admittedId },
        addresses: { formerPeers },
      },
      ...state,
    });
  } catch (error) {
    rmSync(stagingDirectory, { recursive: true, force: true });
    throw error;
  }
  writeRestoreIntent(directory, { ...intent, isStaged: true });
}

function recoveredLineage(
  record: MemberRecord,
  intent: RestoreRecoveryIntent,
  source: RecoverySource,
): Lineage {
  const { clusterId, mark, ancestors = [], fork } = source;
  const own = record.identity && lineageOf(record, record.identity.clusterId);
  // A backup without a lineage has no nonce (`mark`).
  const isOwnCluster = clusterId === own?.clusterId && mark === undefined;
  const lineage = source.lineage ?? (isOwnCluster ? own : { clusterId, mark: mark ?? ANY_MARK, ancestors });
  const named = [
    ...(intent.marked ?? []),
    ...intent.formerIds.map((id) => ({ clusterId: id, mark: ANY_MARK })),
  ].map((former) => ({ clusterId: parseHexId(former.clusterId), mark: former.mark, ancestors: [] }));
  return {
    clusterId: parseHexId(intent.clusterId),
    ancestors: ancestorsAfterRecovery(lineage, fork, own ? [own, ...named] : named, Date.now()),
    restoredIndex: fork.index,
  };
}

/**
 * Finishes the directory's recovery intent when a member starts. An intent that fails is withdrawn, and the
 * member goes on as it was.
 */
export async function finishRestoreIntent(directory: string, logger: Logger): Promise<void> {
  logger.warn("quorate recover makes this member the only one of a new cluster");
  try {
    let outcome = await applyRestoreIntent(directory);
    while (outcome === "busy") {
      await pause(POLL_MS);
      outcome = await applyRestoreIntent(directory);
    }
    if (outcome === "running")
      throw new StorageLockedError(
        `A member runs already in ${directory}. Stop it first, or give another --data-dir.`,
      );
  } catch (error) {
    if (hasRestoreIntent(directory)) throw error; // the former data may be quarantined already
    logger.error(`cannot recover, so this member goes on with its data as they were: ${messageOf(error)}`);
  }
}

/**
 * Carries out the directory's recovery intent, if it has one. Each step follows from what is on disk.
 *
 * @returns "busy": another process is doing it right now. "running": the member must stop first.
 * @throws The new data can't be made. The intent is then withdrawn, and the former data are unchanged.
 */
export async function applyRestoreIntent(directory: string): Promise<"done" | "busy" | "running"> {
  if (!hasRestoreIntent(directory)) return "done";
  using lock = await tryLock(join(directory, LOCK_FILE), "exclusive");
  if (lock === undefined) return "busy";
  const intent = readRestoreIntent(directory);
  if (intent === undefined) return "done";
  const handle = dataDirectoryHandle(directory);
  const { nodeDir } = handle;
  if (await isLogInUse(nodeDir)) return "running";
  if (!intent.isStaged) {
    await stageOwnData(directory, nodeDir, intent);
    if (await isLogInUse(nodeDir)) return "running";
  }
  if (handle.isSeparateNode) swapInside(directory);
  else if (existsSync(join(directory, STAGING_DIRECTORY))) swap(handle, intent.aside);
  const { name, cluster } = intent;
  const memberId = parseHexId(intent.memberId);
  const clusterId = parseHexId(intent.clusterId);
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
  await handle.write({ ...staged, lineage: staged.lineage ?? lineageOfOldIntent(intent), identity });
  removeRestoreIntent(directory);
  return "done";
}

async function stageOwnData(
  directory: string,
  nodeDir: string,
  intent: RestoreRecoveryIntent,
): Promise<void> {
  try {
    await stageRecoveryFrom(nodeDir, directory, intent);
  } catch (error) {
    removeRestoreIntent(directory);
    throw error;
  }
}

/** Like {@link stageRecovery}, from the data in `nodeDir`, which no process may be using. */
export async function stageRecoveryFrom(
  nodeDir: string,
  directory: string,
  intent: RestoreRecoveryIntent,
  lineage?: Lineage,
): Promise<void> {
  await using copy = await openMemberCopy(nodeDir, join(directory, SCRATCH_DIRECTORY));
  const backups = [{ kind: "full", chunks: copy.chunks() }] as const;
  const fork = { ...copy.last, revision: copy.committed.revision };
  await stageRecovery(
    directory,
    intent,
    { backups, revision: copy.position.revision },
    { clusterId: copy.identity.clusterId, fork, lineage },
  );
}

/**
 * Swaps in the staged data of a separate raft-node file by file. Its directory may be the root of a volume,
 * which no rename can replace.
 */
function swapInside(directory: string): void {
  if (existsSync(join(directory, STAGING_DIRECTORY))) {
    quarantineData(directory);
    renameSync(join(directory, STAGING_DIRECTORY), join(directory, STAGED_DATA_DIRECTORY));
  }
  if (existsSync(join(directory, STAGED_DATA_DIRECTORY)) || isInstallingStagedData(directory))
    installStagedData(directory);
}

function swap({ directory, nodeDir }: DataDirectoryHandle, quarantineName: string): void {
  const dataDir = dirname(nodeDir);
  const former = join(directory, quarantineName);
  if (existsSync(nodeDir)) {
    mkdirSync(former, { recursive: true, mode: 0o700 });
    if (existsSync(join(dataDir, MEMBER_FILE)))
      copyFileSync(join(dataDir, MEMBER_FILE), join(former, MEMBER_FILE));
    moveInto(former, dataDir, ["member"]);
  }
  renameSync(join(directory, STAGING_DIRECTORY), nodeDir);
  syncDirectory(dataDir);
  syncDirectory(directory);
}
