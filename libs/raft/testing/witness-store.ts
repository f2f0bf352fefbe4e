import type { RaftEffect } from "../src/effect";
import type { RaftInput } from "../src/input";
import type { MemberId, ObjectState } from "../src/types";

export type WitnessRequest = Extract<RaftEffect, { kind: "ask-witness" }>;
export type WitnessAnswer = Extract<RaftInput, { kind: "witness-answered" }>;

/** A store that keeps the promises on which the witness rests. */
export class WitnessStore {
  /** Also those of deleted objects. */
  readonly claims = new Map<string, readonly MemberId[]>();
  /** The objects that exist, the oldest first. */
  readonly objects = new Set<string>();
  #created = 0;

  create(): string {
    this.#created += 1;
    const object = `o${this.#created}`;
    this.objects.add(object);
    return object;
  }

  /** Deletes the objects that were created before this one. */
  deleteBefore(object: string): void {
    for (const other of this.objects)
      if (Number(other.slice(1)) < Number(object.slice(1))) this.objects.delete(other);
  }

  stateOf(object: string): ObjectState {
    if (!this.objects.has(object)) return { kind: "missing" };
    const half = this.claims.get(object);
    return half === undefined ? { kind: "open" } : { kind: "claimed", half };
  }

  answer({ object, claim }: WitnessRequest): WitnessAnswer {
    if (claim !== undefined && this.stateOf(object).kind === "open") this.claims.set(object, claim);
    return { kind: "witness-answered", object, state: this.stateOf(object) };
  }
}
