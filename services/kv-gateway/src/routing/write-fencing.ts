import type { WriteSequence } from "@quorate/protocol";
import type { StampedCommands } from "@quorate/wire";
import type { WriteCall } from "../call/routed-call";

/**
 * The gateway's part of fencing: it knows the leader's epoch, and passes the stamps of clients on.
 * `WriteSequence` explains the protocol.
 */
export class WriteFencing {
  #term = 0;
  #generation = 0;
  #epoch = "";
  /** The last proposal with a part of each message whose writes must keep their order. */
  readonly #lastProposals = new WeakMap<WriteSequence, number>();

  /** Returns the epoch of the leader of this term. */
  epochOfTerm(term: number): string {
    if (term !== this.#term) this.setEpoch(term, 0);
    return this.#epoch;
  }

  setEpoch(term: number, generation: number): void {
    this.#term = term;
    this.#generation = generation;
    this.#epoch = `${term}.${generation}`;
  }

  /**
   * Returns the stamps for a proposal, or `undefined` if none of its calls has one.
   *
   * @param calls Their stamps have the epoch that {@link epochOfTerm} has last returned.
   */
  stampsForProposal(calls: readonly WriteCall[], proposal: number): StampedCommands[] | undefined {
    let stamps: StampedCommands[] | undefined;
    for (let position = 0, count; position < calls.length; position += count) {
      const { stamp } = calls[position]!;
      for (count = 1; position + count < calls.length && calls[position + count]!.stamp === stamp;)
        count += 1;
      if (stamp === undefined) continue;
      const { client, sequence, highestAbandoned: givenUp, repeatsKeys } = stamp;
      const after = repeatsKeys ? (this.#lastProposals.get(stamp) ?? 0) : 0;
      if (repeatsKeys) this.#lastProposals.set(stamp, proposal);
      (stamps ??= []).push({
        position,
        count,
        client,
        sequence,
        givenUp,
        generation: this.#generation,
        after,
      });
    }
    return stamps;
  }
}
