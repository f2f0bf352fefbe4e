/**
 * A backup records which cluster history it belongs to. Backups of formats 2 and 3 have no manifest fields
 * for that, and store it as a separate authenticated text. Format 2 has the text in the blob `lineage`, and
 * format 3 in the manifest's field `lineageText`. A corrupt text is ignored, and the backup is usable without
 * it.
 */
import * as z from "zod";
import type { BackupKey } from "../backup-key";
import { HISTORY_FIELDS, type BackupLineage } from "../lineage";
import { isSealValid } from "../seal";

const historyFieldsSchema = z.object(HISTORY_FIELDS);

/**
 * Decodes the `lineage` blob of a format 2 backup, which identifies the backup's cluster history.
 *
 * @param key The backup's encryption key. Without it, the blob of an encrypted backup is read but not
 *   authenticated, like its manifest.
 */
export function decodeLineageBlob(
  backup: { readonly id: string; readonly clusterId: bigint; readonly encryption: object | undefined },
  bytes: Uint8Array,
  key: BackupKey | undefined,
): BackupLineage {
  const [body = "", authenticationLine = ""] = Buffer.from(bytes).toString("utf8").split("\n");
  if ((backup.encryption === undefined || key !== undefined) && !isSealValid(body, authenticationLine, key))
    return {};
  const { lineage, ...otherFields } = historyFieldsSchema.parse(parseHistoryFields(body, backup.id));
  return lineage ? { ...otherFields, lineage: { ...lineage, clusterId: backup.clusterId } } : {};
}

/**
 * Converts the lineage text of an old backup into the history fields of a current manifest. The text's hash
 * or HMAC is not checked here.
 */
export function parseHistoryFields(text: string, id: string): object {
  const {
    format,
    backup: backupIdInText,
    branch,
    endDigest,
    keyCount,
    isLeaderless,
    ...lineage
  } = parseFirstLine(text);
  const fields = { lineage, branch, endDigest, keyCount, isLeaderless };
  return format === 1 && backupIdInText === id && historyFieldsSchema.safeParse(fields).success ? fields : {};
}

function parseFirstLine(text: string): Record<string, unknown> {
  try {
    return { ...(JSON.parse(text.split("\n")[0]!) as object) };
  } catch {
    return {};
  }
}
