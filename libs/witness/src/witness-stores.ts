import type { Clock } from "@quorate/base";
import { splitObjectAddress } from "./addresses";
import type { WitnessStore } from "./witness-store";

export interface WitnessStoresDependencies {
  readonly clock: Clock;
  readonly open: (address: string) => Promise<WitnessStore>;
}

/** The timeout of a request to a store. Raft doesn't wait that long, but sends new requests meanwhile. */
export const WITNESS_REQUEST_MS = 10_000;
/**
 * The most stores that are kept open. Two are in use while the witness moves. Others were mistyped, or have
 * only old objects.
 */
const STORES_MAX = 4;

/** Keeps the stores of the witness open, and gives each use of them a deadline. */
export class WitnessStores implements Disposable {
  /** The open stores by their address, with the most recently used one last. */
  readonly #stores = new Map<string, Promise<WitnessStore>>();
  #isClosed = false;

  constructor(private readonly dependencies: WitnessStoresDependencies) {}

  /** @throws The store can't be opened, `work` fails, or the time is over. */
  use<T>(
    address: string,
    work: (store: WitnessStore, signal: AbortSignal) => Promise<T>,
    withinMs = WITNESS_REQUEST_MS,
  ): Promise<T> {
    if (this.#isClosed) return Promise.reject(new Error("this member stops"));
    const deadline = new AbortController();
    // A call to a share that hangs can't be interrupted, so the deadline doesn't wait for it.
    return new Promise((resolve, reject) => {
      const timer = this.dependencies.clock.setTimer(withinMs, () => {
        deadline.abort(new Error(`the store has not answered within ${withinMs / 1000} s`));
        reject(deadline.signal.reason as Error);
      });
      void this.#getOrOpen(address)
        .then((store) => work(store, deadline.signal))
        .then(resolve, reject)
        .finally(() => timer.cancel());
    });
  }

  /** Like {@link use}, for the store of one object. */
  useObject<T>(
    object: string,
    work: (store: WitnessStore, name: string, signal: AbortSignal) => Promise<T>,
  ): Promise<T> {
    const { store: address, name } = splitObjectAddress(object);
    return this.use(address, (store, signal) => work(store, name, signal));
  }

  delete(object: string): Promise<void> {
    return this.useObject(object, (store, name, signal) => store.delete(name, signal));
  }

  [Symbol.dispose](): void {
    this.#isClosed = true;
    for (const address of this.#stores.keys()) this.#drop(address);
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
    if (this.#stores.size > STORES_MAX) this.#drop(this.#stores.keys().next().value!);
    return store;
  }

  #drop(address: string): void {
    void this.#stores
      .get(address)!
      .then((store) => store[Symbol.asyncDispose]())
      .catch(() => undefined);
    this.#stores.delete(address);
  }
}
