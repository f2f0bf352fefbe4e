/**
 * Formats 2 and 3 have no fields for the history. It is a sealed text of its own: in format 2 the blob `lineage`, and in format 3 the manifest's
 * field `lineageText`. A text that is corrupt tells nothing, and the backup is whole without it.
 */
import * as z from "zod";
import type { BackupKey } from "../backup-key";
import { HISTORY_FIELDS, type BackupLineage } from "../lineage";
import { isSealed } from "../seal";

const history = z.object(HISTORY_FIELDS);

/** @param key That of the backup. Without it the blob of an encrypted backup is read but not authenticated, like its manifest. */
export function decodeLineageBlob(
  of: { readonly id: string; readonly clusterId: bigint; readonly encryption: object | undefined },
  bytes: Uint8Array,
  key: BackupKey | undefined,
): BackupLineage {
  const [body = "", seal = ""] = Buffer.from(bytes).toString("utf8").split("\n");
  if ((of.encryption === undefined || key !== undefined) && !isSealed(body, seal, key)) return {};
  const { lineage, ...rest } = history.parse(historyFieldsIn(body, of.id));
  return lineage ? { ...rest, lineage: { ...lineage, clusterId: of.clusterId } } : {};
}

/** Returns the JSON that a manifest of today would have for the text of this backup. It checks no seal. */
export function historyFieldsIn(text: string, id: string): object {
  const { format, backup, branch, endDigest, keyCount, isLeaderless, ...lineage } = jsonIn(text);
  const fields = { lineage, branch, endDigest, keyCount, isLeaderless };
  return format === 1 && backup === id && history.safeParse(fields).success ? fields : {};
}

function jsonIn(text: string): Record<string, unknown> {
  try {
    return { ...(JSON.parse(text.split("\n")[0]!) as object) };
  } catch {
    return {};
  }
}
