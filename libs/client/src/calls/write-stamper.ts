import { randomInt } from "node:crypto";
import { parseEpochDetails, NO_EPOCH, writeStampText } from "@quorate/protocol";

/** The sequence number of one message of writes, and the header value that carries it. */
export interface Stamp {
  readonly sequence: number;
  readonly text: string;
}

/** Numbers a client's writes, so that one with an unknown outcome can't take effect after a later one. `WriteSequence` explains the protocol. */
export class WriteStamper {
  readonly #clientId = randomInt(2 ** 47, 2 ** 48);
  #sequence = 0;
  #highestAbandoned = 0;
  #epoch = NO_EPOCH;

  /**
   * Returns the header for the next message of writes.
   *
   * @param repeatsKeys Whether the message has several writes of one key.
   */
  stamp(repeatsKeys: boolean): Stamp {
    const sequence = (this.#sequence += 1);
    const text = writeStampText({
      client: this.#clientId,
      sequence,
      givenUp: this.#highestAbandoned,
      repeatsKeys,
      epoch: this.#epoch,
    });
    return { sequence, text };
  }

  /** Called when a write of this message has ended with an unknown outcome. */
  giveUp({ sequence }: Stamp): void {
    this.#highestAbandoned = Math.max(this.#highestAbandoned, sequence);
  }

  /**
   * Adopts the leader's epoch after it has rejected a write.
   *
   * @param details The fields of the failure `stale-write`.
   */
  learnEpoch(details: string): void {
    this.#epoch = parseEpochDetails(details);
  }
}
