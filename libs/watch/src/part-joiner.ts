import type { Revision } from "@quorate/mvcc";
import type { WatcherNumber, WatchItem } from "./types";

type EventsItem = Extract<WatchItem, { kind: "events" }>;

/** The maximum size of a reassembled revision: half of the transport's maximum message size. */
const REVISION_BYTES_MAX = 32 * 1024 * 1024;

/**
 * Joins the parts of a revision whose events are too large for one message. Older client libraries need this,
 * because they accept only complete revisions.
 */
export class PartJoiner {
  readonly #bufferedPartsByWatcher = new Map<
    WatcherNumber,
    { readonly events: Uint8Array[]; bytes: number }
  >();

  /**
   * Buffers one part of a large revision, and returns the items to send instead of that part. If the revision
   * is too large to reassemble, the watcher is ended as if it were compacted. The subscriber then reads the
   * keys, and resumes watching after that revision.
   *
   * @param item Events of a single revision.
   */
  join(item: EventsItem): readonly WatchItem[] {
    return item.watchers.flatMap((watcher) => {
      const { events, bytes } = this.#bufferEvents(watcher, item.events);
      if (bytes > REVISION_BYTES_MAX) {
        this.#bufferedPartsByWatcher.delete(watcher);
        const compactRevision = (item.nextSub === undefined ? item.next : item.next + 1) as Revision;
        return { kind: "compacted", watcher, compactRevision };
      }
      if (item.nextSub !== undefined) return [];
      this.#bufferedPartsByWatcher.delete(watcher);
      return { ...item, watchers: [watcher], events };
    });
  }

  forget(watcher: WatcherNumber): void {
    this.#bufferedPartsByWatcher.delete(watcher);
  }

  #bufferEvents(
    watcher: WatcherNumber,
    newEvents: readonly Uint8Array[],
  ): { events: Uint8Array[]; bytes: number } {
    const bufferedParts = this.#bufferedPartsByWatcher.getOrInsert(watcher, { events: [], bytes: 0 });
    for (const event of newEvents) {
      bufferedParts.events.push(event);
      bufferedParts.bytes += event.length;
    }
    return bufferedParts;
  }
}
