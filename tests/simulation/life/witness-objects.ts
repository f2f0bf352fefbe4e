import { randomChance, randomInteger, type Prng } from "@quorate/base";
import { objectAddress, type StoredObject } from "@quorate/witness";
import type { StoreFault } from "../simulated-witness";

const SLOW_SECONDS_MAX = 6;

/** The objects in all stores of a witness. Every cluster of a seed reaches them, also a copy for staging. */
export class WitnessObjects {
  /** By machine. */
  readonly faults = new Map<object, StoreFault>();
  readonly #objects = new Map<string, StoredObject>();
  /** The slow requests and answers that arrive in each of the next seconds. */
  readonly #arriving: ((() => void)[] | undefined)[] = [];
  #names = 0;

  constructor(private readonly prng: Prng) {}

  read(object: string): StoredObject {
    return this.#objects.get(object) ?? { kind: "missing" };
  }

  create(store: string): string {
    const object = objectAddress(store, `${(this.#names += 1)}`);
    this.#objects.set(object, { kind: "open", version: "" });
    return object;
  }

  delete(machine: object, objects: readonly string[]): void {
    if (!this.faults.has(machine)) for (const object of objects) this.#objects.delete(object);
  }

  empty(): void {
    this.#objects.clear();
  }

  /** Reads an object, or claims it for `half`. `answer` gets `undefined` if the request or its answer is lost. */
  ask(
    machine: object,
    object: string,
    half: readonly bigint[] | undefined,
    answer: (found: StoredObject | undefined) => void,
  ): void {
    const fault = this.faults.get(machine);
    if (fault === "down") return answer(undefined);
    const travel = (arrive: () => void): void => {
      if (fault === "slow")
        (this.#arriving[randomInteger(this.prng, 0, SLOW_SECONDS_MAX)] ??= []).push(arrive);
      else arrive();
    };
    travel(() => {
      if (half !== undefined && this.read(object).kind === "open")
        this.#objects.set(object, { kind: "claimed", half });
      const found = this.read(object);
      travel(() => answer(fault === "lossy" && randomChance(this.prng, 0.5) ? undefined : found));
    });
  }

  tick(): void {
    for (const arrive of this.#arriving.shift() ?? []) arrive();
  }
}
