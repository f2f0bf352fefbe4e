import { join } from "node:path";
import { LOG_DIRECTORY } from "@quorate/member-directory";
import { repairOverlaidCopy } from "@quorate/storage-rocksdb";
import type { Logger } from "@quorate/telemetry";

/**
 * Repairs the databases if an operator has copied older database files over the current ones, and logs the
 * result. Opening a database would repair it too, but silently. The operator must learn which data the member
 * has now.
 */
export function repairOverlaidData(dataDir: string, logger: Pick<Logger, "warn">): void {
  for (const path of [join(dataDir, LOG_DIRECTORY), join(dataDir, "state")]) {
    const outcome = repairOverlaidCopy(path);
    if (typeof outcome === "object")
      logger.warn(`this database cannot be used: ${outcome.refusal}`, { path });
    if (outcome === "newer")
      logger.warn(
        "an earlier copy was copied over this database. The newer data are whole, and stay in use. To go back to the copy, empty the whole " +
          "data directory before you put the copy there",
        { path },
      );
    if (outcome === "copy")
      logger.warn(
        "the write-ahead logs have a gap, as after a power loss, a deleted log, or an earlier copy that was copied over the database. " +
          "The logs after the gap are renamed to after-gap-*. They are not used, and can be deleted",
        { path },
      );
  }
}
