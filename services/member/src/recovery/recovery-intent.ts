/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
/**
 * Carries out a recovery that can't use the member's files as they are. That is so if it recovers from a
 * backup, from data that were moved aside (quarantined), or from a log that has lost its last entries. The
 * new data are restored into a staging directory beside the current data. Then the new data take the place of
 * the current data.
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

const STRING_LIST = z.array(z.string()).readonly();
const RECOVERY_INTENT_SCHEMA = z.object({
  /** The name of the new cluster's only member. */
  name: z.string(),
  peerUrls: STRING_LIST,
  /** The name of the new cluster. */
  cluster: z.string(),
  /** The id of the new cluster's only member. This id and the following ids are in hexadecimal. */
  memberId: HEX_ID,
  clusterId: HEX_ID,
  /** The ids of the replaced clusters, whose members must join the new cluster. */
  formerIds: z.array(HEX_ID).readonly(),
  /**
   * The replaced clusters whose nonce is known. The nonce (`mark`) is a number that tells apart two clusters
   * with the same id.
   */
  marked: z.array(z.object({ clusterId: HEX_ID, mark: z.int() })).optional(),
  /** The peer URLs of the replaced cluster's other members. */
  formerPeers: STRING_LIST.optional(),
  /** The revision at which the new cluster begins. All earlier revisions count as compacted. */
  revision: z.int(),
  /** The name of the directory to which the former data are moved (quarantined). */
  aside: z.string(),
  /**
   * True once the new data are complete in the staging directory. While it is false, they must still be built
   * from this directory's current data.
   */
  isStaged: z.boolean(),
});
const RECOVERY_INTENT_FORMAT = { format: FORMATS.recovery, schema: RECOVERY_INTENT_SCHEMA };

/**
 * A recovery intent: the stored instruction that the operator has confirmed in `quorate recover`. It makes
 * this data directory the only member of a new cluster. The intent is a file in the data directory, so only
 * the directory's owner can write it. If the command is interrupted, its next run or the member's next start
 * finishes the recovery.
 */
export type RestoreRecoveryIntent = Readonly<z.infer<typeof RECOVERY_INTENT_SCHEMA>>;

const RECOVERY_INTENT_FILE = "recovery.json";
const LOCK_FILE = "recovery.lock";
const STAGING_DIRECTORY = "recovery.new";
/** Holds a temporary copy of the member's data while the new data are built from them. */
const SCRATCH_DIRECTORY = "recovery.copy";
const RECOVERY_LOCK_RETRY_MS = 200;

export function hasRestoreIntent(directory: string): boolean {
  return existsSync(join(directory, RECOVERY_INTENT_FILE));
}

/** Like `hasRestoreIntent`, but a hanging disk doesn't block the thread. */
export function hasRestoreIntentAsync(directory: string): Promise<boolean> {
  return existsAsync(join(directory, RECOVERY_INTENT_FILE));
}

export function readRestoreIntent(directory: string): RestoreRecoveryIntent | undefined {
  return readRecoveryFile(join(directory, RECOVERY_INTENT_FILE), RECOVERY_INTENT_FORMAT);
}

export function writeRestoreIntent(directory: string, recoveryIntent: RestoreRecoveryIntent): void {
  writeJsonFile(join(directory, RECOVERY_INTENT_FILE), RECOVERY_INTENT_FORMAT, recoveryIntent);
}

export function removeRestoreIntent(directory: string): void {
  rmSync(join(directory, RECOVERY_INTENT_FILE), { force: true });
  rmSync(join(directory, STAGING_DIRECTORY), { recursive: true, force: true });
  syncDirectory(directory);
}

/**
 * The data from which a cluster is recovered. `mark` (the cluster's nonce) and `ancestors` (the clusters that
 * it replaced) are only set if the data come from a backup.
 */
interface RecoverySource extends Partial<Pick<Lineage, "mark" | "ancestors">> {
  readonly clusterId: bigint;
  /**
   * The last log entry and the revision of these data. The new cluster branches off from the old one there.
   */
  readonly fork: Fork;
  /**
   * The lineage (identity and ancestry) of the data's cluster. Only set for data that were moved aside
   * (quarantined), because the directory's member record describes the current data instead.
   */
  readonly lineage?: Lineage | undefined;
}

/** Builds the new cluster's data in a staging directory. The member's current data are not changed. */
export async function stageRecovery(
  directory: string,
  recoveryIntent: RestoreRecoveryIntent,
  restoreInput: Pick<RestoreMembersRequest, "backups" | "revision" | "expected" | "progress">,
  source: RecoverySource,
): Promise<void> {
  const { name, peerUrls, cluster, formerIds, formerPeers } = recoveryIntent;
  const memberId = parseHexId(recoveryIntent.memberId);
  const clusterId = parseHexId(recoveryIntent.clusterId);
  const stagingDirectory = join(directory, STAGING_DIRECTORY);
  const memberRecord = dataDirectoryHandle(directory).read();
  // A raft-node that has replaced itself may have got a new member id from the leader. That id overrides
  // `--member-id`, so the new member record must keep it.
  const admittedId = admittedIdOf(memberRecord.membership) === memberId ? memberId : undefined;
  rmSync(stagingDirectory, { recursive: true, force: true });
  try {
    await restoreMembers({
      cluster: {
        cluster,
        clusterId,
        members: [{ id: memberId, name, peerUrls }],
        source: hexId(clusterId),
        formerIds: formerIds.map((id) => parseHexId(id)),
        bumpRevision: Math.max(1, recoveryIntent.revision - restoreInput.revision),
      },
      targets: [{ memberId, directory: stagingDirectory }],
      record: {
        lineage: recoveredLineage(memberRecord, recoveryIntent, source),
        membership: { state: "active", admittedId },
        addresses: { formerPeers },
      },
      ...restoreInput,
    });
  } catch (error) {
    rmSync(stagingDirectory, { recursive: true, force: true });
    throw error;
  }
  writeRestoreIntent(directory, { ...recoveryIntent, isStaged: true });
}

function recoveredLineage(
  record: MemberRecord,
  recoveryIntent: RestoreRecoveryIntent,
  source: RecoverySource,
): Lineage {
  const { clusterId, mark, ancestors = [], fork } = source;
  const ownLineage = record.identity && lineageOf(record, record.identity.clusterId);
  // A backup that was stored without a lineage has no nonce (`mark`), which tells apart clusters with the
  // same id. So the cluster id alone decides whether such a backup is from this member's cluster.
  const isOwnCluster = clusterId === ownLineage?.clusterId && mark === undefined;
  const lineage =
    source.lineage ?? (isOwnCluster ? ownLineage : { clusterId, mark: mark ?? ANY_MARK, ancestors });
  const replacedClusters = [
    ...(recoveryIntent.marked ?? []),
    ...recoveryIntent.formerIds.map((id) => ({ clusterId: id, mark: ANY_MARK })),
  ].map((former) => ({ clusterId: parseHexId(former.clusterId), mark: former.mark, ancestors: [] }));
  return {
    clusterId: parseHexId(recoveryIntent.clusterId),
    ancestors: ancestorsAfterRecovery(
      lineage,
      fork,
      ownLineage ? [ownLineage, ...replacedClusters] : replacedClusters,
      Date.now(),
    ),
    restoredIndex: fork.index,
  };
}

/**
 * When a member starts, finishes the recovery that `quorate recover` has left pending in its data directory.
 * If the new data can't be built, the recovery is abandoned, and the member continues with its former data.
 */
export async function finishRestoreIntent(directory: string, logger: Logger): Promise<void> {
  logger.warn("quorate recover makes this member the only one of a new cluster");
  try {
    let outcome = await applyRestoreIntent(directory);
    while (outcome === "busy") {
      await pause(RECOVERY_LOCK_RETRY_MS);
      outcome = await applyRestoreIntent(directory);
    }
    if (outcome === "running")
      throw new StorageLockedError(
        `A member runs already in ${directory}. Stop it first, or give another --data-dir.`,
      );
  } catch (error) {
    // The recovery is still pending, and may have moved the former data aside.
    if (hasRestoreIntent(directory)) throw error;
    logger.error(`cannot recover, so this member goes on with its data as they were: ${messageOf(error)}`);
  }
}

/**
 * Carries out the pending recovery (`recovery.json`) in this data directory, if there is one. Each step is
 * derived from what is on disk, so an interrupted run can be repeated.
 *
 * @returns "busy" if another process is carrying out the recovery right now, and "running" if the member must
 *   stop first.
 * @throws The new data can't be built. The recovery is then abandoned, and the former data are unchanged.
 */
export async function applyRestoreIntent(directory: string): Promise<"done" | "busy" | "running"> {
  if (!hasRestoreIntent(directory)) return "done";
  using lock = await tryLock(join(directory, LOCK_FILE), "exclusive");
  if (lock === undefined) return "busy";
  const recoveryIntent = readRestoreIntent(directory);
  if (recoveryIntent === undefined) return "done";
  const dataDirectory = dataDirectoryHandle(directory);
  const { nodeDir } = dataDirectory;
  if (await isLogInUse(nodeDir)) return "running";
  if (!recoveryIntent.isStaged) {
    await stageOwnData(directory, nodeDir, recoveryIntent);
    if (await isLogInUse(nodeDir)) return "running";
  }
  if (dataDirectory.isSeparateNode) swapInStagedFiles(directory);
  else if (existsSync(join(directory, STAGING_DIRECTORY)))
    swapInStagedDirectory(dataDirectory, recoveryIntent.aside);
  const { name, cluster } = recoveryIntent;
  const memberId = parseHexId(recoveryIntent.memberId);
  const clusterId = parseHexId(recoveryIntent.clusterId);
  const identity = {
    name,
    memberId,
    clusterId,
    cluster,
    hasRun: true,
    peers: [],
    origin: "founder",
  } as const;
  const stagedRecord = readRecord(nodeDir);
  await dataDirectory.write({
    ...stagedRecord,
    lineage: stagedRecord.lineage ?? lineageOfOldIntent(recoveryIntent),
    identity,
  });
  removeRestoreIntent(directory);
  return "done";
}

async function stageOwnData(
  directory: string,
  nodeDir: string,
  recoveryIntent: RestoreRecoveryIntent,
): Promise<void> {
  try {
    await stageRecoveryFrom(nodeDir, directory, recoveryIntent);
  } catch (error) {
    removeRestoreIntent(directory);
    throw error;
  }
}

/**
 * Like {@link stageRecovery}, but builds the new data from the member data in `nodeDir`. No process may be
 * using that directory.
 */
export async function stageRecoveryFrom(
  nodeDir: string,
  directory: string,
  recoveryIntent: RestoreRecoveryIntent,
  lineage?: Lineage,
): Promise<void> {
  await using memberDataCopy = await openMemberCopy(nodeDir, join(directory, SCRATCH_DIRECTORY));
  const backups = [{ kind: "full", chunks: memberDataCopy.chunks() }] as const;
  const forkPoint = { ...memberDataCopy.last, revision: memberDataCopy.committed.revision };
  await stageRecovery(
    directory,
    recoveryIntent,
    { backups, revision: memberDataCopy.position.revision },
    { clusterId: memberDataCopy.identity.clusterId, fork: forkPoint, lineage },
  );
}

/**
 * Moves the staged data into the data directory, file by file. This is for a raft-node that runs as a
 * separate service. Its data directory may be the root of a volume, which no rename can replace.
 */
function swapInStagedFiles(directory: string): void {
  if (existsSync(join(directory, STAGING_DIRECTORY))) {
    quarantineData(directory);
    renameSync(join(directory, STAGING_DIRECTORY), join(directory, STAGED_DATA_DIRECTORY));
  }
  if (existsSync(join(directory, STAGED_DATA_DIRECTORY)) || isInstallingStagedData(directory))
    installStagedData(directory);
}

function swapInStagedDirectory({ directory, nodeDir }: DataDirectoryHandle, quarantineName: string): void {
  const dataDir = dirname(nodeDir);
  const quarantineDirectory = join(directory, quarantineName);
  if (existsSync(nodeDir)) {
    mkdirSync(quarantineDirectory, { recursive: true, mode: 0o700 });
    if (existsSync(join(dataDir, MEMBER_FILE)))
      copyFileSync(join(dataDir, MEMBER_FILE), join(quarantineDirectory, MEMBER_FILE));
    moveInto(quarantineDirectory, dataDir, ["member"]);
  }
  renameSync(join(directory, STAGING_DIRECTORY), nodeDir);
  syncDirectory(dataDir);
  syncDirectory(directory);
}
