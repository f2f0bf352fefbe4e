import type { WatcherNumber, WatchEvent } from "./types";
import type { HubStream, Watcher } from "./watcher";

/** Watchers of one stream that get the same bytes. */
export interface WatcherGroup {
  readonly stream: HubStream;
  readonly watchers: WatcherNumber[];
  readonly events: readonly Uint8Array[];
}

/**
 * Collects the watchers that match an event which is the only one of its revision, as nearly all are. The
 * watchers of one stream then share one item. So a key with thousands of watchers costs one watcher number
 * for each of them, not one event.
 */
export class MatchedWatchers {
  /** The matching watchers whose stream's queue is full. */
  readonly blocked: Watcher[] = [];
  readonly #withoutPrevious = new Map<HubStream, WatcherGroup>();
  readonly #withPrevious = new Map<HubStream, WatcherGroup>();

  constructor(private readonly event: WatchEvent) {}

  readonly add = (watcher: Watcher): void => {
    if (!watcher.wants(this.event)) return;
    const { stream, spec } = watcher;
    const groups = spec.prevKv ? this.#withPrevious : this.#withoutPrevious;
    const group = groups.get(stream);
    if (group !== undefined) group.watchers.push(watcher.number);
    else if (stream.queue.isFull) this.blocked.push(watcher);
    else {
      // All streams get the same list, so that a gateway can encode their response once.
      const [first] = groups.values();
      const events = first?.events ?? [watcher.encodedEvent(this.event)];
      groups.set(stream, { stream, watchers: [watcher.number], events });
    }
  };

  *groups(): Iterable<WatcherGroup> {
    yield* this.#withoutPrevious.values();
    yield* this.#withPrevious.values();
  }
}
