import { INITIAL_ACTIVE_COLUMN } from "../entry-columns";
import type { KeyValueStore } from "../key-value-store";
import { encodeIdentityRow, LOG_FORMAT, META_KEYS, encodeActiveColumnRow, type LogColumn } from "../log-rows";
import type { LogIdentity } from "../log-storage";

/**
 * Migrates a log from format 1 to format 2. Format 1 has all entries in the column `log`, which is also the
 * initial active column of format 2, so no entry moves. The migration is one atomic batch, so a crash leaves
 * either the old format or the new one.
 */
export function migrateLog(store: KeyValueStore<LogColumn>, identity: LogIdentity, format: number): void {
  if (format === LOG_FORMAT) return;
  const batch = store.batch();
  batch.put("meta", META_KEYS.identity, encodeIdentityRow(META_KEYS.identity, identity, LOG_FORMAT));
  batch.put("meta", META_KEYS.turn, encodeActiveColumnRow(META_KEYS.turn, INITIAL_ACTIVE_COLUMN));
  batch.write({ sync: true });
}
