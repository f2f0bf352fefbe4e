export function timeText(time: number): string {
  return new Date(time).toISOString();
}

/** For tables, which need no milliseconds. */
export function secondText(time: number): string {
  return timeText(time).replace(/\.\d+/, "");
}
