/**
 * Reads the past events of a few keys without the values of all others.
 *
 * The column `event` is ordered by revision, so a watcher of one namespace would read the whole history of the store. But `latest` and
 * `history` are ordered by key, and their rows tell the same: each version is a put, and a version that no other one follows ends with a
 * delete. So the events of a range with few rows are made from its versions, and only their own values are read.
 *
 * That reads all rows of the range, however few events the caller takes. So the events are scanned first, and the versions are tried
 * only when the scan has met mostly other keys. An index of the events by key would need neither, but would add a write to every put.
 */
import { binaryString, successorOf } from "@quorate/base";
import { KeyIntervals, NO_END } from "../model/key-intervals";
import { isSingleKey, upperEndOf } from "../model/key-range";
import type { Event, KeyRange, Revision, StoredVersion } from "../model/types";
import type { ReadView, Row } from "../model/view";
import { tombstone } from "../rows/event-row";
import {
  historyAfterPrefix,
  historyBytesOf,
  historyPrefix,
  isReferringHistory,
  modOfHistoryKey,
  prefixOfHistoryKey,
  supersedingOf,
  userKeyOfPrefix,
} from "../rows/history-row";
import { isReferring, modOfLatest, referenceOf } from "../rows/latest-row";
import { versionInHistory, versionInLatest, withValues } from "../rows/stored-version";
import { readEvents } from "./event-log";
import type { SimpleRevisions } from "./simple-revisions";

/** The store whose events are read. */
export interface EventStore {
  readonly view: ReadView;
  readonly compactRevision: Revision;
  readonly simpleRevisions: SimpleRevisions;
}

export interface RangeEventsLimits {
  /** The versions are tried once the scan has met this many events of other keys, and several for each event of the ranges. */
  readonly skippedEventsMin: number;
  /** The scan goes on if the ranges have more rows. */
  readonly rowsMax: number;
}

/** Reading so many rows takes about 10 ms. */
const LIMITS: RangeEventsLimits = { skippedEventsMin: 64, rowsMax: 4096 };
const SKIPPED_PER_WANTED = 4;
/** Opening the two scans of a range takes as long as reading this many rows. */
const ROWS_PER_RANGE = 32;
/** The same for the scan of one revision, which may decode a large row for a few events. */
const ROWS_PER_REVISION = 200;
/**
 * Older versions are skipped by a seek only once for so many of them. A seek drops up to as many rows that the engine has read ahead, and
 * these aren't counted.
 */
const OLDER_ROWS_BEFORE_SEEK = 512;
/** A row counts once more for each time that it has this size. */
const ROW_BYTES = 1024;
/** Values are read ahead up to these limits. One lookup of many rows costs less than one for each. */
const READ_AHEAD = { events: 128, bytes: 64 * 1024 };

/** An event that was read. Those of other keys come too, because the caller must limit the work for them. */
export interface ReadEvent {
  readonly event: Event;
  readonly isWanted: boolean;
}

/**
 * Like {@link readEvents}, but may leave out the events outside `ranges`. An event that is the only wanted one of its revision may have
 * 0 in place of its sub revision.
 *
 * @param ranges They must not overlap. `undefined`: all keys.
 * @param worked Hears of the work that yields no event, counted in rows.
 */
export function* readRangeEvents(
  { view, compactRevision, simpleRevisions }: EventStore,
  from: Pick<Event, "main" | "sub">,
  ranges: readonly KeyRange[] | undefined,
  worked: (rows: number) => void,
  { skippedEventsMin, rowsMax }: RangeEventsLimits = LIMITS,
): Generator<ReadEvent, void, undefined> {
  const keys = ranges && intervalsOf(ranges);
  const marked = (event: Event): ReadEvent => ({
    event,
    isWanted: keys?.has(binaryString(event.kv.key)) ?? true,
  });
  let mayTry = ranges !== undefined;
  let skipped = 0;
  let found: { readonly changes: readonly Change[]; readonly at: Event } | undefined;
  for (const event of simpleRevisions.examine(readEvents(view, from.main, from.sub), from.main, from.sub)) {
    // The versions that ended at the compact revision may be deleted already.
    const areVersionsComplete = event.main > compactRevision && event.main >= simpleRevisions.from;
    if (mayTry && skipped >= skippedEventsMin && areVersionsComplete) {
      mayTry = false;
      const search = new RangeChanges(view, event.main, rowsMax);
      const changes = search.of(ranges!);
      worked(search.readRows);
      found = changes && { changes, at: event };
      if (found !== undefined) break;
    }
    const read = marked(event);
    skipped += read.isWanted ? -SKIPPED_PER_WANTED : 1;
    yield read;
  }
  if (found === undefined) return;

  let known: Change[] = [];
  let knownBytes = 0;
  for (const [main, changes] of Map.groupBy(found.changes, (change) => change.main)) {
    const fromSub = main === found.at.main ? found.at.sub : 0;
    // Only the row of a large value tells its sub revision.
    const isOrdered =
      changes.every(({ sub }) => sub !== undefined) || (changes.length === 1 && fromSub === 0);
    for (const change of isOrdered ? changes.sort((a, b) => a.sub! - b.sub!) : []) {
      if ((change.sub ?? 0) < fromSub) continue;
      knownBytes += change.version?.value.length ?? 0;
      if (known.push(change) < READ_AHEAD.events && knownBytes < READ_AHEAD.bytes) continue;
      yield* eventsOf(view, known);
      known = [];
      knownBytes = 0;
    }
    if (isOrdered) continue;
    yield* eventsOf(view, known);
    known = [];
    knownBytes = 0;
    worked(ROWS_PER_REVISION);
    for (const event of readEvents(view, main, fromSub, main)) yield marked(event);
  }
  yield* eventsOf(view, known);
}

/** An event, as the versions of its key tell it. */
interface Change {
  readonly main: Revision;
  readonly sub: number | undefined;
  readonly key: Uint8Array;
  /** `undefined`: it is a delete. */
  readonly version: StoredVersion | undefined;
  superseded: StoredVersion | undefined;
}

/** Finds the changes from a revision on in `latest` and `history`. */
class RangeChanges {
  readonly #changes: Change[] = [];
  /** The oldest put of each key that was found so far. The versions of a key are read from the newest to the oldest. */
  readonly #oldestPuts = new Map<string, Change>();
  #rowsLeft: number;

  constructor(
    private readonly view: ReadView,
    private readonly from: Revision,
    private readonly rowsMax: number,
  ) {
    this.#rowsLeft = rowsMax;
  }

  get readRows(): number {
    return this.rowsMax - Math.max(0, this.#rowsLeft);
  }

  /** @returns The changes by revision; `undefined` if the ranges have too many rows, or rows of state format 2. */
  of(ranges: readonly KeyRange[]): readonly Change[] | undefined {
    if (ranges.length * ROWS_PER_RANGE > this.#rowsLeft) return undefined;
    this.#rowsLeft -= ranges.length * ROWS_PER_RANGE;
    for (const range of ranges) {
      const to = endOf(range);
      if (!isSingleKey(range) && this.#hasTooManyKeys(range.key, to)) return undefined;
      if (!this.#readLatest(range.key, to) || !this.#readHistory(range.key, to)) return undefined;
    }
    return this.#changes.sort((a, b) => a.main - b.main);
  }

  #hasTooManyKeys(from: Uint8Array, to: Uint8Array | undefined): boolean {
    const counted = this.view.countKeys?.(from, to, { readMax: this.#rowsLeft + 1 });
    return counted !== undefined && (counted.next !== undefined || counted.count > this.#rowsLeft);
  }

  #readLatest(from: Uint8Array, to: Uint8Array | undefined): boolean {
    using rows = this.view.scan("latest", from, to);
    for (let row = rows.next(); row !== undefined; row = rows.next()) {
      if (!this.#hasRoomFor(row)) return false;
      if (modOfLatest(row.value) < this.from) continue;
      const sub = isReferring(row.value) ? referenceOf(row.value).sub : undefined;
      this.#addPut(versionInLatest(row.key, row.value), sub);
    }
    return true;
  }

  #readHistory(from: Uint8Array, to: Uint8Array | undefined): boolean {
    using rows = this.view.scan("history", historyPrefix(from), to && historyPrefix(to));
    let olderRows = 0;
    for (let row = rows.next(); row !== undefined; row = rows.next()) {
      const superseding = supersedingOf(row.value);
      if (superseding === 0 || !this.#hasRoomFor(row)) return false;
      const prefix = prefixOfHistoryKey(row.key);
      if (superseding >= this.from) {
        const mod = modOfHistoryKey(row.key);
        const version = versionInHistory(userKeyOfPrefix(prefix), mod, row.value);
        this.#addEnd(version, superseding);
        const sub = isReferringHistory(row.value) ? referenceOf(row.value).sub : undefined;
        if (mod >= this.from) this.#addPut(version, sub);
      } else olderRows += 1;
      if (olderRows < OLDER_ROWS_BEFORE_SEEK) continue;
      rows.seek(historyAfterPrefix(prefix));
      olderRows = 0;
    }
    return true;
  }

  #hasRoomFor({ key, value }: Row): boolean {
    this.#rowsLeft -= 1 + Math.floor((key.length + value.length) / ROW_BYTES);
    return this.#rowsLeft >= 0;
  }

  #addPut(version: StoredVersion, sub: number | undefined): void {
    const put = { main: version.modRevision, sub, key: version.key, version, superseded: undefined };
    this.#changes.push(put);
    this.#oldestPuts.set(binaryString(version.key), put);
  }

  #addEnd(superseded: StoredVersion, main: Revision): void {
    const { key } = superseded;
    const put = this.#oldestPuts.get(binaryString(key));
    if (put?.main === main) put.superseded = superseded;
    else this.#changes.push({ main, sub: undefined, key, version: undefined, superseded });
  }
}

function* eventsOf(view: ReadView, changes: readonly Change[]): Generator<ReadEvent, void, undefined> {
  const puts = withValues(
    view,
    changes.flatMap(({ version }) => version ?? []),
  ).values();
  for (const { main, sub = 0, key, version, superseded } of changes) {
    const event: Event = {
      kind: version === undefined ? "delete" : "put",
      main,
      sub,
      kv: version === undefined ? tombstone(key, main) : puts.next().value!,
      supersededRevision: superseded?.modRevision ?? (0 as Revision),
      historyBytes: superseded === undefined ? 0 : historyBytesOf(key, superseded.value.length),
    };
    yield { event, isWanted: true };
  }
}

/** The excluded end of a range; `undefined` if there is none. */
function endOf(range: KeyRange): Uint8Array | undefined {
  return isSingleKey(range) ? successorOf(range.key) : upperEndOf(range);
}

function intervalsOf(ranges: readonly KeyRange[]): KeyIntervals {
  const keys = new KeyIntervals();
  for (const range of ranges) {
    const end = endOf(range);
    keys.add(binaryString(range.key), end === undefined ? NO_END : binaryString(end));
  }
  return keys;
}
