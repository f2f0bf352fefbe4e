import type { KeyRange, Revision } from "@quorate/mvcc";
import { DeliveryQueue } from "./delivery-queue";
import { PackedRange, withoutOverlaps } from "./packed-range";
import { PartJoiner } from "./part-joiner";
import type {
  EventPosition,
  StreamId,
  StreamFlow,
  WatchDelivery,
  WatcherNumber,
  WatcherSpec,
  WatchEvent,
} from "./types";

/**
 * Estimates the memory that a watcher uses in the hub. Its keys are stored three times: in its range, in
 * `specText`, and in the message that created it.
 */
export function estimateWatcherBytes(range: KeyRange): number {
  const keyBytes =
    range instanceof PackedRange ? range.keyBytes : range.key.length + (range.rangeEnd?.length ?? 0);
  return 512 + 3 * keyBytes;
}

/** The hub's state of one stream. */
export class HubStream {
  readonly watchers = new Map<WatcherNumber, Watcher>();
  /** The watchers that have not been sent everything yet. */
  readonly unsynced = new Set<Watcher>();
  readonly queue: DeliveryQueue;
  /**
   * The watcher that has received some parts of a revision but not all. No other watcher of the stream gets
   * parts meanwhile.
   */
  partialWatcher: Watcher | undefined;
  /** Set if the subscriber accepts only complete revisions. */
  readonly joiner: PartJoiner | undefined;
  /** The number of the last command carried out. */
  commands = 0;
  /** The memory of the stream and its watchers. */
  bytes = 0;
  /** The position that the last delivery reported. */
  reportedPosition: Pick<WatchDelivery, "commands" | "revision" | "behind"> = {
    commands: 0,
    revision: 0 as Revision,
    behind: [],
  };
  /** The flow as a string: equal for the streams of one flow, and never empty. */
  readonly connection: string;

  constructor(
    readonly id: StreamId,
    readonly flow: StreamFlow,
    options: { readonly windowBytes: number; readonly deliveriesMax: number; readonly takesParts: boolean },
  ) {
    this.connection = JSON.stringify(flow);
    this.queue = new DeliveryQueue(options);
    this.joiner = options.takesParts ? undefined : new PartJoiner();
  }
}

/**
 * One watcher of a stream.
 *
 * While it is synced, it has been sent everything up to the hub's revision, and `next` is only a lower bound.
 * While it is unsynced, `next` is exactly the revision that it must be sent next. `next` never falls.
 */
export class Watcher {
  #next: Revision;
  /**
   * Events of `next` before this sub revision were sent. Above 0 only while a large revision is sent in
   * parts.
   */
  #sub: number;
  synced = true;
  /**
   * True if the watcher is unsynced only because the feed had a gap, or a batch that was too large. A
   * compaction then ends it only if no node has retained its events.
   */
  wasSynced = false;
  /** The last revision with several events that this watcher has matched. */
  lastMatchedRevision = 0;
  #specText: string | undefined;
  /** The spec of the first range. A gateway in the same process shares this object. */
  readonly spec: WatcherSpec & { readonly range: PackedRange };
  /** Only set for merged watchers, because each list takes memory. */
  readonly #merged: Pick<Watcher, "requestedRanges" | "ranges"> | undefined;
  /** The newest revision that the subscriber had seen when it created the watcher. */
  readonly seen: Revision;

  constructor(
    readonly stream: HubStream,
    readonly number: WatcherNumber,
    /** One spec for each merged range; at least one. */
    specs: readonly WatcherSpec[],
    seen: Revision,
    next: Revision,
    sub = 0,
  ) {
    const spec = specs[0]!;
    const range = PackedRange.of(spec.range);
    this.spec = range === spec.range ? (spec as Watcher["spec"]) : { ...spec, range };
    const requested = specs.length > 1 ? specs.map((each) => PackedRange.of(each.range)) : undefined;
    this.#merged = requested && { requestedRanges: requested, ranges: withoutOverlaps(requested) };
    this.seen = seen;
    this.#next = next;
    this.#sub = sub;
  }

  /** The ranges as the subscriber requested them: one, or those of all merged watchers. */
  get requestedRanges(): readonly PackedRange[] {
    return this.#merged?.requestedRanges ?? [this.spec.range];
  }

  /**
   * The same keys in ranges that don't overlap. Overlaps would repeat events within one item, whose size no
   * window limits.
   */
  get ranges(): readonly PackedRange[] {
    return this.#merged?.ranges ?? [this.spec.range];
  }

  get next(): Revision {
    return this.#next;
  }

  get sub(): number {
    return this.#sub;
  }

  advance(next: Revision): void {
    if (next <= this.#next) return;
    this.#next = next;
    this.#sub = 0;
  }

  advanceTo({ main, sub }: EventPosition): void {
    this.advance(main);
    if (main === this.#next && sub > this.#sub) this.#sub = sub;
  }

  /** A grouping key: equal for watchers that get the same events with the same fields. */
  get specText(): string {
    return (this.#specText ??= this.#describeSpec());
  }

  #describeSpec(): string {
    if (this.ranges.length > 1) return `merged ${this.number}`; // it shares no items with other watchers
    const { prevKv, noPut, noDelete } = this.spec;
    return `${Number(prevKv)}${Number(noPut)}${Number(noDelete)} ${this.ranges[0]!.text}`;
  }

  /** Whether the watcher gets `event`, whose key is in its range. */
  wants(event: WatchEvent): boolean {
    return event.main >= this.#next && !(event.kind === "put" ? this.spec.noPut : this.spec.noDelete);
  }

  encodedEvent(event: WatchEvent): Uint8Array {
    return this.spec.prevKv ? event.bytes : event.bytes.subarray(0, event.headBytes);
  }
}
