/**
 * The recent events of a cluster. The timeline is available even without a quorum. Times are milliseconds
 * since 1970.
 */
export interface Timeline {
  /** When the timeline was built. */
  readonly time: number;
  /** The events, oldest first. */
  readonly events: readonly ClusterEvent[];
}

/** The kind of a timeline event. Later releases may add kinds. */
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
  /**
   * The event's id, which is the same on all members. One event can stand for several repeated occurrences.
   * Its id then stays the same while its count grows.
   */
  readonly id: string;
  /** When the event happened. For repeated occurrences, the time of the first one. */
  readonly time: number;
  readonly kind: EventKind;
  readonly level: "info" | "warning";
  /** A human-readable sentence that describes the event. It includes names and the number of occurrences. */
  readonly text: string;
  /** The id of the member that the event is about, in hexadecimal. */
  readonly memberId?: string | undefined;
  /**
   * How often the event happened between `time` and `until`. Set only if the event aggregates repeated
   * occurrences.
   */
  readonly count?: number | undefined;
  /** The time of the last occurrence. Set together with `count`. */
  readonly until?: number | undefined;
}

/** The interval in which a revision was written, by the leader's clock. */
export interface RevisionTime {
  readonly revision: number;
  readonly earliest: number;
  readonly latest: number;
}

/** The response to a query for the times of revisions. Revisions without a known time are left out. */
export interface RevisionTimes {
  readonly times: readonly RevisionTime[];
}

/** The maximum number of revisions whose write times one request may ask for. */
export const TIMED_REVISIONS_MAX = 1000;

/**
 * Returns since when a member has been down according to the timeline, or `undefined` if the timeline doesn't
 * show the member as down.
 */
export function downSince(events: readonly ClusterEvent[], memberId: string): number | undefined {
  const lastUpOrDownEvent = events.findLast(
    (event) => event.memberId === memberId && (event.kind === "member-down" || event.kind === "member-back"),
  );
  return lastUpOrDownEvent?.kind === "member-down" ? lastUpOrDownEvent.time : undefined;
}

/** Formats a time in ISO 8601, in UTC and to the second. */
export function formatUtcSecond(epochMs: number): string {
  return new Date(epochMs).toISOString().replace(/\.\d+Z$/, "Z");
}

/** Formats the midpoint of a revision's time interval, with its uncertainty: "2026-01-31T12:00:00Z ±1 s". */
export function revisionTimeText({ earliest, latest }: Pick<RevisionTime, "earliest" | "latest">): string {
  const midpoint = Math.round((earliest + latest) / 2000) * 1000;
  const uncertaintySeconds = Math.max(1, Math.max(midpoint - earliest, latest - midpoint) / 1000);
  const [unitSeconds, unit] = TIME_UNITS.find(([size]) => uncertaintySeconds >= 2 * size) ?? [1, "s"];
  return `${formatUtcSecond(midpoint)} ±${Math.ceil(uncertaintySeconds / unitSeconds)} ${unit}`;
}

/** Units of time with their length in seconds, longest first. */
const TIME_UNITS = [
  [86_400, "days"],
  [3600, "h"],
  [60, "min"],
] as const;
