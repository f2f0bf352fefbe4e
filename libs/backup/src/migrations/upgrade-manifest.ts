/**
 * Returns the JSON of a manifest in today's form. Format 1 has the fields and the data of format 2. The higher number only kept out builds
 * that took two backups of one revision for equal.
 */
export function upgradeManifest(json: unknown): unknown {
  const isFormat1 = (json as { formatVersion?: unknown } | null)?.formatVersion === 1;
  return isFormat1 ? { ...(json as object), formatVersion: 2 } : json;
}
