import { existsSync } from "node:fs";
import { join } from "node:path";
import {
  SlottedAnchor,
  type Anchor,
  type AnchorRecord,
  type LogPosition,
  type LogStart,
  type LogStorage,
} from "@quorate/storage";
import { AnchorFile } from "./anchor-file";

/** Names in the data directory. The applied state is in `state/`. */
export const ANCHOR_FILE = "anchor";
export const LOG_DIRECTORY = "raft";

/**
 * Returns a member's ids and the end of its log without opening its databases, so the member need not run. After a crash
 * the log may hold up to 1000 more entries.
 *
 * @returns `undefined` if the directory holds no member, or its anchor is damaged.
 */
export function anchorOf(dataDir: string): AnchorRecord | undefined {
  const path = join(dataDir, ANCHOR_FILE);
  // eslint-disable-next-line quorate/no-blocking-calls -- runs in the log writer thread, or before the member starts
  if (!existsSync(path)) return undefined;
  using anchor = SlottedAnchor.open(new AnchorFile(path));
  return anchor.found;
}

/** The anchor found beside a log. */
export interface AnchorFindings {
  readonly record: AnchorRecord | undefined;
  /** How many of its two slots are damaged. */
  readonly damagedSlots: number;
  /** The entry in the log at the anchor's index. `undefined`: it is missing, or compacted. */
  readonly inLog: LogPosition | undefined;
}

/**
 * Looks up the anchor's entry in the log.
 *
 * @throws {StorageCorruptionError} that entry is damaged.
 */
export function anchorFindings(anchor: Anchor, log: Pick<LogStorage, "start" | "read">): AnchorFindings {
  const { found: record, damagedSlots } = anchor;
  if (record === undefined) return { record, damagedSlots, inLog: undefined };
  const { compacted, compactedChain } = log.start;
  const { index } = record.last;
  if (index === compacted.index)
    return { record, damagedSlots, inLog: { at: compacted, chain: compactedChain } };
  const entry = index <= endOf(log.start).at.index ? log.read(index, index, 1)[0] : undefined;
  const inLog = entry && { at: { term: entry.term, index: entry.index }, chain: entry.chain };
  return { record, damagedSlots, inLog };
}

/** Returns the last entry of the log. */
export function endOf(start: LogStart): LogPosition {
  const last = start.tail.at(-1);
  if (last === undefined) return { at: start.compacted, chain: start.compactedChain };
  return { at: { term: last.term, index: last.index }, chain: last.chain };
}
