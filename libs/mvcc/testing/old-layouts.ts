import { copyBytes, EMPTY_BYTES, UNPOOLED_ALLOCATOR, writeUint64 } from "@quorate/base";
import {
  encodeEndRow,
  endRowKey,
  isEndRowKey,
  hasSeparateValue,
  toSeparateLatestRow,
} from "../src/migrations/separate-values";
import type { Revision } from "../src/model/types";
import type { ReadView, WriteBatch } from "../src/model/view";
import { historyKey, toHistoryRow, readSupersedingRevision, valueOfHistory } from "../src/rows/history-row";
import { modRevisionOfLatest, valueBytesOfLatest } from "../src/rows/latest-row";
import type { ValueLayout } from "../src/rows/value-layout";

const SUPERSEDING_FIELD = 24;

/**
 * Returns the layout of a state format, for small values. Format 2 has that of format 1, followed by
 * {@link separateLargeValues}.
 *
 * @param inlineBytesMax Longer values are large. In format 4, first versions may be twice as long.
 */
export function layoutOfFormat(format: number, inlineBytesMax: number): ValueLayout {
  if (format === 4)
    return { inlineBytesMax: 2 * inlineBytesMax, updatedInlineBytesMax: inlineBytesMax, linksValues: true };
  const limit = format === 3 ? inlineBytesMax : Infinity;
  return { inlineBytesMax: limit, updatedInlineBytesMax: limit, linksValues: false };
}

/**
 * Rewrites the large values of a store in format 1 as format 2 has stored them.
 *
 * @returns By how many bytes the store grows.
 */
export function separateLargeValues(view: ReadView, batch: WriteBatch, inlineBytesMax: number): number {
  let growth = 0;
  const put: WriteBatch["put"] = (column, key, value) => {
    const before = view.get(column, key);
    growth += value.length - (before?.length ?? -key.length);
    batch.put(column, key, value);
  };
  for (const [key, row] of readAllRows(view, "history")) {
    if (
      isEndRowKey(key) ||
      readSupersedingRevision(row) === 0 ||
      valueOfHistory(row).length <= inlineBytesMax
    )
      continue;
    put("history", endRowKey(key), encodeEndRow(readSupersedingRevision(row), UNPOOLED_ALLOCATOR));
    writeUint64(row, SUPERSEDING_FIELD, 0);
    put("history", key, row);
  }
  for (const [key, row] of readAllRows(view, "latest")) {
    if (hasSeparateValue(row) || valueBytesOfLatest(row) <= inlineBytesMax) continue;
    put(
      "history",
      historyKey(key, modRevisionOfLatest(row)),
      toHistoryRow(row, 0 as Revision, UNPOOLED_ALLOCATOR),
    );
    put("latest", key, toSeparateLatestRow(row));
  }
  return growth;
}

function readAllRows(view: ReadView, column: "latest" | "history"): [key: Uint8Array, row: Uint8Array][] {
  const copies: [Uint8Array, Uint8Array][] = [];
  using rows = view.scan(column, EMPTY_BYTES, undefined);
  for (let row = rows.next(); row !== undefined; row = rows.next())
    copies.push([copyBytes(row.key), copyBytes(row.value)]);
  return copies;
}
