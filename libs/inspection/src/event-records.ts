import type { ClusterEvent, EventKind, RevisionTime } from "./timeline";

/** An event as members keep and exchange it. Records with the same id can be merged in any order, with the same result. */
export interface EventRecord extends Pick<
  ClusterEvent,
  "id" | "time" | "kind" | "text" | "memberId" | "until"
> {
  /** Only in a sum: what each process has counted. Only that process raises its count. */
  readonly counts?: Readonly<Record<string, number>> | undefined;
}

/** The revisions from `first` to `last` were written between two times. `earliest` is 0 if it isn't known. */
export type RevisionSpan = readonly [first: number, last: number, earliest: number, latest: number];

/** What a process tells a member, and asks it, about the timeline. */
export interface TimelineQuery {
  /** In hexadecimal. A member of another cluster ignores the query. */
  readonly clusterId?: string | undefined;
  readonly spans?: readonly RevisionSpan[] | undefined;
  readonly told?: readonly EventRecord[] | undefined;
  /** Asks for the events that lasted until this time or later. */
  readonly since?: number | undefined;
  /** Asks for the times of these revisions. */
  readonly revisions?: readonly number[] | undefined;
  /** Another member asks for all that is new since the response with this cursor. */
  readonly after?: TimelineCursor | undefined;
}

export interface TimelineCursor {
  readonly incarnation: number;
  readonly change: number;
  readonly revision: number;
}

export interface TimelineAnswer {
  readonly events?: readonly EventRecord[] | undefined;
  readonly times?: readonly RevisionTime[] | undefined;
  readonly spans?: readonly RevisionSpan[] | undefined;
  readonly cursor?: TimelineCursor | undefined;
}

/** The newest events of each kind are kept. So no kind can push out another. */
export const EVENTS_PER_KIND_MAX = 100;
/** What happens often is summed up over periods of this length. */
export const SUM_MS = 10 * 60_000;
export const EVENT_TEXT_MAX = 300;

const WARNINGS: ReadonlySet<EventKind> = new Set([
  "leader-lost",
  "member-down",
  "recovered",
  "writes-kept",
  "alarm-raised",
  "backup-failed",
  "backup-verification-failed",
  "quota-refusals",
] as const);
/** These name keys, users and the places of backups, like the details of an overview. */
const ONLY_FOR_ROOT: ReadonlySet<EventKind> = new Set([
  "backup",
  "backup-failed",
  "backup-verified",
  "backup-verification-failed",
  "quota-refusals",
] as const);

/** Returns the id of the sum to which something at `time` belongs. */
export function sumId(name: string, time: number): string {
  return `${name}/${Math.floor(time / SUM_MS)}`;
}

/** The first witness tells an event. A sum has the text of its latest part. */
export function mergedRecord(a: EventRecord, b: EventRecord): EventRecord {
  const order = (b.until ?? 0) - (a.until ?? 0) || a.time - b.time || (a.text <= b.text ? -1 : 1);
  const best = order < 0 ? a : b;
  if (best.counts === undefined) return best;
  const counts = { ...a.counts };
  for (const [counter, count] of Object.entries(b.counts ?? {}))
    counts[counter] = Math.max(count, counts[counter] ?? 0);
  return { ...best, time: Math.min(a.time, b.time), counts };
}

/** Merges the records of several members, and drops the oldest beyond the limit. Oldest first. */
export function mergedRecords(records: Iterable<EventRecord>): EventRecord[] {
  const byId = new Map<string, EventRecord>();
  for (const record of records) {
    const known = byId.get(record.id);
    byId.set(record.id, known === undefined ? record : mergedRecord(known, record));
  }
  const sorted = [...byId.values()].sort((a, b) => a.time - b.time || (a.id < b.id ? -1 : 1));
  const left = new Map<string, number>();
  for (const { kind } of sorted) left.set(kind, (left.get(kind) ?? 0) + 1);
  return sorted.filter(({ kind }) => left.set(kind, left.get(kind)! - 1).get(kind)! < EVENTS_PER_KIND_MAX);
}

/** Returns the events that a caller may see. */
export function eventsOf(
  records: readonly EventRecord[],
  caller: { readonly isRoot: boolean },
): ClusterEvent[] {
  return records
    .filter(({ kind }) => caller.isRoot || !ONLY_FOR_ROOT.has(kind))
    .map(({ id, time, kind, text, memberId, until, counts }) => {
      const count = counts && Object.values(counts).reduce((sum, each) => sum + each, 0);
      return {
        id,
        time,
        kind,
        level: WARNINGS.has(kind) ? "warning" : "info",
        text: count !== undefined && count > 1 ? `${text} (${count} times)` : text,
        ...(memberId !== undefined && { memberId }),
        ...(count !== undefined && { count, until }),
      };
    });
}
