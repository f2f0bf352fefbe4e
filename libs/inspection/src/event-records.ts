import type { ClusterEvent, EventKind, RevisionTime } from "./timeline";

/**
 * A timeline event as members store and exchange it. Records with the same id merge like a CRDT: in any
 * order, with the same result.
 */
export interface EventRecord extends Pick<
  ClusterEvent,
  "id" | "time" | "kind" | "text" | "memberId" | "until"
> {
  /** Only in an aggregated event: how often each process has seen it. A process raises only its own count. */
  readonly counts?: Readonly<Record<string, number>> | undefined;
}

/** The revisions from `first` to `last` were written between two times. `earliest` is 0 if it isn't known. */
export type RevisionSpan = readonly [first: number, last: number, earliest: number, latest: number];

/** A message to a member about the timeline. It can both deliver events and request them. */
export interface TimelineQuery {
  /** The sender's cluster id, in hexadecimal. A member of another cluster ignores the query. */
  readonly clusterId?: string | undefined;
  readonly spans?: readonly RevisionSpan[] | undefined;
  /** The events that the sender delivers to the member. */
  readonly told?: readonly EventRecord[] | undefined;
  /** Asks for the events that lasted until this time or later. */
  readonly since?: number | undefined;
  /** Asks for the times of these revisions. */
  readonly revisions?: readonly number[] | undefined;
  /** Set by another member, to request all that has changed since the response that had this cursor. */
  readonly after?: TimelineCursor | undefined;
}

/** How far one member has replicated another member's timeline. */
export interface TimelineCursor {
  readonly incarnation: number;
  readonly change: number;
  readonly revision: number;
}

export interface TimelineResponse {
  readonly events?: readonly EventRecord[] | undefined;
  readonly times?: readonly RevisionTime[] | undefined;
  readonly spans?: readonly RevisionSpan[] | undefined;
  readonly cursor?: TimelineCursor | undefined;
}

/**
 * How many events of each kind are retained, the newest ones. The limit is per kind, so that a frequent kind
 * can't evict a rare one.
 */
export const EVENTS_PER_KIND_MAX = 100;
/** Frequent events are aggregated into one record for each period of this length. */
export const AGGREGATION_PERIOD_MS = 10 * 60_000;
export const EVENT_TEXT_MAX = 300;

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
 * The kinds of events that only root may see. Like the details of an overview, they name keys, users and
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
 * Merges two records of one event. The earliest record supplies the text, but in an aggregated event the
 * latest occurrence does.
 */
export function mergeEventRecord(a: EventRecord, b: EventRecord): EventRecord {
  const order = (b.until ?? 0) - (a.until ?? 0) || a.time - b.time || (a.text <= b.text ? -1 : 1);
  const preferred = order < 0 ? a : b;
  if (preferred.counts === undefined) return preferred;
  const counts = { ...a.counts };
  for (const [counter, count] of Object.entries(b.counts ?? {}))
    counts[counter] = Math.max(count, counts[counter] ?? 0);
  return { ...preferred, time: Math.min(a.time, b.time), counts };
}

/**
 * Merges the records of several members, and drops the oldest of each kind beyond the limit. The result is
 * sorted oldest first.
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
      const count = counts && Object.values(counts).reduce((sum, each) => sum + each, 0);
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
