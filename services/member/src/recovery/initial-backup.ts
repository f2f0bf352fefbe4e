import { rename, rm } from "node:fs/promises";
import { join } from "node:path";
import { syncDirectory } from "@quorate/files";
import type { Identity, MemberRecord } from "@quorate/lifecycle";
import {
  FOUNDING_FILE,
  freeFormerName,
  hasBegun,
  RECORD_FILE,
  moveInto,
  foundedClusterId,
} from "@quorate/member-folder";
import { restoreMembers } from "@quorate/raft-node";
import { namesIn, type Logger } from "@quorate/service";
import type { MemberOptions } from "../options/member-options";
import { memberSettingsOf } from "../settings/service-options";
import { openBackup } from "./open-backup";

const STAGED = "initial-backup.new";
/** Clients may have seen revisions after the backup. The new cluster begins above those, so their watches end as compacted. */
const REVISION_BUMP = 1_000_000_000;

/**
 * Fills the directory of a founder from `--initial-backup`. The data appear whole or not at all.
 *
 * @param record Has the agreement of the founders.
 */
export async function restoreInitialBackup(
  options: MemberOptions,
  { directoryId, agreement }: MemberRecord,
  logger: Logger,
): Promise<void> {
  const {
    name,
    cluster,
    initialBackup: id = "",
    initialBackupFrom: from = "",
    initialBackupKeyFile: keyFile,
  } = options;
  const { dataDir, nodeDir, founders, givenPeers: peers } = memberSettingsOf(options);
  // Founders with another backup get another cluster id. So their logs never mix with this one.
  const clusterId = foundedClusterId([agreement!.clusterId], new Map([[0n, id]]));
  const memberId = founders.find((founder) => founder.name === name)!.id;
  const identity: Identity = { name, memberId, clusterId, cluster, peers, origin: "founder", hasRun: true };
  logger.warn("the new cluster begins with a backup, which this member restores now", { backup: id });
  await using backup = await openBackup({ id, from, keyFile }, (text) => logger.warn(text));
  const directory = join(dataDir, STAGED);
  await rm(directory, { recursive: true, force: true });
  const { hash } = await restoreMembers({
    // Members may have their former ids, because the id of the cluster comes from their new directories.
    cluster: {
      cluster,
      clusterId,
      members: founders,
      source: id,
      formerIds: [],
      bumpRevision: REVISION_BUMP,
    },
    places: [{ memberId, directory }],
    record: { directoryId, agreement, identity },
    ...backup,
  });
  // A volume with data may have been mounted meanwhile.
  if (hasBegun(nodeDir)) return;
  // A founder that is killed before the rename is like one that has lost its disk.
  if (namesIn(nodeDir).every((file) => [RECORD_FILE, FOUNDING_FILE].includes(file)))
    await rm(nodeDir, { recursive: true });
  else {
    const path = join(dataDir, freeFormerName(dataDir));
    moveInto(path, dataDir, ["member"]);
    logger.warn("the other files in member/ are set aside", { path });
  }
  await rename(directory, nodeDir);
  syncDirectory(dataDir);
  logger.info("restored the backup", { backup: id, revision: backup.revision, hash });
}
