import type { Revision } from "@quorate/mvcc";
import type { WatcherNumber, WatchItem } from "./types";

type EventsItem = Extract<WatchItem, { kind: "events" }>;

/** Half of the largest message of the transport. */
const REVISION_BYTES_MAX = 32 * 1024 * 1024;

/** Joins the parts of a large revision for older client libraries, which accept only complete revisions. */
export class PartJoiner {
  readonly #parts = new Map<WatcherNumber, { readonly events: Uint8Array[]; bytes: number }>();

  /**
   * Buffers a part, and returns the items to send instead of it. If the revision is too large, the watcher
   * ends as compacted: its subscriber then reads the keys and continues after that revision.
   *
   * @param item Events of a single revision.
   */
  join(item: EventsItem): readonly WatchItem[] {
    return item.watchers.flatMap((watcher) => {
      const { events, bytes } = this.#add(watcher, item.events);
      if (bytes > REVISION_BYTES_MAX) {
        this.#parts.delete(watcher);
        const compactRevision = (item.nextSub === undefined ? item.next : item.next + 1) as Revision;
        return { kind: "compacted", watcher, compactRevision };
      }
      if (item.nextSub !== undefined) return [];
      this.#parts.delete(watcher);
      return { ...item, watchers: [watcher], events };
    });
  }

  forget(watcher: WatcherNumber): void {
    this.#parts.delete(watcher);
  }

  #add(watcher: WatcherNumber, newEvents: readonly Uint8Array[]): { events: Uint8Array[]; bytes: number } {
    const part = this.#parts.getOrInsert(watcher, { events: [], bytes: 0 });
    for (const event of newEvents) {
      part.events.push(event);
      part.bytes += event.length;
    }
    return part;
  }
}
