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
 * Estimates the memory that a watcher uses in a fan-out. Its keys are stored three times: in its range, in
 * its grouping key `specText`, and in the message that created it.
 */
export function estimateWatcherBytes(range: KeyRange): number {
  const keyBytes =
    range instanceof PackedRange ? range.keyBytes : range.key.length + (range.rangeEnd?.length ?? 0);
  return 512 + 3 * keyBytes;
}

/** The `WatchHub`'s state for one watch stream, which carries the deliveries to one subscriber. */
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
  /** Reassembles large revisions from their parts. `undefined` if the subscriber accepts parts. */
  readonly joiner: PartJoiner | undefined;
  /** The sequence number of the subscriber's last command that has been executed. */
  commands = 0;
  /** The estimated memory use of the stream and its watchers. */
  bytes = 0;
  /** The progress that the last delivery reported to the subscriber. */
  reportedPosition: Pick<WatchDelivery, "commands" | "revision" | "behind"> = {
    commands: 0,
    revision: 0 as Revision,
    behind: [],
  };
  /**
   * `flow` (the client and its connection) serialized as a string, for use as a map key. The string is never
   * empty.
   */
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
 * One watcher of a watch stream.
 *
 * A synced watcher has been sent everything up to the hub's revision, and its `next` is only a lower bound.
 * For an unsynced watcher, `next` is exactly the revision that must be sent next. `next` never decreases.
 */
export class Watcher {
  /** The first revision that the watcher has not been sent completely. */
  #next: Revision;
  /**
   * Within the revision `next`, the events before this sub revision have been sent. The value is above 0 only
   * while a large revision is being sent in parts.
   */
  #sub: number;
  /** True if the watcher has been sent all events so far, and gets new events as they arrive. */
  synced = true;
  /**
   * True if the watcher is unsynced only because the event feed had a gap, or a batch that was too large. A
   * compaction ends such a watcher only if no raft node has retained the watcher's events.
   */
  wasSynced = false;
  /**
   * The last revision with several events that matched this watcher. Prevents collecting the watcher twice
   * for one revision.
   */
  lastMatchedRevision = 0;
  #specText: string | undefined;
  /** The spec of the first range. A gateway in the same process shares this object. */
  readonly spec: WatcherSpec & { readonly range: PackedRange };
  /**
   * The key ranges of a watcher that was merged from several: as requested, and without overlaps. `undefined`
   * for a watcher with a single range, to save the memory of these two arrays.
   */
  readonly #mergedRanges: Pick<Watcher, "requestedRanges" | "ranges"> | undefined;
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
    const requestedRanges =
      specs.length > 1 ? specs.map((mergedSpec) => PackedRange.of(mergedSpec.range)) : undefined;
    this.#mergedRanges = requestedRanges && { requestedRanges, ranges: withoutOverlaps(requestedRanges) };
    this.seen = seen;
    this.#next = next;
    this.#sub = sub;
  }

  /** The ranges as the subscriber requested them: one, or those of all merged watchers. */
  get requestedRanges(): readonly PackedRange[] {
    return this.#mergedRanges?.requestedRanges ?? [this.spec.range];
  }

  /**
   * The watched keys as disjoint ranges. Overlapping ranges would repeat events within one delivery item, and
   * flow control doesn't limit the size of a single item.
   */
  get ranges(): readonly PackedRange[] {
    return this.#mergedRanges?.ranges ?? [this.spec.range];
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
    // A merged watcher shares no items with other watchers.
    if (this.ranges.length > 1) return `merged ${this.number}`;
    const { prevKv, noPut, noDelete } = this.spec;
    return `${Number(prevKv)}${Number(noPut)}${Number(noDelete)} ${this.ranges[0]!.text}`;
  }

  /**
   * True if `event` passes the watcher's filters and is not before the watcher's position. The caller has
   * checked the key range.
   */
  wants(event: WatchEvent): boolean {
    return event.main >= this.#next && !(event.kind === "put" ? this.spec.noPut : this.spec.noDelete);
  }

  encodedEvent(event: WatchEvent): Uint8Array {
    return this.spec.prevKv ? event.bytes : event.bytes.subarray(0, event.headBytes);
  }
}
