import { mkdtempDisposable } from "node:fs/promises";
import { join } from "node:path";
import {
  currentVersion,
  previousKeyValues,
  readEvents,
  withValues,
  type Event,
  type KeyValue,
  type ReadView,
  type Revision,
} from "@quorate/mvcc";
import { StateRestorer } from "@quorate/state-machine";
import { openState } from "./open-state";
import { readBackups } from "./restore-state";
import type { KeyLookup, ScratchHashRequest } from "./scratch-state";

export interface EventBatch {
  /** The revision up to which the history has been scanned. */
  readonly reachedRevision: number;
  /** May be empty, so that the caller can show progress. */
  readonly events: readonly { readonly event: Event; readonly previous: KeyValue | undefined }[];
}

/** A batch ends after this many events or bytes have been read, whether or not they match the filter. */
const BATCH_LIMITS = { events: 1000, bytes: 4 * 1024 * 1024 };

/**
 * The event history of a chain of backups, replayed into a temporary directory. A normal restore compacts the
 * history as far as the cluster had compacted it. This replay skips that compaction, so the history reaches
 * back to the last compaction before the full backup.
 */
export class ScratchHistory implements AsyncDisposable {
  private constructor(
    private readonly view: ReadView,
    private readonly resources: AsyncDisposableStack,
  ) {}

  /** @throws As `restoreState`. */
  static async open(request: Omit<ScratchHashRequest, "expected">): Promise<ScratchHistory> {
    await using resources = new AsyncDisposableStack();
    const temporaryDirectory = resources.use(
      await mkdtempDisposable(join(request.scratchDirectory, "quorate-scratch-")),
    );
    const { store } = resources.use(await openState(temporaryDirectory.path));
    const restorer = new StateRestorer({ target: request.revision }, { store });
    await readBackups(restorer, request);
    restorer.flush();
    return new ScratchHistory(store, resources.move());
  }

  /** Reads a key as it was at the last revision. */
  readonly lookUp: KeyLookup = (key) => {
    const version = currentVersion(this.view, key);
    return version && withValues(this.view, [version])[0];
  };

  /**
   * Yields the events of the keys that `isWanted` selects, in revision order.
   *
   * @param after The revision after which the events start. Must not be below the compact revision of the
   *   full backup.
   */
  *events(after: number, isWanted: (key: Uint8Array) => boolean): Generator<EventBatch, void> {
    let matchingEvents: Event[] = [];
    let reachedRevision = after;
    let scannedInBatch = { events: 0, bytes: 0 };
    const buildBatch = (): EventBatch => {
      const previousVersions = previousKeyValues(this.view, matchingEvents, after as Revision);
      return {
        reachedRevision,
        events: matchingEvents.map((event, index) => ({ event, previous: previousVersions[index] })),
      };
    };
    for (const event of readEvents(this.view, (after + 1) as Revision)) {
      reachedRevision = event.main;
      if (isWanted(event.kv.key)) matchingEvents.push(event);
      scannedInBatch.events += 1;
      scannedInBatch.bytes += event.kv.value.length + event.historyBytes;
      if (scannedInBatch.events < BATCH_LIMITS.events && scannedInBatch.bytes < BATCH_LIMITS.bytes) continue;
      yield buildBatch();
      matchingEvents = [];
      scannedInBatch = { events: 0, bytes: 0 };
    }
    yield buildBatch();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.resources.disposeAsync();
  }
}
