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
  /** The revision that the read has come to. */
  readonly reachedRevision: number;
  /** May be empty, so that the caller can show progress. */
  readonly events: readonly { readonly event: Event; readonly previous: KeyValue | undefined }[];
}

/** A batch ends after this many events or bytes have been read, whether or not they match the filter. */
const BATCH_LIMITS = { events: 1000, bytes: 4 * 1024 * 1024 };

/**
 * The event history in a chain of backups, replayed into a temporary directory. A restore would compact it as
 * far as the cluster had. Here it reaches back to the last compaction before the full backup.
 */
export class ScratchHistory implements AsyncDisposable {
  private constructor(
    private readonly view: ReadView,
    private readonly resources: AsyncDisposableStack,
  ) {}

  /** @throws As `restoreState`. */
  static async open(request: Omit<ScratchHashRequest, "expected">): Promise<ScratchHistory> {
    await using resources = new AsyncDisposableStack();
    const scratch = resources.use(
      await mkdtempDisposable(join(request.scratchDirectory, "quorate-scratch-")),
    );
    const { store } = resources.use(await openState(scratch.path));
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
   * Yields the events of the wanted keys in order.
   *
   * @param after Not below the compact revision of the full backup.
   */
  *events(after: number, isWanted: (key: Uint8Array) => boolean): Generator<EventBatch, void> {
    let matching: Event[] = [];
    let reached = after;
    let scanned = { events: 0, bytes: 0 };
    const batch = (): EventBatch => {
      const previous = previousKeyValues(this.view, matching, after as Revision);
      return {
        reachedRevision: reached,
        events: matching.map((event, index) => ({ event, previous: previous[index] })),
      };
    };
    for (const event of readEvents(this.view, (after + 1) as Revision)) {
      reached = event.main;
      if (isWanted(event.kv.key)) matching.push(event);
      scanned.events += 1;
      scanned.bytes += event.kv.value.length + event.historyBytes;
      if (scanned.events < BATCH_LIMITS.events && scanned.bytes < BATCH_LIMITS.bytes) continue;
      yield batch();
      matching = [];
      scanned = { events: 0, bytes: 0 };
    }
    yield batch();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.resources.disposeAsync();
  }
}
