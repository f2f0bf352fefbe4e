/**
 * Pipelines the commits on a hot key, so that calls don't wait for each other's responses.
 *
 * Without pipelining, each call waits for the preceding call's response, reads the key and commits. That
 * takes two round trips, during which no other call can change the key. But the client knows what the
 * preceding call writes. So the next function runs at once on that predicted value (a *speculative read*),
 * and its commit follows right behind.
 *
 * The revision of the preceding write isn't known yet, so the commit can't compare it. The commit compares
 * two other things. The preceding call's commit marker (a key written in the same transaction) proves that
 * the write has happened. The key's version and create revision prove that no other write has followed. If
 * the preceding write fails or is overtaken, these conditions fail, and the function runs again.
 */
import { copyBytes } from "@quorate/base";
import { untilAborted } from "../calls/abort";
import { QuorateError } from "../errors";
import { compare, type Condition } from "../kv/transaction";
import { KeyValue, type KeyValueFields } from "../values/key-value";
import type { RangeResult, ResponseHeader } from "../values/results";

/** A put of an existing key, in a commit that is in flight. */
export class InFlightWrite {
  /** The predicted state of the key after this write. */
  readonly after: Omit<KeyValueFields, "key" | "modRevision">;
  /** Set once the write has taken effect. */
  header: ResponseHeader | undefined;
  hasEnded = false;
  readonly #endResolvers = Promise.withResolvers<void>();

  constructor(
    { before, after }: { readonly before: KeyValue; readonly after: KeyValue },
    /** A condition that holds only if this write has taken effect. */
    readonly proof: Condition,
  ) {
    const { value, lease } = after;
    this.after = { value, lease, createRevision: before.createRevision, version: before.version + 1 };
  }

  get whenEnded(): Promise<void> {
    return this.#endResolvers.promise;
  }

  /**
   * Records that the write has ended.
   *
   * @param header `undefined` if the write has failed, or if its outcome is unknown.
   */
  ended(header: ResponseHeader | undefined): void {
    this.header = header;
    this.hasEnded = true;
    this.#endResolvers.resolve();
  }
}

/**
 * A placeholder header for a speculative read. No caller sees this header, because each call ends with the
 * header of a real response.
 */
const NO_HEADER: ResponseHeader = { clusterId: 0n, memberId: 0n, revision: 0, term: 0 };

/**
 * The predicted state of a key after an in-flight write. One run of a transaction function gets this state
 * instead of reading the key.
 */
export class SpeculativeRead {
  readonly keyValue: KeyValue;
  /**
   * True if the transaction function has read the key's revision before that revision was known. The function
   * got 0, and must run again.
   */
  wasRevisionNeeded = false;
  /**
   * The write's revision as read from the store. Set only if the write's own call ended without learning its
   * outcome.
   */
  readBackRevision: number | undefined;

  /**
   * @param queueKey The id of the key in `KeyQueues`.
   * @param key The key, with the prefix of its namespace.
   */
  constructor(
    readonly queueKey: string,
    key: Uint8Array,
    private readonly write: InFlightWrite,
  ) {
    const { after } = write;
    this.keyValue = new KeyValue({
      ...after,
      key: copyBytes(key),
      value: copyBytes(after.value),
      modRevision: 0,
    });
    Object.defineProperty(this.keyValue, "modRevision", { get: () => this.#revision() });
  }

  /**
   * Returns the error that aborts a transaction function at its next read, if its speculative read was wrong.
   * The `transact` call doesn't fail with this error, but runs the function again.
   */
  static abortError(): QuorateError {
    const message =
      "the key was read before the last change of it was committed, so the function will be called again";
    return new QuorateError("ABORTED", message, "definite");
  }

  get result(): RangeResult {
    return { header: NO_HEADER, revision: 0, keyValues: [this.keyValue], count: 1, more: false };
  }

  get isWrong(): boolean {
    return this.wasRevisionNeeded || (this.write.hasEnded && this.write.header === undefined);
  }

  /**
   * The conditions that a commit checks instead of the key's revision. `undefined` once that revision is
   * known.
   */
  get conditions(): Condition[] | undefined {
    const { header, proof: appliedCondition, after } = this.write;
    if (header !== undefined) return undefined;
    const { key } = this.keyValue;
    return [
      appliedCondition,
      compare.version(key, "=", after.version),
      compare.createRevision(key, "=", after.createRevision),
    ];
  }

  /**
   * Waits until the write has ended.
   *
   * @returns The header of the write, or `undefined` if the speculation was wrong.
   * @throws {QuorateError} CANCELLED
   */
  async confirmed(signal: AbortSignal | undefined): Promise<ResponseHeader | undefined> {
    if (!this.isWrong && !this.write.hasEnded) await untilAborted(this.write.whenEnded, signal);
    return this.isWrong ? undefined : this.write.header;
  }

  #revision(): number {
    const revision = this.write.header?.revision ?? this.readBackRevision;
    this.wasRevisionNeeded ||= revision === undefined;
    return revision ?? 0;
  }
}
