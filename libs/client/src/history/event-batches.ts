import type { KeyRange } from "../values/key-range";
import { WatchCompactedError, type WatchEvent } from "../watch/watch";
import type { HistorySource } from "./key-history";

/** The revisions after `after`, up to and including `until`. */
export interface EventSpan {
  readonly after: number;
  readonly until: number;
}

/**
 * Yields the past events of a key range in order, with their previous values.
 *
 * The events come from a watch with flow control, so few are in memory at a time. The rest stay in the store
 * until the caller asks for them. The caller may take as long as it likes: there is no timeout, and only
 * `signal` ends the read early.
 *
 * @throws {WatchCompactedError} The next events were compacted. All events before them have been yielded.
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
  // The watch begins one revision before the first event to yield, so that it fails if that event's revision
  // is the compacted revision. Events of the compacted revision can still be watched, but they lack their
  // previous values.
  const revisions = { first: after, last: until };
  await using reader = read(
    { range, revisions, previous: true, signal, timeoutMs: Number.MAX_SAFE_INTEGER },
    {
      event: (event) => {
        if (event.revision > after) events.push(event);
      },
      compacted: (revision) => Promise.reject(new WatchCompactedError(revision)),
      delivered: (acknowledge) => {
        pendingAcks.push(acknowledge);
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
    if (!reader.isEnded) for (const acknowledge of acks) acknowledge();
  }
  await reader.revision;
}
