import type { KeyRange } from "../values/key-range";
import { WatchCompactedError, type WatchEvent } from "../watch/watch";
import type { HistorySource } from "./key-history";

/** The revisions after `after`, up to and including `until`. */
export interface EventSpan {
  readonly after: number;
  readonly until: number;
}

/**
 * Yields the past events of a range in order, with their previous values. Only one flow control window of the
 * underlying watch is in memory. The remaining events stay in the store for as long as the caller takes. So
 * there is no time limit, and only `signal` ends the read early.
 *
 * @throws {WatchCompactedError} After the events before the compaction.
 */
export async function* eventBatches(
  range: KeyRange,
  { after, until }: EventSpan,
  signal: AbortSignal,
  { read }: HistorySource,
): AsyncGenerator<readonly WatchEvent[], void> {
  let events: WatchEvent[] = [];
  let pendingAcks: (() => void)[] = [];
  let wakeGenerator = (): void => undefined;
  // The events of the compacted revision itself can be watched, but lack their previous values. So the watch
  // begins one revision early.
  const revisions = { first: after, last: until };
  await using reader = read(
    { range, revisions, previous: true, signal, timeoutMs: Number.MAX_SAFE_INTEGER },
    {
      event: (event) => {
        if (event.revision > after) events.push(event);
      },
      compacted: (revision) => Promise.reject(new WatchCompactedError(revision)),
      delivered: (consumed) => {
        pendingAcks.push(consumed);
        wakeGenerator();
      },
    },
  );
  reader.revision.then(
    () => wakeGenerator(),
    () => wakeGenerator(),
  );
  while (!reader.isEnded || events.length > 0) {
    if (pendingAcks.length === 0 && events.length === 0)
      await new Promise<void>((resolve) => (wakeGenerator = resolve));
    const batch = events;
    const acks = pendingAcks;
    events = [];
    pendingAcks = [];
    if (batch.length > 0) yield batch;
    if (!reader.isEnded) for (const consumed of acks) consumed();
  }
  await reader.revision;
}
