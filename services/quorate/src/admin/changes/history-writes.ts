/** Reads writes from the cluster's history. */
import { WatchCompactedError, type QuorateClient, type WatchEvent } from "@quorate/client";
import { CommandError } from "../../terminal/command-error";
import { withProgress } from "../../terminal/progress-line";
import type { ChangeSelection } from "./change-selection";
import type { PastItem, PastWrite, RevisionSpan } from "./past-item";

/** The history after `reached` is gone, up to `compactRevision`. */
export interface Compaction {
  readonly reached: number;
  readonly compactRevision: number;
}

/** The events of one part of the selection. */
interface Part {
  readonly batches: AsyncIterator<readonly WatchEvent[], void>;
  events: readonly WatchEvent[];
  next: number;
  /** The revision of the last event that was taken. */
  reached: number;
  /** Set once the part has met a compaction. */
  compactRevision?: number;
}

/** The read fails if the cluster sends nothing for so long. */
const SILENCE_SECONDS_MAX = 300;

/**
 * Yields the writes in the order of their revisions, and returns what has stopped it early.
 *
 * etcd's API doesn't order the events of several watchers. So each part of the selection has its own stream, which waits while its
 * events aren't due, and the streams are merged here.
 *
 * @param reached Is told how far the read has come.
 */
export async function* historyWrites(
  { after, until }: RevisionSpan,
  selection: Pick<ChangeSelection, "parts" | "has">,
  client: Pick<QuorateClient, "pastEvents">,
  reached: (revision: number) => void,
): AsyncGenerator<PastItem, Compaction | undefined> {
  const over = new AbortController();
  using _streams = { [Symbol.dispose]: () => over.abort() };
  let parts = selection.parts.map((range): Part => {
    const batches = client.pastEvents(range, { after, until }, over.signal);
    return { batches, events: [], next: 0, reached: after };
  });
  let last = after;
  const waited = (seconds: number): void => (seconds < SILENCE_SECONDS_MAX ? reached(last) : over.abort());
  for (;;) {
    const hasMore = await withProgress(waited, Promise.all(parts.map(refill))).catch((error: unknown) => {
      if (!over.signal.aborted) throw error;
      throw new CommandError(
        `The cluster has sent no history for ${SILENCE_SECONDS_MAX} s. The changes after revision ${last} are missing. Check it with quorate status.`,
      );
    });
    parts = parts.filter((_, at) => hasMore[at]);
    if (parts.length === 0) return undefined;
    const writes: PastWrite[] = [];
    let part = firstOf(parts);
    while (part.compactRevision === undefined) {
      const event = part.events[part.next++]!;
      part.reached = event.revision;
      if (selection.has?.(event.keyValue.key) ?? true) writes.push(writeOf(event));
      if (part.next === part.events.length) break;
      part = firstOf(parts);
    }
    last = Math.max(last, part.reached);
    reached(last);
    if (writes.length > 0) yield { kind: "writes", writes };
    if (part.compactRevision !== undefined)
      return { reached: part.reached, compactRevision: part.compactRevision };
  }
}

/** Returns false if the part has ended. */
async function refill(part: Part): Promise<boolean> {
  if (part.next < part.events.length || part.compactRevision !== undefined) return true;
  try {
    const batch = await part.batches.next();
    if (batch.done === true) return false;
    part.events = batch.value;
    part.next = 0;
  } catch (error) {
    if (!(error instanceof WatchCompactedError)) throw error;
    part.compactRevision = error.compactRevision;
  }
  return true;
}

/** A compaction is due once the other parts have given all events of the last revision before it. */
function firstOf(parts: readonly Part[]): Part {
  const dueAt = (part: Part): number => part.events[part.next]?.revision ?? part.reached + 0.5;
  return parts.reduce((first, part) => (dueAt(part) < dueAt(first) ? part : first));
}

function writeOf({ type, revision, keyValue, previous, isNew }: WatchEvent): PastWrite {
  return {
    key: keyValue.keyText,
    keyBytes: keyValue.key,
    revision,
    before: previous?.value,
    after: type === "put" ? keyValue.value : undefined,
    isCreation: isNew,
  };
}
