import { randomChance, randomInteger, type Prng } from "@quorate/base";
import { objectAddress, type ProgressNote, type StoredObject } from "@quorate/witness";
import type { StoreFault } from "../simulated-witness";
import { includes } from "./data";

const SLOW_SECONDS_MAX = 6;

/** The objects in all stores of a witness. Every cluster of a seed reaches them, also a copy for staging. */
export class WitnessObjects {
  /** By machine. */
  readonly faults = new Map<object, StoreFault>();
  /** By object: the writes that were acknowledged more than one interval of notes ago. No claim may lose them. */
  readonly protectedWrites = new Map<string, bigint>();
  /** By object and voter. */
  readonly #notes = new Map<string, Map<bigint, { readonly note: ProgressNote; readonly machine: object }>>();
  readonly #objects = new Map<string, StoredObject>();
  /** The slow requests and answers that arrive in each of the next seconds. */
  readonly #arriving: ((() => void)[] | undefined)[] = [];
  #names = 0;

  constructor(private readonly prng: Prng) {}

  read(object: string): StoredObject {
    return this.#objects.get(object) ?? { kind: "missing" };
  }

  notesOf(object: string): ProgressNote[] {
    return this.#objects.has(object)
      ? [...(this.#notes.get(object)?.values() ?? [])].map(({ note }) => note)
      : [];
  }

  /** A clone or a copy may have replaced a voter's note. */
  wroteLast(machine: object, object: string, member: bigint): boolean {
    return this.#notes.get(object)?.get(member)?.machine === machine;
  }

  /** @param writes Those up to the note's entry. */
  writeNote(machine: object, object: string, note: ProgressNote, writes: bigint, leads: boolean): void {
    if (this.faults.has(machine)) return;
    const notes = this.#notes.get(object) ?? this.#notes.set(object, new Map()).get(object)!;
    // A majority of old disks has elected this leader, or a clone or a copy replaces the note of its original. Notes can't help then.
    const replacesOther = (notes.get(note.member)?.machine ?? machine) !== machine;
    if ((leads || replacesOther) && !includes(writes, this.protectedWrites.get(object) ?? 0n))
      this.protectedWrites.delete(object);
    notes.set(note.member, { note, machine });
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

  /** Reads an object, or claims it for `half` unless `isForbidden`. `answer` gets `undefined` if the request or its response is lost. */
  ask(
    machine: object,
    object: string,
    half: readonly bigint[] | undefined,
    isForbidden: (found: StoredObject) => boolean,
    answer: (found: StoredObject | undefined) => void,
  ): void {
    const fault = this.faults.get(machine);
    if (fault === "down") return answer(undefined);
    if (fault === "unmounted") return answer({ kind: "missing" });
    const travel = (arrive: () => void): void => {
      if (fault === "slow")
        (this.#arriving[randomInteger(this.prng, 0, SLOW_SECONDS_MAX)] ??= []).push(arrive);
      else arrive();
    };
    travel(() => {
      const wasForbidden = isForbidden(this.read(object));
      if (half !== undefined && this.read(object).kind === "open" && !wasForbidden) {
        if (fault === "read-only") return answer(undefined);
        this.#objects.set(object, { kind: "claimed", half });
      }
      const found = this.read(object);
      travel(() => answer(fault === "lossy" && randomChance(this.prng, 0.5) ? undefined : found));
    });
  }

  tick(): void {
    for (const arrive of this.#arriving.shift() ?? []) arrive();
  }
}
