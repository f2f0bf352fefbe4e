/** Reads writes from the cluster's history. */
import { WatchCompactedError, type QuorateClient, type WatchEvent } from "@quorate/client";
import { CommandError } from "../../terminal/command-error";
import { withProgress } from "../../terminal/progress-line";
import type { ChangeSelection } from "./change-selection";
import type { PastItem, PastWrite, RevisionSpan } from "./past-item";

/**
 * A compaction that stopped a read of the history. The read got as far as revision `reached`. The later
 * writes up to `compactRevision` are no longer available.
 */
export interface Compaction {
  readonly reached: number;
  readonly compactRevision: number;
}

/** The watch stream that delivers the past events of one selected key range. */
interface RangeStream {
  readonly batches: AsyncIterator<readonly WatchEvent[], void>;
  /** The events of the current batch. */
  events: readonly WatchEvent[];
  /** The index in `events` of the next event to consume. */
  nextIndex: number;
  /** The revision of the last event that was consumed. */
  reached: number;
  /** The cluster's compact revision. Set once the watch has failed because its next revision is compacted. */
  compactRevision?: number;
}

/** The read fails if the cluster sends nothing for this long. */
const IDLE_TIMEOUT_SECONDS = 300;

/**
 * Yields the writes in revision order. If a compaction stops the read early, returns that compaction.
 *
 * etcd's API doesn't order the events of several watchers. So each key range of the selection has its own
 * stream, and the streams are merged here by revision.
 *
 * @param onProgress Called with the revision that the read has reached.
 */
export async function* historyWrites(
  { after, until }: RevisionSpan,
  selection: Pick<ChangeSelection, "parts" | "has">,
  client: Pick<QuorateClient, "pastEvents">,
  onProgress: (revision: number) => void,
): AsyncGenerator<PastItem, Compaction | undefined> {
  const abortController = new AbortController();
  using _abortOnExit = { [Symbol.dispose]: () => abortController.abort() };
  let streams = selection.parts.map((range): RangeStream => {
    const batches = client.pastEvents(range, { after, until }, abortController.signal);
    return { batches, events: [], nextIndex: 0, reached: after };
  });
  let lastRevision = after;
  const handleIdleTime = (seconds: number): void =>
    seconds < IDLE_TIMEOUT_SECONDS ? onProgress(lastRevision) : abortController.abort();
  for (;;) {
    const hasMoreByStream = await withProgress(handleIdleTime, Promise.all(streams.map(refillStream))).catch(
      (error: unknown) => {
        if (!abortController.signal.aborted) throw error;
        throw new CommandError(
          `The cluster has sent no history for ${IDLE_TIMEOUT_SECONDS} s. The changes after revision ${lastRevision} are missing. Check it with quorate status.`,
        );
      },
    );
    streams = streams.filter((_, index) => hasMoreByStream[index]);
    if (streams.length === 0) return undefined;
    const writes: PastWrite[] = [];
    let stream = earliestStream(streams);
    while (stream.compactRevision === undefined) {
      const event = stream.events[stream.nextIndex++]!;
      stream.reached = event.revision;
      if (selection.has?.(event.keyValue.key) ?? true) writes.push(toPastWrite(event));
      if (stream.nextIndex === stream.events.length) break;
      stream = earliestStream(streams);
    }
    lastRevision = Math.max(lastRevision, stream.reached);
    onProgress(lastRevision);
    if (writes.length > 0) yield { kind: "writes", writes };
    if (stream.compactRevision !== undefined)
      return { reached: stream.reached, compactRevision: stream.compactRevision };
  }
}

/** Fetches the stream's next batch if its events are used up. Returns false if the stream has ended. */
async function refillStream(stream: RangeStream): Promise<boolean> {
  if (stream.nextIndex < stream.events.length || stream.compactRevision !== undefined) return true;
  try {
    const batch = await stream.batches.next();
    if (batch.done === true) return false;
    stream.events = batch.value;
    stream.nextIndex = 0;
  } catch (error) {
    if (!(error instanceof WatchCompactedError)) throw error;
    stream.compactRevision = error.compactRevision;
  }
  return true;
}

/**
 * Returns the stream whose next event has the lowest revision. A stream that has hit a compaction has no next
 * event. It is ranked at its last revision + 0.5, so that the other streams first deliver all their events of
 * that revision.
 */
function earliestStream(streams: readonly RangeStream[]): RangeStream {
  const nextRevision = (stream: RangeStream): number =>
    stream.events[stream.nextIndex]?.revision ?? stream.reached + 0.5;
  return streams.reduce((first, stream) => (nextRevision(stream) < nextRevision(first) ? stream : first));
}

function toPastWrite({ type, revision, keyValue, previous, isNew }: WatchEvent): PastWrite {
  return {
    key: keyValue.keyText,
    keyBytes: keyValue.key,
    revision,
    before: previous?.value,
    after: type === "put" ? keyValue.value : undefined,
    isCreation: isNew,
  };
}
