import { randomInt } from "node:crypto";
import { parseEpochDetails, NO_EPOCH, formatWriteSequence } from "@quorate/protocol";

/** The sequence number of one message of writes, and the header value that carries it. */
export interface SequenceHeader {
  readonly sequence: number;
  readonly text: string;
}

/**
 * Assigns sequence numbers to a client's writes, so that a write with an unknown outcome can't take effect
 * after a later write. `WriteSequence` explains the protocol.
 */
export class WriteSequencer {
  readonly #clientId = randomInt(2 ** 47, 2 ** 48);
  #lastSequence = 0;
  /** The highest sequence number of a message that ended with an unknown outcome. */
  #highestAbandonedSequence = 0;
  #epoch = NO_EPOCH;

  /**
   * Returns the header for the next message of writes.
   *
   * @param repeatsKeys Whether the message has several writes of one key.
   */
  nextHeader(repeatsKeys: boolean): SequenceHeader {
    const sequence = (this.#lastSequence += 1);
    const text = formatWriteSequence({
      client: this.#clientId,
      sequence,
      highestAbandoned: this.#highestAbandonedSequence,
      repeatsKeys,
      epoch: this.#epoch,
    });
    return { sequence, text };
  }

  /** Called when a write of this message has ended with an unknown outcome. */
  abandon({ sequence }: SequenceHeader): void {
    this.#highestAbandonedSequence = Math.max(this.#highestAbandonedSequence, sequence);
  }

  /**
   * Adopts the leader's epoch after the leader has rejected a write as stale.
   *
   * @param details The fields of the failure `stale-write`.
   */
  updateEpoch(details: string): void {
    this.#epoch = parseEpochDetails(details);
  }
}
