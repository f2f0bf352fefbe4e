import { existsSync } from "node:fs";
import { join } from "node:path";
import { SlottedAnchor, type AnchorRecord } from "@quorate/storage";
import { AnchorFile } from "./anchor-file";

/**
 * The name of the anchor file in a raft-node's directory. The file records the term, the vote and the end of
 * the log.
 */
export const ANCHOR_FILE = "anchor";
export const LOG_DIRECTORY = "raft";

/**
 * Reads a member's ids and the end of its log from the anchor file, without opening the databases, so the
 * member need not run. After a crash the log may hold up to 1000 more entries than the file records.
 *
 * @returns `undefined` if the directory holds no member, or the anchor file is corrupt.
 */
export function readAnchor(dataDir: string): AnchorRecord | undefined {
  const path = join(dataDir, ANCHOR_FILE);
  // eslint-disable-next-line quorate/no-blocking-calls -- runs in the log writer thread, or before the member starts
  if (!existsSync(path)) return undefined;
  using anchor = SlottedAnchor.open(new AnchorFile(path));
  return anchor.recordAtOpen;
}
