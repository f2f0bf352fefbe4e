/**
 * Upgrades the manifests of formats 1 to 3. Format 2 describes a backup that names its parent, and format 3
 * describes a part of a continuous backup. Formats 1 and 2 have the same fields and data. They differ only in
 * the number, which keeps older builds from reading format 2. Those builds treat two backups of the same
 * revision as equal.
 */
import * as z from "zod";
import { packTimestamps } from "../packed-timestamps";
import { parseHistoryFields } from "./lineage-blob";

/**
 * Tells apart backup histories that have the same cluster id, even if a backup's `lineage` blob is lost.
 * `mark` is the cluster's random nonce.
 */
export interface HistoryLabel {
  readonly mark: number | undefined;
  readonly rollbacks: number;
}

/**
 * Matches the history label, which format 2 appends to the manifest's `version` field as SemVer build
 * metadata.
 */
const HISTORY_LABEL_PATTERN = /\+history\.(\d{1,10})\.(\d{1,10})$/;

const nonNegativeInt = z.int().nonnegative();
const format1Or2ManifestSchema = z.looseObject({
  formatVersion: z.literal([1, 2]),
  version: z.string(),
  marks: z.array(z.strictObject({ time: nonNegativeInt, revision: nonNegativeInt })),
});
const format3ManifestSchema = z.looseObject({
  formatVersion: z.literal(3),
  id: z.string(),
  lineageText: z.string(),
});

/**
 * Converts the JSON of an old manifest to the current fields. Invalid JSON is returned unchanged, so that the
 * current schema rejects it.
 */
export function upgradeManifest(json: unknown): { readonly json: unknown; readonly label?: HistoryLabel } {
  const format = (json as { formatVersion?: unknown } | null)?.formatVersion;
  const format3Fields = format === 3 ? format3ManifestSchema.safeParse(json).data : undefined;
  if (format3Fields !== undefined) {
    const { lineageText, ...fields } = format3Fields;
    return { json: { ...fields, ...parseHistoryFields(lineageText, format3Fields.id) } };
  }
  const fields = format === 1 || format === 2 ? format1Or2ManifestSchema.safeParse(json).data : undefined;
  if (fields === undefined) return { json };
  const [, clusterNonce, rollbacks] = HISTORY_LABEL_PATTERN.exec(fields.version) ?? [];
  return {
    json: {
      ...fields,
      version: fields.version.replace(HISTORY_LABEL_PATTERN, ""),
      marks: packTimestamps(fields.marks),
    },
    ...(clusterNonce && { label: { mark: Number(clusterNonce) || undefined, rollbacks: Number(rollbacks) } }),
  };
}
