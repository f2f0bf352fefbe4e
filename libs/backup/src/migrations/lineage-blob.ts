/**
 * Formats 2 and 3 have no manifest fields for the history. They store it as a separate authenticated text:
 * format 2 in the blob `lineage`, and format 3 in the manifest's field `lineageText`. A corrupt text is
 * ignored, and the backup is usable without it.
 */
import * as z from "zod";
import type { BackupKey } from "../backup-key";
import { HISTORY_FIELDS, type BackupLineage } from "../lineage";
import { isSealValid } from "../seal";

const history = z.object(HISTORY_FIELDS);

/**
 * @param key That of the backup. Without it the blob of an encrypted backup is read but not authenticated,
 *   like its manifest.
 */
export function decodeLineageBlob(
  backup: { readonly id: string; readonly clusterId: bigint; readonly encryption: object | undefined },
  bytes: Uint8Array,
  key: BackupKey | undefined,
): BackupLineage {
  const [body = "", seal = ""] = Buffer.from(bytes).toString("utf8").split("\n");
  if ((backup.encryption === undefined || key !== undefined) && !isSealValid(body, seal, key)) return {};
  const { lineage, ...rest } = history.parse(parseHistoryFields(body, backup.id));
  return lineage ? { ...rest, lineage: { ...lineage, clusterId: backup.clusterId } } : {};
}

/** Returns the JSON that a manifest of today would have for the text of this backup. It checks no seal. */
export function parseHistoryFields(text: string, id: string): object {
  const { format, backup, branch, endDigest, keyCount, isLeaderless, ...lineage } = parseFirstLine(text);
  const fields = { lineage, branch, endDigest, keyCount, isLeaderless };
  return format === 1 && backup === id && history.safeParse(fields).success ? fields : {};
}

function parseFirstLine(text: string): Record<string, unknown> {
  try {
    return { ...(JSON.parse(text.split("\n")[0]!) as object) };
  } catch {
    return {};
  }
}
