import type { WatcherNumber, WatchEvent } from "./types";
import type { HubStream, Watcher } from "./watcher";

/** Watchers of one watch stream that get the same encoded events. */
export interface WatcherGroup {
  readonly stream: HubStream;
  readonly watchers: WatcherNumber[];
  readonly events: readonly Uint8Array[];
}

/**
 * Collects the watchers that match an event, for the common case that the event is the only one in its
 * revision. The watchers of one watch stream then share one item in the stream's delivery. So if a key has
 * thousands of watchers, each adds only its watcher id to the delivery, not a copy of the event.
 */
export class MatchedWatchers {
  /**
   * The matching watchers that can't get the event, because the delivery queue of their watch stream is full.
   */
  readonly blocked: Watcher[] = [];
  readonly #groupsWithoutPrevKv = new Map<HubStream, WatcherGroup>();
  readonly #groupsWithPrevKv = new Map<HubStream, WatcherGroup>();

  constructor(private readonly event: WatchEvent) {}

  /**
   * Adds a watcher whose key range contains the event's key. Skips the watcher if it doesn't want the event.
   */
  readonly add = (watcher: Watcher): void => {
    if (!watcher.wants(this.event)) return;
    const { stream, spec } = watcher;
    const groups = spec.prevKv ? this.#groupsWithPrevKv : this.#groupsWithoutPrevKv;
    const group = groups.get(stream);
    if (group !== undefined) group.watchers.push(watcher.number);
    else if (stream.queue.isFull) this.blocked.push(watcher);
    else {
      // All watch streams get the same `events` array, so that a gateway can encode the watch response once
      // for all of them.
      const [firstGroup] = groups.values();
      const events = firstGroup?.events ?? [watcher.encodedEvent(this.event)];
      groups.set(stream, { stream, watchers: [watcher.number], events });
    }
  };

  *groups(): Iterable<WatcherGroup> {
    yield* this.#groupsWithoutPrevKv.values();
    yield* this.#groupsWithPrevKv.values();
  }
}
