const SIZE_UNITS = ["B", "KiB", "MiB", "GiB", "TiB"];
const TIME_UNITS = [
  ["days", 86_400],
  ["hours", 3600],
  ["minutes", 60],
] as const;

export function sizeText(bytes: number): string {
  const unit = Math.min(SIZE_UNITS.length - 1, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  return unit === 0 ? `${Math.round(bytes)} B` : `${(bytes / 1024 ** unit).toFixed(1)} ${SIZE_UNITS[unit]!}`;
}

/** Formats a duration, rounded to the largest unit that fits into it twice. */
export function durationText(seconds: number): string {
  const [unit, length] = TIME_UNITS.find(([, unitSeconds]) => seconds >= 2 * unitSeconds) ?? ["s", 1];
  return `${Math.round(seconds / length)} ${unit}`;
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
 * @param time In milliseconds since 1970.
 */
export function formatUtcMinute(time: number): string {
  return `${new Date(time).toISOString().slice(0, 16).replace("T", " ")} UTC`;
}
