/**
 * Encoded messages that have different heads and the same tail. Events for thousands of watchers of a stream
 * are encoded once, and a message is assembled only when the client reads it.
 */
export class SharedMessages {
  #taken = 0;
  /** The bytes of all messages that were taken. */
  takenBytes = 0;

  constructor(
    private readonly heads: readonly Uint8Array[],
    readonly sharedTail: Uint8Array,
  ) {}

  /** The number of messages not taken yet. */
  get remaining(): number {
    return this.heads.length - this.#taken;
  }

  /** Takes the heads of the next messages: at least one and at most `maxCount`, all of the same length. */
  takeSameLength(maxCount: number): readonly Uint8Array[] {
    const from = this.#taken;
    const { length } = this.heads[from]!;
    const until = Math.min(from + maxCount, this.heads.length);
    let end = from + 1;
    while (end < until && this.heads[end]!.length === length) end += 1;
    this.#taken = end;
    this.takenBytes += (end - from) * (length + this.sharedTail.length);
    return this.heads.slice(from, end);
  }

  /** The length of the next message. */
  get nextLength(): number {
    return this.heads[this.#taken]!.length + this.sharedTail.length;
  }

  /**
   * Joins and sends messages one by one until `send` returns false.
   *
   * @returns false if it did.
   */
  sendEach(send: (message: Uint8Array) => boolean): boolean {
    while (this.remaining > 0) {
      const [head] = this.takeSameLength(1);
      if (!send(Buffer.concat([head!, this.sharedTail]))) return false;
    }
    return true;
  }
}
