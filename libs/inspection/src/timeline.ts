/** What has happened to a cluster. It needs no majority. Times are milliseconds since 1970. */
export interface Timeline {
  readonly time: number;
  /** Oldest first. */
  readonly events: readonly ClusterEvent[];
}

/** Later builds may add kinds. */
export type EventKind =
  | "leader-elected"
  | "leader-lost"
  | "member-added"
  | "member-promoted"
  | "member-removed"
  | "member-started"
  | "member-down"
  | "member-back"
  | "healing"
  | "recovered"
  | "writes-kept"
  | "alarm-raised"
  | "alarm-cleared"
  | "compaction"
  | "backup"
  | "backup-failed"
  | "backup-verified"
  | "backup-verification-failed"
  | "quota-refusals";

/** An entry of the timeline. */
export interface ClusterEvent {
  /** The same on all members. A sum keeps its id while it grows. */
  readonly id: string;
  readonly time: number;
  readonly kind: EventKind;
  readonly level: "info" | "warning";
  /** A whole statement for people, with names and the count. */
  readonly text: string;
  /** The member that it is about, in hexadecimal. */
  readonly memberId?: string | undefined;
  /** Only in a sum: how often it happened between `time` and `until`. */
  readonly count?: number | undefined;
  readonly until?: number | undefined;
}

/** A revision was written between two times, by the leader's clock. */
export interface RevisionTime {
  readonly revision: number;
  readonly earliest: number;
  readonly latest: number;
}

/** The response to a question about revisions. Those without a known time are missing. */
export interface RevisionTimes {
  readonly times: readonly RevisionTime[];
}

/** One request asks for the times of this many revisions at most. */
export const TIMED_REVISIONS_MAX = 1000;

/** Returns since when a member hasn't answered; `undefined` if the timeline doesn't have it as down. */
export function downSince(events: readonly ClusterEvent[], memberId: string): number | undefined {
  const last = events.findLast(
    (event) => event.memberId === memberId && (event.kind === "member-down" || event.kind === "member-back"),
  );
  return last?.kind === "member-down" ? last.time : undefined;
}

/** In UTC, to the second. */
export function clockText(time: number): string {
  return new Date(time).toISOString().replace(/\.\d+Z$/, "Z");
}

/** Returns the middle of the time, and how far off it may be: "2026-01-31T12:00:00Z ±1 s". */
export function revisionTimeText({ earliest, latest }: Pick<RevisionTime, "earliest" | "latest">): string {
  const middle = Math.round((earliest + latest) / 2000) * 1000;
  const seconds = Math.max(1, Math.max(middle - earliest, latest - middle) / 1000);
  const [size, unit] = UNITS.find(([size]) => seconds >= 2 * size) ?? [1, "s"];
  return `${clockText(middle)} ±${Math.ceil(seconds / size)} ${unit}`;
}

const UNITS = [
  [86_400, "days"],
  [3600, "h"],
  [60, "min"],
] as const;
