import { exactly, type KeyRange } from "../values/key-range";
import type { KeyValue } from "../values/key-value";
import { WatchCompactedError } from "../watch/watch";

/** A change of a contender's key. */
export interface LeaderEvent {
  readonly type: "put" | "delete";
  readonly keyValue: KeyValue;
}

/** The calls that {@link leaderEvents} makes. */
export interface LeaderEventSource<Event extends LeaderEvent> {
  /** Reads the key of the first contender, and the revision at which it was read. */
  first(): Promise<{ readonly revision: number; readonly leader: Event | undefined }>;
  /**
   * Watches a range. The watch ends only when nobody observes any more.
   *
   * @throws {WatchCompactedError}
   */
  watch(range: KeyRange, fromRevision: number): AsyncIterable<Event>;
  /** Returns whether a key belongs to a contender. Default: every key is a contender, as in etcd. */
  readonly isContender?: (keyValue: KeyValue) => boolean;
  /** Called when there is no leader. It is not called again until a leader has been elected and has left. */
  readonly onNoLeader?: (() => void) | undefined;
}

/**
 * Yields the current leader, then each new value and each new leader. The generator ends when one of its
 * watches ends.
 *
 * After a compaction the leader is read again, so values in between may be missing. No value is yielded
 * twice.
 *
 * @param contenderRange The keys of all contenders.
 */
export async function* leaderEvents<Event extends LeaderEvent>(
  contenderRange: KeyRange,
  source: LeaderEventSource<Event>,
): AsyncGenerator<Event, undefined> {
  /** The revision of the last value that was yielded, or 0 if the last report was that there is no leader. */
  let lastRevision: number | undefined;
  for (;;) {
    try {
      const leaderRead = await source.first();
      if (leaderRead.leader === undefined && lastRevision !== 0) {
        lastRevision = 0;
        source.onNoLeader?.();
      }
      // There may be no leader now. In that case, the next contender that creates its key becomes the leader.
      const leader =
        leaderRead.leader ??
        (await waitForFirstContenderPut(source.watch(contenderRange, leaderRead.revision + 1), source));
      if (leader === undefined) return;
      const { key, modRevision } = leader.keyValue;
      if (modRevision !== lastRevision) {
        lastRevision = modRevision;
        yield leader;
      }
      const watchFromRevision = 1 + (leaderRead.leader === undefined ? modRevision : leaderRead.revision);
      let isDeleted = false;
      for await (const event of source.watch(exactly(key), watchFromRevision)) {
        isDeleted = event.type === "delete";
        if (isDeleted) break;
        lastRevision = event.keyValue.modRevision;
        yield event;
      }
      if (!isDeleted) return;
    } catch (error) {
      if (!(error instanceof WatchCompactedError)) throw error;
    }
  }
}

async function waitForFirstContenderPut<Event extends LeaderEvent>(
  events: AsyncIterable<Event>,
  { isContender }: LeaderEventSource<Event>,
): Promise<Event | undefined> {
  for await (const event of events)
    if (event.type === "put" && isContender?.(event.keyValue) !== false) return event;
  return undefined;
}
