import type { RaftEffect } from "../src/effect";
import type { RaftInput } from "../src/input";
import type { MemberId, WitnessObjectState } from "../src/types";

export type WitnessRequest = Extract<RaftEffect, { kind: "ask-witness" }>;
export type WitnessResponse = Extract<RaftInput, { kind: "witness-answered" }>;

/** An in-memory store with the guarantees on which the witness relies. */
export class WitnessStore {
  /** The claimed half of each object, including deleted objects. */
  readonly claims = new Map<string, readonly MemberId[]>();
  /** The objects that exist, the oldest first. */
  readonly objects = new Set<string>();
  #created = 0;

  create(): string {
    this.#created += 1;
    const witnessKey = `o${this.#created}`;
    this.objects.add(witnessKey);
    return witnessKey;
  }

  /** Deletes the objects that were created before this one. */
  deleteBefore(witnessKey: string): void {
    for (const other of this.objects)
      if (Number(other.slice(1)) < Number(witnessKey.slice(1))) this.objects.delete(other);
  }

  stateOf(witnessKey: string): WitnessObjectState {
    if (!this.objects.has(witnessKey)) return { kind: "missing" };
    const half = this.claims.get(witnessKey);
    return half === undefined ? { kind: "open" } : { kind: "claimed", half };
  }

  respond({ object: witnessKey, claim }: WitnessRequest): WitnessResponse {
    if (claim !== undefined && this.stateOf(witnessKey).kind === "open") this.claims.set(witnessKey, claim);
    return { kind: "witness-answered", object: witnessKey, state: this.stateOf(witnessKey) };
  }
}
