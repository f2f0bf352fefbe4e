import { randomInt } from "node:crypto";
import { epochIn, NO_EPOCH, writeStampText } from "@quorate/protocol";

/** The stamp of one message of writes. */
export interface Stamp {
  readonly sequence: number;
  readonly text: string;
}

/** Stamps a client's writes, so that one with an unknown outcome can't take effect after a later one. `WriteStamp` explains the protocol. */
export class WriteStamper {
  readonly #client = randomInt(2 ** 47, 2 ** 48);
  #sequence = 0;
  #givenUp = 0;
  #epoch = NO_EPOCH;

  /** @param repeatsKeys The message has several writes of one key. */
  stamp(repeatsKeys: boolean): Stamp {
    const sequence = (this.#sequence += 1);
    const text = writeStampText({
      client: this.#client,
      sequence,
      givenUp: this.#givenUp,
      repeatsKeys,
      epoch: this.#epoch,
    });
    return { sequence, text };
  }

  /** Called when a write of this message has ended with an unknown outcome. */
  giveUp({ sequence }: Stamp): void {
    this.#givenUp = Math.max(this.#givenUp, sequence);
  }

  /** @param details The fields of the failure `stale-write`. */
  learnEpoch(details: string): void {
    this.#epoch = epochIn(details);
  }
}
