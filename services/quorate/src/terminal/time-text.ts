export function isoTimeText(epochMs: number): string {
  return new Date(epochMs).toISOString();
}

/** Formats a time in ISO 8601 without milliseconds, for tables. */
export function isoTimeWithoutMs(epochMs: number): string {
  return isoTimeText(epochMs).replace(/\.\d+/, "");
}
