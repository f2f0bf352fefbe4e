const SIZE_UNITS = ["B", "KiB", "MiB", "GiB", "TiB"];
const TIME_UNITS = [
  ["days", 86_400],
  ["hours", 3600],
  ["minutes", 60],
] as const;

export function sizeText(bytes: number): string {
  const unitIndex = Math.min(SIZE_UNITS.length - 1, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  return unitIndex === 0
    ? `${Math.round(bytes)} B`
    : `${(bytes / 1024 ** unitIndex).toFixed(1)} ${SIZE_UNITS[unitIndex]!}`;
}

/**
 * Formats a duration as a whole number with a unit, such as "90 s" or "3 minutes". It uses the largest unit
 * in which the number is at least 2.
 */
export function durationText(seconds: number): string {
  const [unit, secondsPerUnit] = TIME_UNITS.find(([, unitSeconds]) => seconds >= 2 * unitSeconds) ?? ["s", 1];
  return `${Math.round(seconds / secondsPerUnit)} ${unit}`;
}

/** Formats a number for a table: rounded, with thousands separators. Numbers below 10 keep one decimal. */
export function numberText(value: number): string {
  return (value < 10 ? Math.round(value * 10) / 10 : Math.round(value)).toLocaleString("en-US");
}

export function percentText(part: number, total: number): string {
  return `${total === 0 ? 0 : Math.round((100 * part) / total)} %`;
}

/** Truncates a text that would not fit into a table, and appends an ellipsis. */
export function truncateText(text: string, lengthMax = 120): string {
  return text.length <= lengthMax ? text : `${text.slice(0, lengthMax)}…`;
}

/**
 * Formats a time in UTC, to the minute.
 *
 * @param unixMs A Unix time in milliseconds.
 */
export function formatUtcMinute(unixMs: number): string {
  return `${new Date(unixMs).toISOString().slice(0, 16).replace("T", " ")} UTC`;
}
