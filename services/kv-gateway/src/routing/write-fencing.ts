import type { WriteSequence } from "@quorate/protocol";
import type { StampedCommands } from "@quorate/wire";
import type { WriteCall } from "../call/routed-call";

/**
 * The gateway's part of write fencing, which keeps a client's abandoned write from taking effect after a
 * later write. The gateway tracks the leader's epoch, and forwards the sequence stamps that clients put on
 * their writes. `WriteSequence` explains the protocol.
 */
export class WriteFencing {
  #term = 0;
  #generation = 0;
  #epoch = "";
  /**
   * For each client message whose writes must keep their order, the number of the last proposal that carried
   * some of those writes.
   */
  readonly #lastProposals = new WeakMap<WriteSequence, number>();

  /** Returns the fencing epoch (`TERM.GENERATION`) of the leader of this term. */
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
   * Returns the clients' sequence stamps for a proposal, one for each run of consecutive calls with the same
   * stamp. Returns `undefined` if no call has a stamp.
   *
   * @param calls The calls in the proposal. Their stamps have the epoch that {@link epochOfTerm} last
   *   returned.
   */
  stampsForProposal(calls: readonly WriteCall[], proposal: number): StampedCommands[] | undefined {
    let stamps: StampedCommands[] | undefined;
    for (let position = 0, count; position < calls.length; position += count) {
      const { stamp } = calls[position]!;
      for (count = 1; position + count < calls.length && calls[position + count]!.stamp === stamp;)
        count += 1;
      if (stamp === undefined) continue;
      const { client, sequence, highestAbandoned, repeatsKeys } = stamp;
      const previousProposal = repeatsKeys ? (this.#lastProposals.get(stamp) ?? 0) : 0;
      if (repeatsKeys) this.#lastProposals.set(stamp, proposal);
      (stamps ??= []).push({
        position,
        count,
        client,
        sequence,
        givenUp: highestAbandoned,
        generation: this.#generation,
        after: previousProposal,
      });
    }
    return stamps;
  }
}
