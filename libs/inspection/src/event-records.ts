import type { ClusterEvent, EventKind, RevisionTime } from "./timeline";

/**
 * An event of the cluster's timeline (its event log), in the form that members store and exchange. Records
 * with the same id merge like a CRDT: the result doesn't depend on the order of the merges.
 */
export interface EventRecord extends Pick<
  ClusterEvent,
  "id" | "time" | "kind" | "text" | "memberId" | "until"
> {
  /**
   * How often each process has seen the event. Set only if the record aggregates repeated occurrences. A
   * process increments only its own counter.
   */
  readonly counts?: Readonly<Record<string, number>> | undefined;
}

/**
 * States that the revisions from `first` to `last` were written between the times `earliest` and `latest`.
 * `earliest` is 0 if it is unknown.
 */
export type RevisionSpan = readonly [first: number, last: number, earliest: number, latest: number];

/**
 * A message to a member about the cluster's timeline (its event log). One message can both deliver events and
 * request events.
 */
export interface TimelineQuery {
  /** The sender's cluster id, in hexadecimal. A member of another cluster ignores the query. */
  readonly clusterId?: string | undefined;
  /** Revision ranges with the times at which they were written. The sender delivers them to the member. */
  readonly spans?: readonly RevisionSpan[] | undefined;
  /** The events that the sender delivers to the member. */
  readonly told?: readonly EventRecord[] | undefined;
  /** Requests the events whose last occurrence was at this time or later. */
  readonly since?: number | undefined;
  /** Requests the times at which these revisions were written. */
  readonly revisions?: readonly number[] | undefined;
  /**
   * The cursor from an earlier response. Another member sets this field to request all timeline changes since
   * that response.
   */
  readonly after?: TimelineCursor | undefined;
}

/** How far one member has replicated another member's timeline. */
export interface TimelineCursor {
  /**
   * Identifies the run of the other member's process. After a restart it differs, and replication starts
   * over.
   */
  readonly incarnation: number;
  /** The other member's count of timeline changes at the time of its last response. */
  readonly change: number;
  /** The last revision whose write time has been replicated. */
  readonly revision: number;
}

export interface TimelineResponse {
  readonly events?: readonly EventRecord[] | undefined;
  /** The times at which the requested revisions were written. */
  readonly times?: readonly RevisionTime[] | undefined;
  /** Revision ranges with the times at which they were written. */
  readonly spans?: readonly RevisionSpan[] | undefined;
  /** The position to pass as `after` in the next query, to get only later changes. */
  readonly cursor?: TimelineCursor | undefined;
}

/**
 * The maximum number of timeline events of each kind. The newest events are retained. The limit is per kind,
 * so that frequent events can't evict rare events.
 */
export const EVENTS_PER_KIND_MAX = 100;
/** Frequent events are aggregated into one record for each period of this length. */
export const AGGREGATION_PERIOD_MS = 10 * 60_000;
export const EVENT_TEXT_LENGTH_MAX = 300;

const WARNING_KINDS: ReadonlySet<EventKind> = new Set([
  "leader-lost",
  "member-down",
  "recovered",
  "writes-kept",
  "alarm-raised",
  "backup-failed",
  "backup-verification-failed",
  "quota-refusals",
] as const);
/**
 * The kinds of events that only users with the role root may see, because these events name keys, users and
 * backup targets.
 */
const ROOT_ONLY_KINDS: ReadonlySet<EventKind> = new Set([
  "backup",
  "backup-failed",
  "backup-verified",
  "backup-verification-failed",
  "quota-refusals",
] as const);

/** Returns the id of the aggregated event for the period that contains `time`. */
export function aggregatedEventId(name: string, time: number): string {
  return `${name}/${Math.floor(time / AGGREGATION_PERIOD_MS)}`;
}

/**
 * Merges two records of the same event. The text comes from the earlier record. For an event that aggregates
 * repeated occurrences, the text comes from the record with the latest occurrence.
 */
export function mergeEventRecord(a: EventRecord, b: EventRecord): EventRecord {
  const sortOrder = (b.until ?? 0) - (a.until ?? 0) || a.time - b.time || (a.text <= b.text ? -1 : 1);
  const preferred = sortOrder < 0 ? a : b;
  if (preferred.counts === undefined) return preferred;
  const counts = { ...a.counts };
  for (const [processKey, count] of Object.entries(b.counts ?? {}))
    counts[processKey] = Math.max(count, counts[processKey] ?? 0);
  return { ...preferred, time: Math.min(a.time, b.time), counts };
}

/**
 * Merges the event records of several members, and keeps only the newest `EVENTS_PER_KIND_MAX` events of each
 * kind. The result is sorted oldest first.
 */
export function mergeEventRecords(records: Iterable<EventRecord>): EventRecord[] {
  const byId = new Map<string, EventRecord>();
  for (const record of records) {
    const existing = byId.get(record.id);
    byId.set(record.id, existing === undefined ? record : mergeEventRecord(existing, record));
  }
  const sorted = [...byId.values()].sort((a, b) => a.time - b.time || (a.id < b.id ? -1 : 1));
  const remainingByKind = new Map<string, number>();
  for (const { kind } of sorted) remainingByKind.set(kind, (remainingByKind.get(kind) ?? 0) + 1);
  return sorted.filter(({ kind }) => {
    const newerCount = remainingByKind.get(kind)! - 1;
    remainingByKind.set(kind, newerCount);
    return newerCount < EVENTS_PER_KIND_MAX;
  });
}

/** Returns the events that a caller may see. */
export function visibleEvents(
  records: readonly EventRecord[],
  caller: { readonly isRoot: boolean },
): ClusterEvent[] {
  return records
    .filter(({ kind }) => caller.isRoot || !ROOT_ONLY_KINDS.has(kind))
    .map(({ id, time, kind, text, memberId, until, counts }) => {
      const count = counts && Object.values(counts).reduce((sum, processCount) => sum + processCount, 0);
      return {
        id,
        time,
        kind,
        level: WARNING_KINDS.has(kind) ? "warning" : "info",
        text: count !== undefined && count > 1 ? `${text} (${count} times)` : text,
        ...(memberId !== undefined && { memberId }),
        ...(count !== undefined && { count, until }),
      };
    });
}
