import { decodeMessage, etcdserverpb, signedId } from "@quorate/protocol";
import type { WatchApi } from "../watch/watch-api";
import type { WatchStream } from "../watch/watch-stream";
import { createRequest } from "./wire-messages";
import { RecipeError, abortablePromise } from "./recipe-store";

interface Waiter {
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
}

/**
 * Waits for deleted keys. All callers share one watch stream, which is open only while somebody waits. The
 * stream survives the loss of its fan-out and continues at the same revision, so no deletion is missed.
 */
export class DeletionWatcher {
  readonly #waiters = new Map<bigint, Waiter>();
  #stream: WatchStream | undefined;
  #lastId = 0n;

  constructor(private readonly watch: WatchApi) {}

  /**
   * Resolves once one of the keys was deleted at revision `from` or later, or if that history was compacted.
   * The caller has to read the keys to know.
   */
  untilAny(keys: readonly Uint8Array[], from: number, signal: AbortSignal): Promise<void> {
    return abortablePromise(signal, (resolve, reject) => {
      const waiter = { resolve: () => resolve(undefined), reject };
      const ids = keys.map((key) => this.#watch(key, from, waiter));
      return () => ids.forEach((id) => this.#cancel(id));
    });
  }

  #watch(key: Uint8Array, from: number, waiter: Waiter): bigint {
    this.#lastId += 1n;
    const watchId = this.#lastId;
    this.#waiters.set(watchId, waiter);
    this.#stream ??= this.watch.open(
      {
        write: (response) => this.#receive(response),
        writeShared: (shared) => shared.sendEach((response) => this.#receive(response)),
        fail: (failure) => this.#fail(new RecipeError(failure)),
      },
      false,
    );
    const range = { key, rangeEnd: undefined };
    this.#stream?.receive(createRequest(watchId, range, from, { noPut: true }));
    return watchId;
  }

  #receive(bytes: Uint8Array): true {
    const response = decodeMessage("WatchResponse", etcdserverpb.WatchResponse, bytes);
    if (response.events.length > 0 || response.canceled)
      this.#waiters.get(signedId(response.watchId))?.resolve();
    return true;
  }

  #cancel(watchId: bigint): void {
    if (!this.#waiters.delete(watchId)) return;
    this.#stream?.receive({ kind: "cancel", watchId });
    if (this.#waiters.size > 0) return;
    this.#stream?.end();
    this.#stream = undefined;
  }

  #fail(error: RecipeError): void {
    this.#stream = undefined;
    for (const waiter of [...this.#waiters.values()]) waiter.reject(error);
  }
}
