import { randomUUID } from "node:crypto";
import { cp, mkdir, open, readdir } from "node:fs/promises";
import { join } from "node:path";
import { crc32, hexId, utf8 } from "@quorate/base";
import { ACTIVE_RECORD, type MemberRecord } from "@quorate/lifecycle";
import type { Origin } from "@quorate/lineage";
import { writeRecord, markHalfRestored, markRestored, RestoreTargetError } from "@quorate/member-directory";
import type { Configuration, MemberId } from "@quorate/raft";
import { restoreState, type StateRestoreRequest } from "@quorate/restore";
import { FIRST_TERM, type AppliedPosition } from "@quorate/state-machine";
import { createLogAfterState } from "./log-after-state";

/** A member of the new cluster. */
export interface RestoredMember {
  readonly id: bigint;
  readonly name: string;
  readonly peerUrls: readonly string[];
}

export interface RestoredCluster {
  /** The name of the new cluster. */
  readonly cluster: string;
  readonly clusterId: bigint;
  /** All members. Each is restored from the same backup. */
  readonly members: readonly RestoredMember[];
  /**
   * The amount that is added to the revision. All earlier revisions then count as compacted. 0: the revision
   * stays the same.
   */
  readonly bumpRevision: number;
  /**
   * If set, the first leader raises the store's revision to a number that it derives from the clock. That
   * number is higher than this value. Members need not agree on this value.
   */
  readonly jumpAbove?: number | undefined;
  /** Identifies the backup. Members of different backups must not form a cluster. */
  readonly source: string;
  /**
   * Cluster ids that the new cluster must not have. Members may keep their ids, because each message names
   * its cluster.
   */
  readonly formerIds: readonly bigint[];
}

export interface RestoreMembersRequest extends Pick<
  StateRestoreRequest,
  "backups" | "revision" | "expected" | "access" | "progress"
> {
  readonly cluster: RestoredCluster;
  /** Which cluster and position the backup came from. */
  readonly origin?: Origin;
  /**
   * Fields that are written to each member's lifecycle record, such as the lineage of a recovered cluster.
   */
  readonly record?: Partial<MemberRecord>;
  /** The members to create here, with their directories, which must be empty or missing. */
  readonly targets: readonly { readonly memberId: bigint; readonly directory: string }[];
}

/**
 * Creates data directories for members of a new cluster from a backup. Members that are restored on other
 * hosts from the same backup are compatible: all logs and effect hashes begin at the same position.
 *
 * @throws {RestoreTargetError} The new cluster has the id of the old one.
 * @throws The errors of `restoreState`. A partly restored directory is marked, and no member starts from it.
 */
export async function restoreMembers(
  request: RestoreMembersRequest,
): Promise<{ readonly position: AppliedPosition; readonly hash: number }> {
  const { cluster, targets, backups, revision, expected, access, progress, origin } = request;
  refuseFormerIds(cluster);
  const [firstTarget, ...otherTargets] = targets;
  if (firstTarget === undefined) throw new RestoreTargetError("Cannot restore: no member is given");
  const chainSeed = computeSeed(cluster, revision);
  const { clusterId, bumpRevision, jumpAbove } = cluster;
  const members = cluster.members.map(({ id, name, peerUrls }) => ({
    id: id as MemberId,
    name,
    peerUrls,
    clientUrls: [],
  }));
  for (const { directory } of targets) {
    await mkdir(directory, { recursive: true, mode: 0o700 });
    markHalfRestored(directory);
  }
  const restoreResult = await restoreState({
    directory: firstTarget.directory,
    backups,
    revision,
    expected,
    access,
    bootstrap: { clusterId, members, seed: chainSeed, bumpRevision, jumpAbove },
    ...(progress && { progress }),
  });
  for (const { directory } of otherTargets) await copyState(firstTarget.directory, directory);
  for (const { directory, memberId } of targets) {
    await createLog(directory, cluster, memberId as MemberId, {
      index: restoreResult.position.index,
      seed: chainSeed,
    });
    // The cluster id may be derived from a cluster token that an earlier restore also used. So the lineage
    // gets a nonce (`mark`), which tells the two clusters apart.
    const lineage = {
      clusterId,
      mark: chainSeed || 1,
      ancestors: [],
      restoredIndex: restoreResult.position.index,
      origin: origin && { ...origin, ...(jumpAbove !== undefined && { hasJumped: true }) },
    };
    writeRecord(directory, { ...ACTIVE_RECORD, lineage, ...request.record });
    markRestored(directory);
  }
  return restoreResult;
}

const STATE_DIRECTORY = "state";

/** Copies a closed database. The copy is on disk when this returns. */
async function copyState(from: string, to: string): Promise<void> {
  const targetStateDirectory = join(to, STATE_DIRECTORY);
  await cp(join(from, STATE_DIRECTORY), targetStateDirectory, { recursive: true });
  for (const name of [...(await readdir(targetStateDirectory)), "."]) {
    await using file = await open(join(targetStateDirectory, name), "r");
    await file.sync();
  }
}

/** Creates a log that begins after the applied index, as after a snapshot. */
async function createLog(
  directory: string,
  { cluster, clusterId, members }: RestoredCluster,
  memberId: MemberId,
  { index, seed }: { readonly index: number; readonly seed: number },
): Promise<void> {
  const member = members.find(({ id }) => id === memberId);
  if (member === undefined)
    throw new RestoreTargetError(`${hexId(memberId)} is not a member of the new cluster`);
  const configuration: Configuration = {
    incoming: members.map(({ id }) => id as MemberId).sort((a, b) => (a < b ? -1 : 1)),
    outgoing: [],
    learners: [],
  };
  const identity = {
    clusterId,
    clusterName: cluster,
    memberId,
    memberName: member.name,
    directoryId: randomUUID(),
  };
  await createLogAfterState(directory, {
    identity,
    configuration,
    seed,
    at: { term: FIRST_TERM, index },
  });
}

/**
 * Computes the first value of the log's hash chain. It is a hash of everything that all members of the new
 * cluster must have in common.
 */
function computeSeed(
  { clusterId, members, source, bumpRevision, jumpAbove }: RestoredCluster,
  revision: number,
): number {
  const ids = members.map(({ id }) => hexId(id)).sort();
  const revisionBump = jumpAbove === undefined ? bumpRevision : "by the clock";
  return crc32(utf8(JSON.stringify([hexId(clusterId), ids, source, revision, revisionBump])));
}

/**
 * Throws if a former cluster had the new cluster's id. A backup is told from those of other clusters only by
 * that id. The same is true of a cluster whose lineage has no nonce.
 */
function refuseFormerIds({ clusterId, formerIds }: RestoredCluster): void {
  if (!formerIds.includes(clusterId)) return;
  throw new RestoreTargetError(
    `Cannot restore under the cluster id ${hexId(clusterId)}: the former cluster had it, and could be confused with the new one. ` +
      "Choose another --cluster-id, or leave that flag out. The name and the member ids may stay",
  );
}
