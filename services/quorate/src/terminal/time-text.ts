export function timeText(time: number): string {
  return new Date(time).toISOString();
}

/** Formats a time in ISO 8601 without milliseconds, for tables. */
export function secondText(time: number): string {
  return timeText(time).replace(/\.\d+/, "");
}
