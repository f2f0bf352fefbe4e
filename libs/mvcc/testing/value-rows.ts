import { modRevisionOfHistoryKey } from "../src/rows/history-row";
import { decodeHistoryVersion, decodeLatestVersion } from "../src/rows/stored-version";
import { UnreadValue } from "../src/model/unread-value";
import type { StoredVersion } from "../src/model/types";
import { isEndRowKey } from "../src/migrations/separate-values";

export { holdsValue } from "../src/rows/event-row";

/**
 * The key of the event row to which a row of `latest` or `history` refers; `undefined` if it refers to none.
 */
export function referredEventRow(
  column: "latest" | "history",
  key: Uint8Array,
  row: Uint8Array,
): Uint8Array | undefined {
  const { value } = column === "latest" ? decodeLatestVersion(key, row) : (pastVersion(key, row) ?? {});
  return value instanceof UnreadValue && value.column === "event" ? value.rowKey : undefined;
}

function pastVersion(key: Uint8Array, row: Uint8Array): StoredVersion | undefined {
  return isEndRowKey(key) ? undefined : decodeHistoryVersion(key, modRevisionOfHistoryKey(key), row);
}
