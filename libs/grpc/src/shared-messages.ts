/**
 * Encoded messages that consist of different heads and the same rest. Events for thousands of watchers of a stream are encoded
 * once, and a message is joined only when the client reads it.
 */
export class SharedMessages {
  #taken = 0;
  /** The bytes of all messages that were taken. */
  takenBytes = 0;

  constructor(
    private readonly heads: readonly Uint8Array[],
    readonly rest: Uint8Array,
  ) {}

  /** The number of messages not taken yet. */
  get left(): number {
    return this.heads.length - this.#taken;
  }

  /** Takes the next heads: between one and `most`, all of the same length. */
  takeAlike(most: number): readonly Uint8Array[] {
    const from = this.#taken;
    const { length } = this.heads[from]!;
    const until = Math.min(from + most, this.heads.length);
    let at = from + 1;
    while (at < until && this.heads[at]!.length === length) at += 1;
    this.#taken = at;
    this.takenBytes += (at - from) * (length + this.rest.length);
    return this.heads.slice(from, at);
  }

  /** The length of the next message. */
  get nextLength(): number {
    return this.heads[this.#taken]!.length + this.rest.length;
  }

  /** Joins and sends messages one by one until `send` returns false. @returns false if it did. */
  sendWhole(send: (message: Uint8Array) => boolean): boolean {
    while (this.left > 0) {
      const [head] = this.takeAlike(1);
      if (!send(Buffer.concat([head!, this.rest]))) return false;
    }
    return true;
  }
}
