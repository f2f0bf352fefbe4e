import { spanContains, type Change, type KeySpan, type Version } from "./history";
import { applyEffects, versionFactoryAt } from "./naive-contents";
import { reportViolation } from "./violation";

/** An event as a client received it. */
export interface SeenEvent {
  readonly revision: number;
  readonly key: string;
  /** `undefined` for a delete. */
  readonly value?: string;
  readonly lease?: string;
  /** 0 for a delete, like the version. */
  readonly createRevision: number;
  readonly version: number;
  /** The previous version, if it was requested and exists. */
  readonly previous?: Version;
  /** The number of the response that contained it. */
  readonly response: number;
}

/** One watcher of a stream, from its creation until the watcher or the stream ended. */
export interface WatchRecord {
  readonly client: number;
  readonly span: KeySpan;
  readonly prevKv: boolean;
  readonly noPut: boolean;
  readonly noDelete: boolean;
  /** The requested start revision; 0 means "from now on". */
  readonly start: number;
  /** The revision in the response to its creation. `undefined` until there is a response. */
  createdRevision?: number;
  readonly events: SeenEvent[];
  /** The progress notifications, each with the number of events that came before it. */
  readonly progress: { readonly revision: number; readonly after: number }[];
  /** The compact revision, if compaction has ended the watcher. */
  compactRevision?: number;
  /** True if the watcher was still served at the end of the run. */
  isLast: boolean;
}

/** A change with the versions that a watcher may receive. */
interface ExpectedEvent {
  readonly change: Change;
  /** `undefined` for a delete. */
  readonly now: Version | undefined;
  /** The version before this revision. */
  readonly before: Version | undefined;
}

/**
 * Checks the events of all watchers against `log`, which has all changes in order. Covers etcd's guarantees:
 * filter, ordered, unique, reliable, atomic, bookmarkable, resumable, is-create and prev-kv.
 *
 * @param compactRevision The last compact revision of the store. Previous versions up to there may be
 *   missing.
 * @throws {HistoryViolation}
 */
export function checkWatches(
  records: readonly WatchRecord[],
  log: readonly Change[],
  compactRevision: number,
): void {
  const expected = expectedEventsOf(log);
  for (const record of records) checkWatch(record, expected, compactRevision);
}

function checkWatch(record: WatchRecord, log: readonly ExpectedEvent[], compactRevision: number): void {
  const { events, start, createdRevision } = record;
  if (createdRevision === undefined) {
    if (events.length + record.progress.length > 0)
      reportViolation("a watcher was served before it was created", record);
    return;
  }
  const matching = log.filter(({ change }) => matchesWatcher(record, change));
  // Without a start revision, a watcher starts at or before the revision in the response to its creation. It
  // must get all later changes.
  const first = start > 0 ? start : Math.min(createdRevision + 1, events[0]?.revision ?? Infinity);
  const expected = matching.filter(({ change }) => change.revision >= first);
  events.forEach((event, index) => {
    const expectedEvent = expected[index];
    if (expectedEvent === undefined || !isSame(event, expectedEvent.change))
      reportViolation("a watcher got another event than the next one", {
        watcher: summarizeWatcher(record),
        at: index,
        event,
        should: expectedEvent,
      });
    checkVersions(record, event, expectedEvent, compactRevision);
    const next = events[index + 1];
    if (next !== undefined && next.revision === event.revision && next.response !== event.response)
      reportViolation("a revision was split", { watcher: summarizeWatcher(record), event, next });
  });
  // A watcher gets either all events of a revision or none.
  const last = events.at(-1);
  if (last !== undefined && expected[events.length]?.change.revision === last.revision)
    reportViolation("a revision is incomplete", { watcher: summarizeWatcher(record), last });
  checkProgress(record, expected);
  if (record.compactRevision !== undefined) {
    const reached = Math.max(first, (last?.revision ?? 0) + 1);
    if (reached >= record.compactRevision)
      reportViolation("compaction ended a watcher that needed no compacted events", {
        watcher: summarizeWatcher(record),
        reached,
      });
  }
  if (record.isLast && events.length < expected.length)
    reportViolation("a watcher did not get all events in the end", {
      watcher: summarizeWatcher(record),
      missing: expected[events.length],
    });
}

/** All matching events up to a progress revision must come before the progress message. */
function checkProgress(record: WatchRecord, expected: readonly ExpectedEvent[]): void {
  let progressed = 0;
  for (const { revision, after } of record.progress) {
    const next = expected[after];
    if (next !== undefined && next.change.revision <= revision)
      reportViolation("progress overtook an event", { watcher: summarizeWatcher(record), revision, next });
    if (revision < record.start)
      reportViolation("progress before the start revision", { watcher: summarizeWatcher(record), revision });
    if (revision < progressed)
      reportViolation("progress went back", { watcher: summarizeWatcher(record), revision, progressed });
    progressed = revision;
  }
}

function checkVersions(
  record: WatchRecord,
  event: SeenEvent,
  expectedEvent: ExpectedEvent,
  compactRevision: number,
): void {
  const { now, before } = expectedEvent;
  if (event.createRevision !== (now?.createRevision ?? 0) || event.version !== (now?.version ?? 0))
    reportViolation("an event has a wrong create revision or version", {
      watcher: summarizeWatcher(record),
      event,
      should: expectedEvent,
    });
  const { previous } = event;
  if (!record.prevKv && previous !== undefined)
    reportViolation("a previous version was not requested", { watcher: summarizeWatcher(record), event });
  // If the revision itself created the key, there is no previous version, even if the key existed and was
  // deleted in the same revision.
  const expected = now?.createRevision === event.revision ? undefined : before;
  if (!record.prevKv || isSameVersion(previous, expected)) return;
  // Compaction may have deleted the previous version, even right after the event.
  if (previous === undefined && event.revision - 1 < compactRevision) return;
  reportViolation("a previous version is wrong", { watcher: summarizeWatcher(record), event, expected });
}

function matchesWatcher({ span, noPut, noDelete }: WatchRecord, { key, value }: Change): boolean {
  if (value === undefined ? noDelete : noPut) return false;
  return spanContains(span, key);
}

function isSame(event: SeenEvent, change: Change): boolean {
  return (
    event.revision === change.revision &&
    event.key === change.key &&
    event.value === change.value &&
    event.lease === change.lease
  );
}

function isSameVersion(a: Version | undefined, b: Version | undefined): boolean {
  return a?.value === b?.value && a?.modRevision === b?.modRevision && a?.version === b?.version;
}

/** Identifies a watcher, without all its events. */
function summarizeWatcher({ client, span, start, createdRevision, events }: WatchRecord): object {
  return { client, span, start, createdRevision, events: events.length };
}

function expectedEventsOf(log: readonly Change[]): ExpectedEvent[] {
  const contents = new Map<string, Version>();
  return [...Map.groupBy(log, ({ revision }) => revision)].flatMap(([revision, changes]) => {
    const stamp = versionFactoryAt(revision);
    const before = changes.map(({ key }) => contents.get(key));
    return changes.map((change, index) => {
      applyEffects(contents, [change], stamp);
      return { change, now: contents.get(change.key), before: before[index] };
    });
  });
}
