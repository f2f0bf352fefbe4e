import type { Anchor, AnchorRecord, LogPosition, LogStart, LogStorage } from "@quorate/storage";

/**
 * The contents of the anchor file (the separate record of the log's end), and the matching entry of the Raft
 * log.
 */
export interface AnchorLookup {
  readonly record: AnchorRecord | undefined;
  /** How many of the anchor file's two slots (copies of its record) are corrupt. */
  readonly corruptSlots: number;
  /**
   * The log's entry at the index that the anchor file names. `undefined` if that entry is missing or
   * compacted.
   */
  readonly inLog: LogPosition | undefined;
}

/**
 * Looks up the log entry that the anchor file names as the end of the log.
 *
 * @throws {StorageCorruptionError} If the log entry is corrupt.
 */
export function lookUpAnchor(anchor: Anchor, log: Pick<LogStorage, "start" | "read">): AnchorLookup {
  const { recordAtOpen: record, corruptSlots } = anchor;
  if (record === undefined) return { record, corruptSlots, inLog: undefined };
  const { compacted, compactedChain } = log.start;
  const { index } = record.last;
  if (index === compacted.index)
    return { record, corruptSlots, inLog: { at: compacted, chain: compactedChain } };
  const entry = index <= lastLogPosition(log.start).at.index ? log.read(index, index, 1)[0] : undefined;
  const positionInLog = entry && { at: { term: entry.term, index: entry.index }, chain: entry.chain };
  return { record, corruptSlots, inLog: positionInLog };
}

/** Returns the last entry of the log. */
export function lastLogPosition(logAtOpen: LogStart): LogPosition {
  const lastEntry = logAtOpen.tail.at(-1);
  if (lastEntry === undefined) return { at: logAtOpen.compacted, chain: logAtOpen.compactedChain };
  return { at: { term: lastEntry.term, index: lastEntry.index }, chain: lastEntry.chain };
}
