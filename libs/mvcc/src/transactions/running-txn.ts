import { binaryString } from "@quorate/base";
import { rangeContains } from "../model/key-range";
import { executedOperations, type TxnPath } from "./txn";
import type { KeyRange, TxnRequest } from "../model/types";

/** A key that a transaction puts, and also deletes or puts again. */
export interface KeyChangedTwice {
  readonly key: Uint8Array;
  /** How many of the transaction's puts (of any key) run before the last change of this key. */
  readonly putsBeforeLast: number;
}

/**
 * Finds the keys that a transaction changes twice. Validation refuses most such transactions. But like etcd,
 * it accepts a put and a deletion of the same key in two cases: the deletion has no upper end, or it is in a
 * later nested transaction.
 */
export class RunningTxn {
  /** The number of puts that have run. */
  puts = 0;
  /**
   * The cached result of `keysChangedTwice`. It is computed lazily, because most transactions are written at
   * once and never need it.
   */
  #cachedKeysChangedTwice: readonly KeyChangedTwice[] | undefined;

  constructor(
    private readonly request: TxnRequest,
    private readonly path: TxnPath,
  ) {}

  get keysChangedTwice(): readonly KeyChangedTwice[] {
    if (this.#cachedKeysChangedTwice !== undefined) return this.#cachedKeysChangedTwice;
    const deletions: { readonly range: KeyRange; readonly putsBefore: number }[] = [];
    const lastPuts = new Map<
      string,
      { readonly key: Uint8Array; readonly putsBefore: number; readonly isRepeated: boolean }
    >();
    let putsBefore = 0;
    for (const op of executedOperations(this.request, this.path)) {
      if (op.kind === "delete-range") deletions.push({ range: op.request, putsBefore });
      if (op.kind !== "put") continue;
      const { key } = op.request;
      const keyString = binaryString(key);
      lastPuts.set(keyString, { key, putsBefore, isRepeated: lastPuts.has(keyString) });
      putsBefore += 1;
    }
    this.#cachedKeysChangedTwice = [...lastPuts.values()].flatMap(({ key, putsBefore, isRepeated }) => {
      const deletion = deletions.findLast(({ range }) => rangeContains(range, key));
      if (deletion === undefined && !isRepeated) return [];
      return { key, putsBeforeLast: Math.max(putsBefore, deletion?.putsBefore ?? 0) };
    });
    return this.#cachedKeysChangedTwice;
  }
}
