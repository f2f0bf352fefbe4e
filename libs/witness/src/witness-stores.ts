import type { Clock } from "@quorate/base";
import { splitObjectAddress } from "./addresses";
import type { WitnessStore } from "./witness-store";

export interface WitnessStoresDependencies {
  readonly clock: Clock;
  readonly open: (address: string) => Promise<WitnessStore>;
}

/**
 * The timeout of a request to a witness store. Raft doesn't wait for this timeout: it sends further requests
 * while an earlier one is still pending.
 */
export const WITNESS_REQUEST_MS = 10_000;
/**
 * The maximum number of witness stores that are kept open. At most two are in use, while the witness is being
 * moved. Any other store has a mistyped address, or contains only old objects.
 */
const OPEN_STORES_MAX = 4;

/** A cache of open witness stores, which applies a timeout to each use of a store. */
export class WitnessStores implements Disposable {
  /** The open stores by their address, with the most recently used one last. */
  readonly #stores = new Map<string, Promise<WitnessStore>>();
  #isClosed = false;

  constructor(private readonly dependencies: WitnessStoresDependencies) {}

  /**
   * Runs `work` with the witness store at `address`, and opens the store first if necessary.
   *
   * @throws The store can't be opened, `work` fails, or the timeout has passed.
   */
  use<T>(
    address: string,
    work: (store: WitnessStore, signal: AbortSignal) => Promise<T>,
    timeoutMs = WITNESS_REQUEST_MS,
  ): Promise<T> {
    if (this.#isClosed) return Promise.reject(new Error("this member stops"));
    const timeoutController = new AbortController();
    // A system call on a hanging network share can't be interrupted. So on a timeout, the promise rejects
    // without waiting for the call.
    return new Promise((resolve, reject) => {
      const timer = this.dependencies.clock.setTimer(timeoutMs, () => {
        timeoutController.abort(new Error(`the store has not answered within ${timeoutMs / 1000} s`));
        reject(timeoutController.signal.reason as Error);
      });
      void this.#getOrOpen(address)
        .then((store) => work(store, timeoutController.signal))
        .then(resolve, reject)
        .finally(() => timer.cancel());
    });
  }

  /**
   * Like {@link use}, but takes the address of a witness object, and passes the object's store and name to
   * `work`.
   */
  useObject<T>(
    objectAddress: string,
    work: (store: WitnessStore, name: string, signal: AbortSignal) => Promise<T>,
    timeoutMs?: number,
  ): Promise<T> {
    const { store: address, name } = splitObjectAddress(objectAddress);
    return this.use(address, (store, signal) => work(store, name, signal), timeoutMs);
  }

  delete(objectAddress: string): Promise<void> {
    return this.useObject(objectAddress, (store, name, signal) => store.delete(name, signal));
  }

  [Symbol.dispose](): void {
    this.#isClosed = true;
    for (const address of this.#stores.keys()) this.#closeStore(address);
  }

  #getOrOpen(address: string): Promise<WitnessStore> {
    const store =
      this.#stores.get(address) ??
      this.dependencies.open(address).catch((error: unknown) => {
        this.#stores.delete(address);
        throw error;
      });
    this.#stores.delete(address);
    this.#stores.set(address, store);
    if (this.#stores.size > OPEN_STORES_MAX) this.#closeStore(this.#stores.keys().next().value!);
    return store;
  }

  #closeStore(address: string): void {
    void this.#stores
      .get(address)!
      .then((store) => store[Symbol.asyncDispose]())
      .catch(() => undefined);
    this.#stores.delete(address);
  }
}
