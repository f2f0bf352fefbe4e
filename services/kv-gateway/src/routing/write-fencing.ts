import type { WriteSequence } from "@quorate/protocol";
import type { StampedCommands } from "@quorate/wire";
import type { WriteCall } from "../call/routed-call";

/**
 * The gateway's part of write fencing. Write fencing keeps a write that its client has abandoned from taking
 * effect after a later write.
 *
 * Clients put a stamp with a sequence number on their writes, and the leader keeps a table of the abandoned
 * numbers. The id of that table is the epoch. The gateway tracks the epoch and forwards the stamps.
 * `WriteSequence` explains the protocol.
 */
export class WriteFencing {
  #term = 0;
  /** A counter that the leader keeps within its term. Term and generation together form the epoch. */
  #generation = 0;
  #epoch = "";
  /**
   * The writes of one client message may be split over several proposals. For each message whose writes must
   * keep their order, this map holds the number of the last proposal that carried some of them.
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
   * Returns the stamps (the clients' write sequence numbers) for a proposal. Consecutive calls with the same
   * stamp share one entry. Returns `undefined` if no call has a stamp.
   *
   * @param calls The calls in the proposal. Their stamps have the epoch that {@link epochOfTerm} last
   *   returned.
   */
  stampsForProposal(calls: readonly WriteCall[], proposalNumber: number): StampedCommands[] | undefined {
    let stamps: StampedCommands[] | undefined;
    for (let position = 0, runLength; position < calls.length; position += runLength) {
      const { stamp } = calls[position]!;
      for (
        runLength = 1;
        position + runLength < calls.length && calls[position + runLength]!.stamp === stamp;
      )
        runLength += 1;
      if (stamp === undefined) continue;
      const { client, sequence, highestAbandoned, repeatsKeys } = stamp;
      const previousProposal = repeatsKeys ? (this.#lastProposals.get(stamp) ?? 0) : 0;
      if (repeatsKeys) this.#lastProposals.set(stamp, proposalNumber);
      (stamps ??= []).push({
        position,
        count: runLength,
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
