import { decodeMessage, etcdserverpb, signedId } from "@quorate/protocol";
import type { WatchApi } from "../watch/watch-api";
import type { WatchStream } from "../watch/watch-stream";
import { createRequest } from "./wire-messages";
import { RecipeError, abortablePromise } from "./recipe-store";

/** The callbacks that settle the promise of a call which waits for a deletion. */
interface Waiter {
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
}

/**
 * Lets lock and election calls wait until a key is deleted. All calls share one watch stream, which is open
 * only while a call is waiting. If the stream loses its fan-out, it resumes at the same revision, so no
 * deletion is missed.
 */
export class DeletionWatcher {
  readonly #waitersByWatchId = new Map<bigint, Waiter>();
  #stream: WatchStream | undefined;
  #lastWatchId = 0n;

  constructor(private readonly watch: WatchApi) {}

  /**
   * Resolves once one of the keys was deleted at or after `fromRevision`, or if that revision has been
   * compacted. The caller must read the keys to find out which of the two happened.
   */
  untilAny(keys: readonly Uint8Array[], fromRevision: number, signal: AbortSignal): Promise<void> {
    return abortablePromise(signal, (resolve, reject) => {
      const waiter = { resolve: () => resolve(undefined), reject };
      const watchIds = keys.map((key) => this.#watchKey(key, fromRevision, waiter));
      return () => watchIds.forEach((id) => this.#cancel(id));
    });
  }

  #watchKey(key: Uint8Array, fromRevision: number, waiter: Waiter): bigint {
    this.#lastWatchId += 1n;
    const watchId = this.#lastWatchId;
    this.#waitersByWatchId.set(watchId, waiter);
    this.#stream ??= this.watch.open(
      {
        write: (response) => this.#receive(response),
        writeShared: (shared) => shared.sendEach((response) => this.#receive(response)),
        fail: (failure) => this.#fail(new RecipeError(failure)),
      },
      false,
    );
    const range = { key, rangeEnd: undefined };
    this.#stream?.receive(createRequest(watchId, range, fromRevision, { noPut: true }));
    return watchId;
  }

  #receive(bytes: Uint8Array): true {
    const response = decodeMessage("WatchResponse", etcdserverpb.WatchResponse, bytes);
    if (response.events.length > 0 || response.canceled)
      this.#waitersByWatchId.get(signedId(response.watchId))?.resolve();
    return true;
  }

  #cancel(watchId: bigint): void {
    if (!this.#waitersByWatchId.delete(watchId)) return;
    this.#stream?.receive({ kind: "cancel", watchId });
    if (this.#waitersByWatchId.size > 0) return;
    this.#stream?.end();
    this.#stream = undefined;
  }

  #fail(error: RecipeError): void {
    this.#stream = undefined;
    for (const waiter of [...this.#waitersByWatchId.values()]) waiter.reject(error);
  }
}
