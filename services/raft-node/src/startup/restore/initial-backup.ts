import { rm } from "node:fs/promises";
import { highestRevisionIn } from "@quorate/backup";
import type { Flags, Identity, MemberRecord } from "@quorate/lifecycle";
import { deriveLineageMark } from "@quorate/lineage";
import { bootstrapClusterId } from "@quorate/member-directory";
import type { Logger } from "@quorate/telemetry";
import type { ParsedNodeOptions } from "../../options";
import { openBackup, type BackupLocation } from "./open-backup";
import { restoreMembers } from "./restore-members";

/**
 * Restores `--initial-backup` into a staging directory, as this member's data for a new cluster.
 *
 * @param record The member's lifecycle record. It holds what the initial members have agreed on for the new
 *   cluster.
 */
export async function stageInitialBackup(
  directory: string,
  options: ParsedNodeOptions & Pick<Flags, "seedPeerUrls">,
  { directoryId, agreement }: MemberRecord,
  logger: Logger,
): Promise<void> {
  const { name, cluster, givenIds, seedPeerUrls: peers } = options;
  const location = initialBackupLocation(options);
  const { id } = location;
  // Peer URLs don't default to the brokers' addresses here. Those may differ between initial members, but all
  // members must restore the same member list.
  const members = options.initialCluster.map((initialMember) => ({ peerUrls: [], ...initialMember }));
  // Initial members that disagree about the backup or the data directories must never mix their logs. So the
  // cluster id is derived from both. If the flags give the cluster id, the cluster's nonce (an additional
  // identifier) keeps such members apart instead. That nonce is derived from `source`.
  const clusterId = givenIds?.clusterId ?? bootstrapClusterId([agreement!.clusterId], new Map([[0n, id]]));
  const source = givenIds === undefined ? id : `${id} ${deriveLineageMark(agreement!.directories)}`;
  const memberId = givenIds?.memberId ?? members.find((initialMember) => initialMember.name === name)!.id;
  const identity: Identity = { name, memberId, clusterId, cluster, peers, origin: "founder", hasRun: true };
  await using backup = await openBackup(location, (text) => logger.warn(text));
  const revisionToJumpAbove =
    options.keepRevisions === true ? undefined : highestRevisionIn(backup.manifests);
  const restoredCluster = {
    cluster,
    clusterId,
    members,
    source,
    formerIds: [],
    bumpRevision: 0,
    jumpAbove: revisionToJumpAbove,
  };
  logger.warn("the new cluster begins with a backup, which this member restores now", { backup: id });
  await rm(directory, { recursive: true, force: true });
  const { hash } = await restoreMembers({
    cluster: restoredCluster,
    targets: [{ memberId, directory }],
    record: { directoryId, agreement, identity },
    ...backup,
  });
  logger.info("restored the backup", { backup: id, revision: backup.revision, hash });
}

export function initialBackupLocation(options: ParsedNodeOptions): BackupLocation {
  const { initialBackup: id = "", initialBackupFrom: from = "", initialBackupKeyFile: keyFile } = options;
  return { id, from, keyFile };
}
