import type { KeyRange, KeyValue, QuorateClient } from "@quorate/client";
import type { BackupChoice } from "../restore/restore-flags";
import { backupPages } from "./backup-pages";
import { UNDO_LIMITS } from "./undo-plan";
import type { ValueSpool } from "./value-spool";

export interface MissingKeys {
  /** The revision of the backup. */
  readonly revision: number;
  readonly keyValues: readonly KeyValue[];
  /** True if further keys are missing. */
  readonly more: boolean;
}

/** Returns the keys of a range that a backup has and the cluster lacks. @throws {CommandError} The backup can't be read. */
export async function missingKeys(
  choice: BackupChoice,
  range: KeyRange,
  client: QuorateClient,
  spool: ValueSpool,
): Promise<MissingKeys> {
  const keyValues: KeyValue[] = [];
  let [revision, bytes] = [0, 0];
  for await (const page of backupPages(choice, range, client)) {
    revision = page.revision;
    const current = await Promise.all(
      page.keyValues.map(({ key }) => client.range(key, { countOnly: true })),
    );
    for (const keyValue of page.keyValues.filter((_, at) => current[at]!.count === 0)) {
      if (keyValues.length >= UNDO_LIMITS.keys || bytes >= UNDO_LIMITS.bytes)
        return { revision, keyValues, more: true };
      keyValues.push(spool.keep(keyValue));
      bytes += keyValue.value.length;
    }
  }
  return { revision, keyValues, more: false };
}
