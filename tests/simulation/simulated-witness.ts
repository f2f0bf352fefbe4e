import { pause, randomChance, randomInteger, type Prng, type VirtualTime } from "@quorate/base";
import type { StoredObject } from "@quorate/witness";
import { MemoryStore } from "../../libs/witness/testing/memory-store";
import type { WitnessAccess } from "../../services/raft-node/src/witness/node-witness";

/** "slow": a request takes up to 12 s, which is longer than a member waits. "lossy": half of the answers are lost. */
export type StoreFault = "down" | "slow" | "lossy";

/** The stores of a witness, and each host's way to them. A request takes effect even if its sender has crashed meanwhile. */
export class SimulatedWitness {
  /** By the name of a host. */
  readonly faults = new Map<string, StoreFault>();
  /** Requests that have not reached a store yet. */
  underWay = 0;
  /** The objects of each store, by its address. */
  readonly #stores = new Map<string, Map<string, StoredObject>>();
  /** Also those of deleted objects. */
  readonly #claims = new Map<string, readonly bigint[]>();
  #names = 0;

  constructor(
    private readonly time: VirtualTime,
    private readonly prng: Prng,
  ) {}

  /** The addresses of all objects that exist. */
  get objects(): string[] {
    return [...this.#stores].flatMap(([address, objects]) =>
      [...objects.keys()].map((name) => `${address}#${name}`),
    );
  }

  claimOf(object: string): readonly bigint[] | undefined {
    return this.#claims.get(object);
  }

  empty(): void {
    for (const objects of this.#stores.values()) objects.clear();
  }

  accessOf(host: string): WitnessAccess {
    return {
      drawName: () => `${(this.#names += 1)}`,
      open: async (address) => {
        const objects = this.#stores.get(address) ?? new Map<string, StoredObject>();
        this.#stores.set(address, objects);
        return new MemoryStore(objects, async (effect) => {
          const fault = this.faults.get(host);
          const travel = (): Promise<void> =>
            pause(randomInteger(this.prng, 1, fault === "slow" ? 6000 : 10), this.time);
          this.underWay += 1;
          await travel();
          this.underWay -= 1;
          if (fault === "down") throw new Error("the store is down");
          const result = effect();
          for (const [name, object] of objects)
            if (object.kind === "claimed") this.#claims.set(`${address}#${name}`, object.half);
          await travel();
          if (fault === "lossy" && randomChance(this.prng, 0.5)) throw new Error("the answer is lost");
          return result;
        });
      },
    };
  }
}
