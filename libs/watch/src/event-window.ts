import { invariant } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import { endOfRevision } from "./replay";
import type { WatchEvent } from "./types";

/**
 * An in-memory cache of the newest watch events, without gaps from `start` to `revision`. Watchers that are
 * slightly behind are served from this cache, without a request to a raft node.
 */
export class EventWindow {
  #events: WatchEvent[] = [];
  /**
   * The index in `#events` of the oldest cached event. Earlier events are already dropped, and are removed
   * from the array in batches.
   */
  #headIndex = 0;
  #bytes = 0;
  /** The memory of the dropped events that are still in `#events`. */
  #droppedBytes = 0;
  #firstRevision: Revision;
  #lastRevision: Revision;

  constructor(
    private readonly bytesMax: number,
    revision: Revision,
  ) {
    this.#firstRevision = (revision + 1) as Revision;
    this.#lastRevision = revision;
  }

  /** The first revision in the window. */
  get start(): Revision {
    return this.#firstRevision;
  }

  /** The last revision in the window. */
  get revision(): Revision {
    return this.#lastRevision;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /**
   * Appends the events of all revisions up to `revision`. Then drops the oldest revisions until the window
   * fits in `bytesMax`.
   */
  append(events: readonly WatchEvent[], revision: Revision): void {
    for (const event of events) {
      this.#events.push(event);
      this.#bytes += memorySize(event);
    }
    this.#lastRevision = revision;
    while (this.#bytes > this.bytesMax) this.#dropOldestRevision();
  }

  dropBefore(revision: Revision): void {
    while ((this.#events[this.#headIndex]?.main ?? revision) < revision) this.#dropOldestRevision();
  }

  /**
   * Empties the window, because the events up to `revision` were missed (a gap in the event feed from the
   * raft nodes).
   */
  restart(revision: Revision): void {
    invariant(revision >= this.#lastRevision, "the feed never goes back", { revision });
    this.#events = [];
    this.#headIndex = 0;
    this.#bytes = this.#droppedBytes = 0;
    this.#firstRevision = (revision + 1) as Revision;
    this.#lastRevision = revision;
  }

  /**
   * Returns the events from `revision` on. `revision` must be in the window, or directly follow it.
   *
   * @param compactRevision Events up to this revision are returned without their previous key-value, which
   *   has been compacted. A read of the store's history returns them in the same way.
   * @param eventsMax A soft limit on the number of events: the revision that reaches the limit is still
   *   returned in full.
   */
  readFrom(
    revision: Revision,
    compactRevision: Revision,
    eventsMax: number,
  ): { readonly events: readonly WatchEvent[]; readonly next: Revision } {
    invariant(revision >= this.#firstRevision, "only what is in the window is read from it", { revision });
    let low = this.#headIndex;
    let high = this.#events.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#events[middle]!.main < revision) low = middle + 1;
      else high = middle;
    }
    const windowEvents = this.#events;
    const endIndex =
      low + eventsMax >= windowEvents.length
        ? windowEvents.length
        : endOfRevision(windowEvents, low + eventsMax - 1);
    const events = windowEvents.slice(low, endIndex);
    for (let index = 0; index < events.length && events[index]!.main <= compactRevision; index += 1)
      events[index] = withoutPrevKv(events[index]!);
    return { events, next: windowEvents[endIndex]?.main ?? ((this.#lastRevision + 1) as Revision) };
  }

  #dropOldestRevision(): void {
    const { main: oldestRevision } = this.#events[this.#headIndex]!;
    for (
      let event = this.#events[this.#headIndex];
      event?.main === oldestRevision;
      event = this.#events[this.#headIndex]
    ) {
      this.#bytes -= memorySize(event);
      this.#droppedBytes += memorySize(event);
      this.#headIndex += 1;
    }
    this.#firstRevision = (oldestRevision + 1) as Revision;
    // A dropped event can't be garbage collected while it is in the array. So shorten the array once the
    // dropped events take too much memory.
    if (this.#droppedBytes > this.#bytes / 8) {
      this.#events = this.#events.slice(this.#headIndex);
      this.#headIndex = this.#droppedBytes = 0;
    }
  }
}

function withoutPrevKv(event: WatchEvent): WatchEvent {
  return { ...event, bytes: event.bytes.subarray(0, event.headBytes) };
}

/** The estimated memory overhead of the JavaScript objects that wrap an event's bytes. */
const EVENT_OVERHEAD_BYTES = 200;

function memorySize(event: WatchEvent): number {
  return event.bytes.length + event.key.length + EVENT_OVERHEAD_BYTES;
}
