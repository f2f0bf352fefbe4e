import { INITIAL_ACTIVE_COLUMN } from "../entry-columns";
import type { KeyValueStore } from "../key-value-store";
import { encodeIdentityRow, LOG_FORMAT, META_KEYS, encodeActiveColumnRow, type LogColumn } from "../log-rows";
import type { LogIdentity } from "../log-storage";

/**
 * Migrates a log of format 1, which has all its entries in the column `log`. That is a log of format 2 with
 * its initial active column, so no entry moves. One batch makes the change, so a crash leaves the old format
 * or the new one.
 */
export function migrateLog(store: KeyValueStore<LogColumn>, identity: LogIdentity, format: number): void {
  if (format === LOG_FORMAT) return;
  const batch = store.batch();
  batch.put("meta", META_KEYS.identity, encodeIdentityRow(META_KEYS.identity, identity, LOG_FORMAT));
  batch.put("meta", META_KEYS.turn, encodeActiveColumnRow(META_KEYS.turn, INITIAL_ACTIVE_COLUMN));
  batch.write({ sync: true });
}
