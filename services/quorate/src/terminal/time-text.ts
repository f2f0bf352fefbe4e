export function timeText(epochMs: number): string {
  return new Date(epochMs).toISOString();
}

/** Formats a time in ISO 8601 without milliseconds, for tables. */
export function secondText(epochMs: number): string {
  return timeText(epochMs).replace(/\.\d+/, "");
}
