/**
 * Reads the past events of a few keys without the values of all others.
 *
 * The column `event` is ordered by revision, so a watcher of one namespace would read the whole history of
 * the store. But `latest` and `history` are ordered by key, and have the same information: each version is a
 * put, and a version without a direct successor was deleted. So the events of a range with few rows are
 * reconstructed from its versions, and only their own values are read.
 *
 * That reads all rows of the range, however few events the caller takes. So the events are scanned first, and
 * the versions are tried only when the scan has met mostly other keys. An index of the events by key would
 * need neither, but would add a write to every put.
 */
import { binaryString, successorOf } from "@quorate/base";
import { KeyIntervals, NO_END } from "../model/key-intervals";
import { isSingleKey, upperBound } from "../model/key-range";
import type { Event, KeyRange, Revision, StoredVersion } from "../model/types";
import type { ReadView, Row } from "../model/view";
import { tombstone } from "../rows/event-row";
import {
  historyAfterPrefix,
  historyRowBytes,
  historyPrefix,
  historyHasValueReference,
  modRevisionOfHistoryKey,
  prefixOfHistoryKey,
  readSupersedingRevision,
  userKeyOfPrefix,
} from "../rows/history-row";
import { hasValueReference, modRevisionOfLatest, readValueReference } from "../rows/latest-row";
import { decodeHistoryVersion, decodeLatestVersion, withValues } from "../rows/stored-version";
import { readEvents } from "./event-log";
import type { RepeatedChangeTracker } from "./repeated-change-tracker";

/** The store whose events are read. */
export interface EventStore {
  readonly view: ReadView;
  readonly compactRevision: Revision;
  /**
   * Knows from which revision on no revision changes a key twice. Only the events of those revisions can be
   * reconstructed.
   */
  readonly repeatedChanges: RepeatedChangeTracker;
}

export interface RangeEventsLimits {
  /**
   * After the event scan has skipped this many events of other keys, the reader tries to reconstruct the
   * events from the versions in the requested ranges instead. Each matching event raises the threshold by a
   * few events.
   */
  readonly skippedEventsMin: number;
  /**
   * The maximum number of `latest` and `history` rows that are read to reconstruct events. If the ranges have
   * more rows, the event scan continues instead.
   */
  readonly rowsMax: number;
}

/** The default limits. Reading 4096 rows takes about 10 ms. */
const DEFAULT_LIMITS: RangeEventsLimits = { skippedEventsMin: 64, rowsMax: 4096 };
/** Each event in the requested ranges makes up for this many skipped events of other keys. */
const SKIPPED_EVENTS_PER_MATCH = 4;
/** Opening the two scans of a range takes as long as reading this many rows. */
const RANGE_COST_IN_ROWS = 32;
/**
 * The cost of scanning the events of one revision, measured in rows read. The cost is high, because the scan
 * may decode a large event row for only a few events.
 */
const REVISION_SCAN_COST_IN_ROWS = 200;
/**
 * A scan of the `history` column skips rows that were superseded before the first requested revision. After
 * this many such rows, it seeks to the next key instead of reading on. The number is high because a seek is
 * expensive: it discards the rows that the storage engine has read ahead, which can be as many as this. The
 * row limit doesn't count those discarded rows.
 */
const OLDER_ROWS_BEFORE_SEEK = 512;
/** A large row counts against the row limit as one extra row for each this many bytes. */
const BYTES_PER_EXTRA_ROW = 1024;
/** Values are read ahead up to these limits. One lookup of many rows costs less than one for each. */
const READ_AHEAD = { events: 128, bytes: 64 * 1024 };

/**
 * An event that was read, and whether its key is in the requested ranges. Events of other keys are yielded
 * too, so that the caller can count the work of reading them.
 */
export interface ScannedEvent {
  readonly event: Event;
  readonly isInRanges: boolean;
}

/**
 * Like {@link readEvents}, but may leave out the events outside `ranges`. If only one event of a revision is
 * inside the ranges, its sub-revision may be reported as 0.
 *
 * @param ranges The ranges must not overlap. `undefined` means all keys.
 * @param onWork Reports work that produces no event, measured in rows read.
 */
export function* readRangeEvents(
  { view, compactRevision, repeatedChanges }: EventStore,
  from: Pick<Event, "main" | "sub">,
  ranges: readonly KeyRange[] | undefined,
  onWork: (rows: number) => void,
  { skippedEventsMin, rowsMax }: RangeEventsLimits = DEFAULT_LIMITS,
): Generator<ScannedEvent, void, undefined> {
  const keyIntervals = ranges && toIntervals(ranges);
  const classify = (event: Event): ScannedEvent => ({
    event,
    isInRanges: keyIntervals?.has(binaryString(event.kv.key)) ?? true,
  });
  let mayTryReconstruction = ranges !== undefined;
  let skippedEventCount = 0;
  let reconstructed: { readonly changes: readonly ReconstructedChange[]; readonly at: Event } | undefined;
  for (const event of repeatedChanges.examine(readEvents(view, from.main, from.sub), from.main, from.sub)) {
    // Compaction may already have deleted the versions that were superseded at the compact revision.
    const areVersionsComplete = event.main > compactRevision && event.main >= repeatedChanges.repeatFreeFrom;
    if (mayTryReconstruction && skippedEventCount >= skippedEventsMin && areVersionsComplete) {
      mayTryReconstruction = false;
      const changeCollector = new RangeChangeCollector(view, event.main, rowsMax);
      const changes = changeCollector.collect(ranges!);
      onWork(changeCollector.readRows);
      reconstructed = changes && { changes, at: event };
      if (reconstructed !== undefined) break;
    }
    const scannedEvent = classify(event);
    skippedEventCount += scannedEvent.isInRanges ? -SKIPPED_EVENTS_PER_MATCH : 1;
    yield scannedEvent;
  }
  if (reconstructed === undefined) return;

  let pendingChanges: ReconstructedChange[] = [];
  let pendingBytes = 0;
  for (const [main, changes] of Map.groupBy(reconstructed.changes, (change) => change.main)) {
    const fromSub = main === reconstructed.at.main ? reconstructed.at.sub : 0;
    // Sub revisions are stored only in the rows that refer to a large value. Without sub revisions, the order
    // of several changes within one revision is unknown.
    const isOrderKnown =
      changes.every(({ sub }) => sub !== undefined) || (changes.length === 1 && fromSub === 0);
    for (const change of isOrderKnown ? changes.sort((a, b) => a.sub! - b.sub!) : []) {
      if ((change.sub ?? 0) < fromSub) continue;
      pendingBytes += change.version?.value.length ?? 0;
      pendingChanges.push(change);
      if (pendingChanges.length < READ_AHEAD.events && pendingBytes < READ_AHEAD.bytes) continue;
      yield* toEvents(view, pendingChanges);
      pendingChanges = [];
      pendingBytes = 0;
    }
    if (isOrderKnown) continue;
    yield* toEvents(view, pendingChanges);
    pendingChanges = [];
    pendingBytes = 0;
    onWork(REVISION_SCAN_COST_IN_ROWS);
    for (const event of readEvents(view, main, fromSub, main)) yield classify(event);
  }
  yield* toEvents(view, pendingChanges);
}

/** An event, as reconstructed from the versions of its key. */
interface ReconstructedChange {
  readonly main: Revision;
  readonly sub: number | undefined;
  readonly key: Uint8Array;
  /** The version that was put, or `undefined` for a delete. */
  readonly version: StoredVersion | undefined;
  /** The version that this change replaced or deleted, if the key existed. */
  superseded: StoredVersion | undefined;
}

/**
 * Reconstructs the changes of key ranges from the rows of the `latest` and `history` columns, starting at a
 * given revision.
 */
class RangeChangeCollector {
  readonly #changes: ReconstructedChange[] = [];
  /**
   * The oldest put of each key that was found so far. The versions of a key are read from the newest to the
   * oldest.
   */
  readonly #oldestPuts = new Map<string, ReconstructedChange>();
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

  /**
   * Collects the changes in the ranges, ordered by revision.
   *
   * @returns `undefined` if the ranges have too many rows, or rows of state format 2.
   */
  collect(ranges: readonly KeyRange[]): readonly ReconstructedChange[] | undefined {
    if (ranges.length * RANGE_COST_IN_ROWS > this.#rowsLeft) return undefined;
    this.#rowsLeft -= ranges.length * RANGE_COST_IN_ROWS;
    for (const range of ranges) {
      const to = exclusiveEnd(range);
      if (!isSingleKey(range) && this.#hasTooManyKeys(range.key, to)) return undefined;
      if (!this.#readLatest(range.key, to) || !this.#readHistory(range.key, to)) return undefined;
    }
    return this.#changes.sort((a, b) => a.main - b.main);
  }

  #hasTooManyKeys(from: Uint8Array, to: Uint8Array | undefined): boolean {
    const keyCount = this.view.countKeys?.(from, to, { readMax: this.#rowsLeft + 1 });
    return keyCount !== undefined && (keyCount.next !== undefined || keyCount.count > this.#rowsLeft);
  }

  #readLatest(from: Uint8Array, to: Uint8Array | undefined): boolean {
    using rows = this.view.scan("latest", from, to);
    for (let row = rows.next(); row !== undefined; row = rows.next()) {
      if (!this.#chargeRow(row)) return false;
      if (modRevisionOfLatest(row.value) < this.from) continue;
      const sub = hasValueReference(row.value) ? readValueReference(row.value).sub : undefined;
      this.#addPut(decodeLatestVersion(row.key, row.value), sub);
    }
    return true;
  }

  #readHistory(from: Uint8Array, to: Uint8Array | undefined): boolean {
    using rows = this.view.scan("history", historyPrefix(from), to && historyPrefix(to));
    let tooOldRowCount = 0;
    for (let row = rows.next(); row !== undefined; row = rows.next()) {
      const supersedingRevision = readSupersedingRevision(row.value);
      if (supersedingRevision === 0 || !this.#chargeRow(row)) return false;
      const prefix = prefixOfHistoryKey(row.key);
      if (supersedingRevision >= this.from) {
        const modRevision = modRevisionOfHistoryKey(row.key);
        const version = decodeHistoryVersion(userKeyOfPrefix(prefix), modRevision, row.value);
        this.#addSuperseded(version, supersedingRevision);
        const sub = historyHasValueReference(row.value) ? readValueReference(row.value).sub : undefined;
        if (modRevision >= this.from) this.#addPut(version, sub);
      } else tooOldRowCount += 1;
      if (tooOldRowCount < OLDER_ROWS_BEFORE_SEEK) continue;
      rows.seek(historyAfterPrefix(prefix));
      tooOldRowCount = 0;
    }
    return true;
  }

  /** Counts a row against the limit, and returns false if the limit is exceeded. */
  #chargeRow({ key, value }: Row): boolean {
    this.#rowsLeft -= 1 + Math.floor((key.length + value.length) / BYTES_PER_EXTRA_ROW);
    return this.#rowsLeft >= 0;
  }

  #addPut(version: StoredVersion, sub: number | undefined): void {
    const put = { main: version.modRevision, sub, key: version.key, version, superseded: undefined };
    this.#changes.push(put);
    this.#oldestPuts.set(binaryString(version.key), put);
  }

  #addSuperseded(superseded: StoredVersion, main: Revision): void {
    const { key } = superseded;
    const put = this.#oldestPuts.get(binaryString(key));
    if (put?.main === main) put.superseded = superseded;
    else this.#changes.push({ main, sub: undefined, key, version: undefined, superseded });
  }
}

function* toEvents(
  view: ReadView,
  changes: readonly ReconstructedChange[],
): Generator<ScannedEvent, void, undefined> {
  const putKeyValues = withValues(
    view,
    changes.flatMap(({ version }) => version ?? []),
  ).values();
  for (const { main, sub = 0, key, version, superseded } of changes) {
    const event: Event = {
      kind: version === undefined ? "delete" : "put",
      main,
      sub,
      kv: version === undefined ? tombstone(key, main) : putKeyValues.next().value!,
      supersededRevision: superseded?.modRevision ?? (0 as Revision),
      historyBytes: superseded === undefined ? 0 : historyRowBytes(key, superseded.value.length),
    };
    yield { event, isInRanges: true };
  }
}

/** The excluded end of a range; `undefined` if there is none. */
function exclusiveEnd(range: KeyRange): Uint8Array | undefined {
  return isSingleKey(range) ? successorOf(range.key) : upperBound(range);
}

function toIntervals(ranges: readonly KeyRange[]): KeyIntervals {
  const intervals = new KeyIntervals();
  for (const range of ranges) {
    const end = exclusiveEnd(range);
    intervals.add(binaryString(range.key), end === undefined ? NO_END : binaryString(end));
  }
  return intervals;
}
