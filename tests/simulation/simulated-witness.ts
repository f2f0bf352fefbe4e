import { randomChance, randomInteger, type Prng, type VirtualTime } from "@quorate/base";
import { objectAddress, splitObjectAddress, type StoredObject } from "@quorate/witness";
import { MemoryStore } from "../../libs/witness/testing/memory-store";
import type { WitnessAccess } from "../../services/raft-node/src/witness/node-witness";

/**
 * The faults of a witness store. "slow": a request takes up to 12 s, which is longer than a member waits.
 * "lossy": half of the responses are lost. "unmounted": the host finds a directory of its own at the address.
 */
export const STORE_FAULTS = ["down", "slow", "lossy", "read-only", "unmounted"] as const;
export type StoreFault = (typeof STORE_FAULTS)[number];

/** The addresses of the witness stores. Members begin with the first one. */
export const STORES = ["file:///one", "file:///other"] as const;

/** One step of the simulation, after which the members' promises go on. */
const REACTION_MS = 20;

/**
 * The stores of a witness, and each host's connection to them. A request takes effect even if its sender has
 * crashed meanwhile.
 */
export class SimulatedWitness {
  /** The current fault of the store, by the name of the host that sees it. */
  readonly faults = new Map<string, StoreFault>();
  /** Requests that have not reached a store yet. */
  requestsInFlight = 0;
  /** The witness keys of each store, by its address. */
  readonly #stores = new Map<string, Map<string, StoredObject>>();
  /** The first claim of each witness key, also of deleted ones. */
  readonly #claims = new Map<string, readonly bigint[]>();
  /** What lies below the mount points, by host and address. */
  readonly #ownDirectories = new Map<string, Map<string, StoredObject>>();
  #keyCount = 0;
  #lastResponseAt = -Infinity;

  constructor(
    private readonly time: VirtualTime,
    private readonly prng: Prng,
  ) {}

  /** The addresses of all witness keys that exist. */
  get objects(): string[] {
    return [...this.#stores].flatMap(([address, objects]) =>
      [...objects.keys()].map((name) => objectAddress(address, name)),
    );
  }

  claimOf(witnessKey: string): readonly bigint[] | undefined {
    return this.#claims.get(witnessKey);
  }

  /** Whether either half could claim this witness key. A request in flight may be a claim. */
  isOpen(witnessKey: string | undefined): boolean {
    if (witnessKey === undefined || this.requestsInFlight > 0) return false;
    const { store, name } = splitObjectAddress(witnessKey);
    return this.#stores.get(store)?.get(name)?.kind === "open";
  }

  /**
   * Whether a claim may still come. A claim is a read and then a compare-and-swap, so one may follow while a
   * response is in flight, or its member has not run since.
   */
  get awaitsResponses(): boolean {
    return this.time.now() <= this.#lastResponseAt + REACTION_MS;
  }

  isOnOwnDisk(witnessKey: string): boolean {
    const { name } = splitObjectAddress(witnessKey);
    return [...this.#ownDirectories.values()].some((objects) => objects.has(name));
  }

  empty(): void {
    for (const objects of this.#stores.values()) objects.clear();
  }

  accessOf(host: string): WitnessAccess {
    return {
      randomName: () => `${(this.#keyCount += 1)}`,
      open: async (address) => {
        const [shared, own] = [
          getOrCreateStore(this.#stores, address),
          getOrCreateStore(this.#ownDirectories, `${host} ${address}`),
        ].map(
          (objects) =>
            new MemoryStore(objects, (effect, isRead) => {
              const recordingEffect = () => {
                const result = effect();
                this.#recordClaims(address, objects);
                return result;
              };
              return this.#request(this.faults.get(host), isRead === true, recordingEffect);
            }),
        );
        const mounted = (): MemoryStore => (this.faults.get(host) === "unmounted" ? own! : shared!);
        return new Proxy(shared!, { get: (_, method: "read") => mounted()[method]?.bind(mounted()) });
      },
    };
  }

  #request<T>(fault: StoreFault | undefined, isRead: boolean, effect: () => T): Promise<T> {
    const transmit = (arrive: () => void): void => {
      const delayMs = randomInteger(this.prng, 1, fault === "slow" ? 6000 : 10);
      this.#lastResponseAt = Math.max(this.#lastResponseAt, this.time.now() + delayMs);
      this.time.setTimer(delayMs, arrive);
    };
    this.requestsInFlight += 1;
    return new Promise((resolve, reject) =>
      transmit(() => {
        this.requestsInFlight -= 1;
        if (fault === "down") return reject(new Error("the store is down"));
        if (fault === "read-only" && !isRead) return reject(new Error("the store is read-only"));
        const result = effect();
        const isLost = fault === "lossy" && randomChance(this.prng, 0.5);
        transmit(() => (isLost ? reject(new Error("the answer is lost")) : resolve(result)));
      }),
    );
  }

  #recordClaims(address: string, objects: ReadonlyMap<string, StoredObject>): void {
    for (const [name, stored] of objects) {
      if (stored.kind !== "claimed") continue;
      const object = objectAddress(address, name);
      if (!this.#claims.has(object)) this.#claims.set(object, stored.half);
    }
  }
}

function getOrCreateStore(
  stores: Map<string, Map<string, StoredObject>>,
  key: string,
): Map<string, StoredObject> {
  return stores.get(key) ?? stores.set(key, new Map()).get(key)!;
}
