import { invariant } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import { endOfRevision } from "./replay";
import type { WatchEvent } from "./types";

/**
 * The newest events, complete from `start` to `revision`. Watchers that are a little behind are served from
 * it, without a request to a raft node.
 */
export class EventWindow {
  #events: WatchEvent[] = [];
  /** The index of the first event in the window. Entries before it are removed in batches. */
  #head = 0;
  #bytes = 0;
  #droppedBytes = 0;
  #start: Revision;
  #revision: Revision;

  constructor(
    private readonly bytesMax: number,
    revision: Revision,
  ) {
    this.#start = (revision + 1) as Revision;
    this.#revision = revision;
  }

  /** The first revision in the window. */
  get start(): Revision {
    return this.#start;
  }

  /** The last revision in the window. */
  get revision(): Revision {
    return this.#revision;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Adds the events of the revisions up to `revision`, and drops the oldest revisions above the limit. */
  append(events: readonly WatchEvent[], revision: Revision): void {
    for (const event of events) {
      this.#events.push(event);
      this.#bytes += memorySize(event);
    }
    this.#revision = revision;
    while (this.#bytes > this.bytesMax) this.#dropOldestRevision();
  }

  dropBefore(revision: Revision): void {
    while ((this.#events[this.#head]?.main ?? revision) < revision) this.#dropOldestRevision();
  }

  /** Empties the window after a gap in the feed that ends at `revision`. */
  restart(revision: Revision): void {
    invariant(revision >= this.#revision, "the feed never goes back", { revision });
    this.#events = [];
    this.#head = 0;
    this.#bytes = this.#droppedBytes = 0;
    this.#start = (revision + 1) as Revision;
    this.#revision = revision;
  }

  /**
   * Returns the events from `revision` on, which must be in the window or the next one after it.
   *
   * @param compactRevision Events up to this revision come without their previous key-value, which is
   *   compacted. History returns them in the same way.
   * @param eventsMax The result ends with the revision in which it reaches this number of events.
   */
  readFrom(
    revision: Revision,
    compactRevision: Revision,
    eventsMax: number,
  ): { readonly events: readonly WatchEvent[]; readonly next: Revision } {
    invariant(revision >= this.#start, "only what is in the window is read from it", { revision });
    let low = this.#head;
    let high = this.#events.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#events[middle]!.main < revision) low = middle + 1;
      else high = middle;
    }
    const all = this.#events;
    const end = low + eventsMax >= all.length ? all.length : endOfRevision(all, low + eventsMax - 1);
    const events = all.slice(low, end);
    for (let index = 0; index < events.length && events[index]!.main <= compactRevision; index += 1)
      events[index] = withoutPrevious(events[index]!);
    return { events, next: all[end]?.main ?? ((this.#revision + 1) as Revision) };
  }

  #dropOldestRevision(): void {
    const { main } = this.#events[this.#head]!;
    for (let event = this.#events[this.#head]; event?.main === main; event = this.#events[this.#head]) {
      this.#bytes -= memorySize(event);
      this.#droppedBytes += memorySize(event);
      this.#head += 1;
    }
    this.#start = (main + 1) as Revision;
    // Dropped events keep their memory until they leave the array.
    if (this.#droppedBytes > this.#bytes / 8) {
      this.#events = this.#events.slice(this.#head);
      this.#head = this.#droppedBytes = 0;
    }
  }
}

function withoutPrevious(event: WatchEvent): WatchEvent {
  return { ...event, bytes: event.bytes.subarray(0, event.headBytes) };
}

/** Memory of the objects around an event's bytes, estimated. */
const OVERHEAD_BYTES = 200;

function memorySize(event: WatchEvent): number {
  return event.bytes.length + event.key.length + OVERHEAD_BYTES;
}
