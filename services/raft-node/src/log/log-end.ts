import type { Anchor, AnchorRecord, LogPosition, LogStart, LogStorage } from "@quorate/storage";

/** The anchor found beside a log. */
export interface AnchorLookup {
  readonly record: AnchorRecord | undefined;
  /** How many of its two slots are corrupt. */
  readonly corruptSlots: number;
  /** The entry in the log at the anchor's index. `undefined`: it is missing, or compacted. */
  readonly inLog: LogPosition | undefined;
}

/**
 * Looks up the anchor's entry in the log.
 *
 * @throws {StorageCorruptionError} that entry is corrupt.
 */
export function lookUpAnchor(anchor: Anchor, log: Pick<LogStorage, "start" | "read">): AnchorLookup {
  const { recordAtOpen: record, corruptSlots } = anchor;
  if (record === undefined) return { record, corruptSlots, inLog: undefined };
  const { compacted, compactedChain } = log.start;
  const { index } = record.last;
  if (index === compacted.index)
    return { record, corruptSlots, inLog: { at: compacted, chain: compactedChain } };
  const entry = index <= lastLogPosition(log.start).at.index ? log.read(index, index, 1)[0] : undefined;
  const inLog = entry && { at: { term: entry.term, index: entry.index }, chain: entry.chain };
  return { record, corruptSlots, inLog };
}

/** Returns the last entry of the log. */
export function lastLogPosition(start: LogStart): LogPosition {
  const last = start.tail.at(-1);
  if (last === undefined) return { at: start.compacted, chain: start.compactedChain };
  return { at: { term: last.term, index: last.index }, chain: last.chain };
}
