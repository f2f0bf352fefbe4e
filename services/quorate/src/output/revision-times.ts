import { formatUtcSecond, revisionTimeText, type RevisionTime } from "@quorate/inspection";

/** Formats a revision's time for a table. Empty if the time is unknown. */
export function timeCell(time: RevisionTime | undefined): string {
  return time === undefined ? "" : revisionTimeText(time);
}

/**
 * Returns the JSON field with the earliest and latest time at which a revision can have been written. Empty
 * if the time is unknown.
 */
export function timeJson(time: RevisionTime | undefined): { time?: { earliest: string; latest: string } } {
  if (time === undefined) return {};
  return {
    time: { earliest: new Date(time.earliest).toISOString(), latest: new Date(time.latest).toISOString() },
  };
}

/**
 * Describes the period in which the given changes of keys were made. Returns `undefined` if the time of any
 * change is unknown.
 */
export function periodText(changes: readonly { readonly time?: RevisionTime }[]): string | undefined {
  const times = changes.flatMap(({ time }) => time ?? []);
  if (times.length === 0 || times.length < changes.length) return undefined;
  const earliest = times.reduce((earliestSoFar, time) => Math.min(earliestSoFar, time.earliest), Infinity);
  const latest = times.reduce((latestSoFar, time) => Math.max(latestSoFar, time.latest), 0);
  return `between ${formatUtcSecond(earliest)} and ${formatUtcSecond(Math.ceil(latest / 1000) * 1000)}`;
}
