import { rename, rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import { syncDirectory } from "@quorate/files";
import { BOOTSTRAP_FILE, nextFormerName, RECORD_FILE, moveInto } from "@quorate/member-directory";
import { listDataDirectory } from "@quorate/options";
import type { Logger } from "@quorate/telemetry";

/**
 * Replaces the raft-node's directory (`member/`) with `stagedDirectory`, into which an initial member has
 * restored `--initial-backup`. If the process is killed before the final rename, the member looks as if it
 * had lost its disk.
 */
export async function replaceNodeDirectory(
  nodeDir: string,
  stagedDirectory: string,
  logger: Logger,
): Promise<void> {
  const dataDir = dirname(nodeDir);
  if (listDataDirectory(nodeDir).every((file) => [RECORD_FILE, BOOTSTRAP_FILE].includes(file)))
    await rm(nodeDir, { recursive: true });
  else {
    const quarantinePath = join(dataDir, nextFormerName(dataDir));
    moveInto(quarantinePath, dataDir, ["member"]);
    logger.warn("the other files in member/ are quarantined", { path: quarantinePath });
  }
  await rename(stagedDirectory, nodeDir);
  syncDirectory(dataDir);
}
