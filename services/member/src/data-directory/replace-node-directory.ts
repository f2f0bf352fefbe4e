import { rename, rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import { syncDirectory } from "@quorate/files";
import { BOOTSTRAP_FILE, nextFormerName, RECORD_FILE, moveInto } from "@quorate/member-directory";
import { listDataDirectory } from "@quorate/options";
import type { Logger } from "@quorate/telemetry";

/**
 * Replaces `member/` with an initial member's staged data. An initial member that is killed before the rename
 * is like one that has lost its disk.
 */
export async function replaceNodeDirectory(nodeDir: string, staged: string, logger: Logger): Promise<void> {
  const dataDir = dirname(nodeDir);
  if (listDataDirectory(nodeDir).every((file) => [RECORD_FILE, BOOTSTRAP_FILE].includes(file)))
    await rm(nodeDir, { recursive: true });
  else {
    const path = join(dataDir, nextFormerName(dataDir));
    moveInto(path, dataDir, ["member"]);
    logger.warn("the other files in member/ are quarantined", { path });
  }
  await rename(staged, nodeDir);
  syncDirectory(dataDir);
}
