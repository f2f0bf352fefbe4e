/**
 * Reads the manifests of formats 1 to 3. Format 2 is that of a chain, and format 3 that of a stream. Format 1
 * has the fields and the data of format 2: the higher number only kept out builds that took two backups of
 * one revision for equal.
 */
import * as z from "zod";
import { packTimestamps } from "../packed-timestamps";
import { parseHistoryFields } from "./lineage-blob";

/** Tells apart the histories of one cluster id, even if the blob `lineage` is lost. */
export interface HistoryLabel {
  readonly mark: number | undefined;
  readonly rollbacks: number;
}

/** Format 2 has the label at the end of its field `version`, as SemVer's build metadata. */
const LABEL = /\+history\.(\d{1,10})\.(\d{1,10})$/;

const count = z.int().nonnegative();
const chainManifestSchema = z.looseObject({
  formatVersion: z.literal([1, 2]),
  version: z.string(),
  marks: z.array(z.strictObject({ time: count, revision: count })),
});
const streamManifestSchema = z.looseObject({
  formatVersion: z.literal(3),
  id: z.string(),
  lineageText: z.string(),
});

/**
 * Returns the JSON of a manifest with today's fields. What is invalid stays as it is, and today's schema
 * refuses it.
 */
export function upgradeManifest(json: unknown): { readonly json: unknown; readonly label?: HistoryLabel } {
  const format = (json as { formatVersion?: unknown } | null)?.formatVersion;
  const streamFields = format === 3 ? streamManifestSchema.safeParse(json).data : undefined;
  if (streamFields !== undefined) {
    const { lineageText, ...fields } = streamFields;
    return { json: { ...fields, ...parseHistoryFields(lineageText, streamFields.id) } };
  }
  const fields = format === 1 || format === 2 ? chainManifestSchema.safeParse(json).data : undefined;
  if (fields === undefined) return { json };
  const [, mark, rollbacks] = LABEL.exec(fields.version) ?? [];
  return {
    json: { ...fields, version: fields.version.replace(LABEL, ""), marks: packTimestamps(fields.marks) },
    ...(mark && { label: { mark: Number(mark) || undefined, rollbacks: Number(rollbacks) } }),
  };
}
