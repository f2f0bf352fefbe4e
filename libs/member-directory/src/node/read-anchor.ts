import { existsSync } from "node:fs";
import { join } from "node:path";
import { SlottedAnchor, type AnchorRecord } from "@quorate/storage";
import { AnchorFile } from "./anchor-file";

/** Names in a raft-node's directory. The applied state is in `state/`. */
export const ANCHOR_FILE = "anchor";
export const LOG_DIRECTORY = "raft";

/**
 * Returns a member's ids and the end of its log without opening its databases, so the member need not run.
 * After a crash the log may hold up to 1000 more entries.
 *
 * @returns `undefined` if the directory holds no member, or its anchor is corrupt.
 */
export function readAnchor(dataDir: string): AnchorRecord | undefined {
  const path = join(dataDir, ANCHOR_FILE);
  // eslint-disable-next-line quorate/no-blocking-calls -- runs in the log writer thread, or before the member starts
  if (!existsSync(path)) return undefined;
  using anchor = SlottedAnchor.open(new AnchorFile(path));
  return anchor.recordAtOpen;
}
