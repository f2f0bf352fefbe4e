/**
 * A list of encoded messages that differ only in their first bytes (heads) and share the remaining bytes (the
 * tail). So an event for thousands of watchers on one stream is encoded only once. Each message is assembled
 * when the client can receive it.
 */
export class SharedMessages {
  #takenCount = 0;
  /** The total size of the messages that were taken so far. */
  takenBytes = 0;

  constructor(
    private readonly heads: readonly Uint8Array[],
    readonly sharedTail: Uint8Array,
  ) {}

  /** The number of messages not taken yet. */
  get remaining(): number {
    return this.heads.length - this.#takenCount;
  }

  /** Takes the heads of the next messages: at least one and at most `maxCount`, all of the same length. */
  takeSameLength(maxCount: number): readonly Uint8Array[] {
    const startIndex = this.#takenCount;
    const { length } = this.heads[startIndex]!;
    const endIndexMax = Math.min(startIndex + maxCount, this.heads.length);
    let endIndex = startIndex + 1;
    while (endIndex < endIndexMax && this.heads[endIndex]!.length === length) endIndex += 1;
    this.#takenCount = endIndex;
    this.takenBytes += (endIndex - startIndex) * (length + this.sharedTail.length);
    return this.heads.slice(startIndex, endIndex);
  }

  /** The length of the next message. */
  get nextLength(): number {
    return this.heads[this.#takenCount]!.length + this.sharedTail.length;
  }

  /**
   * Assembles and sends the messages one by one, until `send` returns false.
   *
   * @returns false if `send` returned false, and true otherwise.
   */
  sendEach(send: (message: Uint8Array) => boolean): boolean {
    while (this.remaining > 0) {
      const [head] = this.takeSameLength(1);
      if (!send(Buffer.concat([head!, this.sharedTail]))) return false;
    }
    return true;
  }
}
