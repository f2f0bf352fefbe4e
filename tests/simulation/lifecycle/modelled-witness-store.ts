import { randomChance, randomInteger, type Prng } from "@quorate/base";
import { objectAddress, type ProgressNote, type StoredObject } from "@quorate/witness";
import type { StoreFault } from "../simulated-witness";
import { includesWrites } from "./data";

const SLOW_SECONDS_MAX = 6;

/** The witness keys in all stores. Every cluster of a seed reaches them, also a copy for staging. */
export class ModelledWitnessStore {
  /** The current fault of the store, by the machine that sees it. */
  readonly faults = new Map<object, StoreFault>();
  /**
   * For each witness key, the writes that were acknowledged more than one interval of witness notes ago. No
   * claim may lose them.
   */
  readonly protectedWrites = new Map<string, bigint>();
  /** The witness notes, by witness key and voter. */
  readonly #notes = new Map<string, Map<bigint, { readonly note: ProgressNote; readonly machine: object }>>();
  readonly #objects = new Map<string, StoredObject>();
  /** The slow requests and responses that arrive in each of the next seconds. */
  readonly #arriving: ((() => void)[] | undefined)[] = [];
  #keyCount = 0;

  constructor(private readonly prng: Prng) {}

  read(witnessKey: string): StoredObject {
    return this.#objects.get(witnessKey) ?? { kind: "missing" };
  }

  notesOf(witnessKey: string): ProgressNote[] {
    return this.#objects.has(witnessKey)
      ? [...(this.#notes.get(witnessKey)?.values() ?? [])].map(({ note }) => note)
      : [];
  }

  /** Whether this machine wrote the current note of a voter. A clone or a copy may have replaced it. */
  wroteLast(machine: object, witnessKey: string, member: bigint): boolean {
    return this.#notes.get(witnessKey)?.get(member)?.machine === machine;
  }

  /** @param writes Those up to the note's entry. */
  writeNote(
    machine: object,
    witnessKey: string,
    note: ProgressNote,
    writes: bigint,
    isLeader: boolean,
  ): void {
    if (this.faults.has(machine)) return;
    const notes = this.#notes.get(witnessKey) ?? this.#notes.set(witnessKey, new Map()).get(witnessKey)!;
    // A majority of old disks has elected this leader, or a clone or a copy replaces the note of its
    // original. Notes can't help then.
    const replacesOther = (notes.get(note.member)?.machine ?? machine) !== machine;
    if ((isLeader || replacesOther) && !includesWrites(writes, this.protectedWrites.get(witnessKey) ?? 0n))
      this.protectedWrites.delete(witnessKey);
    notes.set(note.member, { note, machine });
  }

  create(store: string): string {
    const object = objectAddress(store, `${(this.#keyCount += 1)}`);
    this.#objects.set(object, { kind: "open", version: "" });
    return object;
  }

  delete(machine: object, objects: readonly string[]): void {
    if (!this.faults.has(machine)) for (const object of objects) this.#objects.delete(object);
  }

  empty(): void {
    this.#objects.clear();
  }

  /**
   * Reads a witness key, or claims it for `half` unless `isForbidden`. The callback gets `undefined` if the
   * request or its response is lost.
   */
  readOrClaim(
    machine: object,
    witnessKey: string,
    half: readonly bigint[] | undefined,
    isForbidden: (stored: StoredObject) => boolean,
    respond: (stored: StoredObject | undefined) => void,
  ): void {
    const fault = this.faults.get(machine);
    if (fault === "down") return respond(undefined);
    if (fault === "unmounted") return respond({ kind: "missing" });
    const transmit = (arrive: () => void): void => {
      if (fault === "slow")
        (this.#arriving[randomInteger(this.prng, 0, SLOW_SECONDS_MAX)] ??= []).push(arrive);
      else arrive();
    };
    transmit(() => {
      const wasForbidden = isForbidden(this.read(witnessKey));
      if (half !== undefined && this.read(witnessKey).kind === "open" && !wasForbidden) {
        if (fault === "read-only") return respond(undefined);
        this.#objects.set(witnessKey, { kind: "claimed", half });
      }
      const stored = this.read(witnessKey);
      transmit(() => respond(fault === "lossy" && randomChance(this.prng, 0.5) ? undefined : stored));
    });
  }

  tick(): void {
    for (const arrive of this.#arriving.shift() ?? []) arrive();
  }
}
