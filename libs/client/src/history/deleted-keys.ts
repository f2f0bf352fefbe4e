import { binaryString, compareBytes, pushAll, successorOf } from "@quorate/base";
import type { RevisionTime } from "@quorate/inspection";
import { between, exactly, type KeyRange } from "../values/key-range";
import type { KeyValue } from "../values/key-value";
import { HISTORY_OPTIONS, type HistorySource } from "./key-history";
import { BOOLEAN, REVISION, type OptionsOf } from "../calls/options";
import { withJson } from "../json";

export const DELETED_KEYS_OPTIONS = {
  ...HISTORY_OPTIONS,
  /**
   * If true, the results omit `previous`, so that no values are read. To get such a value later, call `get`
   * at the revision before the deletion. Default: false.
   */
  keysOnly: BOOLEAN,
  /**
   * Only the deletions after this revision count. The older history is not read, which is faster. Default: 0.
   */
  after: REVISION,
};
export type DeletedKeysOptions = OptionsOf<typeof DELETED_KEYS_OPTIONS>;

/** A key that was deleted, and doesn't exist now. */
export interface DeletedKey {
  readonly key: Uint8Array;
  /** The revision of its last deletion. */
  readonly revision: number;
  /** The approximate time of the deletion. Only with the option `times`, and if it is known. */
  readonly time?: RevisionTime;
  /**
   * The key-value before the deletion. `undefined` if that version was compacted, or if the call had
   * `keysOnly`.
   */
  readonly previous: KeyValue | undefined;
}

export interface DeletedKeys {
  /** The most recently deleted keys first. Keys of the same deletion are in key order. */
  readonly keys: readonly DeletedKey[];
  /**
   * The revision of the last deletion in the range, or 0 if there was none. A deletion counts even if its
   * keys have been created again.
   */
  readonly lastRevision: number;
  /** The revision up to which history was compacted, or 0. Keys that were deleted before are unknown. */
  readonly compactRevision: number;
  /** True if more keys were deleted than `limit`. */
  readonly more: boolean;
}

const DEFAULT_LIMIT = 10_000;
/** How many keys are looked up concurrently. */
const CONCURRENT_LOOKUPS_MAX = 1000;

/** Implements `QuorateClient.deletedKeys`. */
export async function readDeletedKeys(
  keyRange: KeyRange,
  { limit = DEFAULT_LIMIT, keysOnly = false, after = 0, ...options }: DeletedKeysOptions,
  { read, range }: HistorySource,
): Promise<DeletedKeys> {
  /** The deleted keys, ordered by their last deletion. */
  const deletions = new Map<string, DeletedKey>();
  /**
   * Iterates over the keys of `deletions`, oldest first, to evict those beyond `limit`. The iterator is
   * reused for speed: each new iterator of a `Map` would have to skip the slots of all removed keys again.
   */
  let evictionIterator: Iterator<string, undefined> | undefined;
  let lastRevision = 0;
  let compactRevision = 0;
  let hasMore = false;
  const currentRevision =
    after > 0 && (await range(keyRange, { signal: options.signal, countOnly: true })).revision;
  const reader = read(
    {
      range: keyRange,
      ...(currentRevision && { revisions: { first: after + 1, last: currentRevision } }),
      previous: !keysOnly,
      without: "puts",
      ...options,
    },
    {
      event: ({ revision, keyValue: { key }, previous }) => {
        const binaryKey = binaryString(key);
        deletions.delete(binaryKey);
        deletions.set(binaryKey, withJson({ key, revision, previous }));
        lastRevision = revision;
        if (deletions.size <= limit) return;
        evictionIterator ??= deletions.keys();
        deletions.delete(evictionIterator.next().value!);
        hasMore = true;
      },
      compacted: (revision) => {
        deletions.clear();
        hasMore = false;
        lastRevision = 0;
        compactRevision = revision;
        return Promise.resolve();
      },
    },
  );
  await reader.revision;
  const sortedDeletions = [...deletions.values()].sort((a, b) => compareBytes(a.key, b.key));
  const keys: DeletedKey[] = [];
  for (let offset = 0; offset < sortedDeletions.length; offset += CONCURRENT_LOOKUPS_MAX) {
    const batch = sortedDeletions.slice(offset, offset + CONCURRENT_LOOKUPS_MAX);
    pushAll(keys, await filterStillDeleted(batch, range));
  }
  // Sorting is stable, so keys of one deletion keep their order.
  return { keys: keys.sort((a, b) => b.revision - a.revision), lastRevision, compactRevision, more: hasMore };
}

/**
 * Returns those keys that have not been created again.
 *
 * @param keys Sorted by key.
 */
async function filterStillDeleted(
  keys: readonly DeletedKey[],
  readRange: HistorySource["range"],
): Promise<readonly DeletedKey[]> {
  const countKeys = async (keyRange: KeyRange): Promise<number> =>
    (await readRange(keyRange, { countOnly: true })).count;
  // After a range delete, one request can show that all its keys are still absent.
  if (keys.length > 1 && (await countKeys(between(keys[0]!.key, successorOf(keys.at(-1)!.key)))) === 0)
    return keys;
  const counts = await Promise.all(keys.map(({ key }) => countKeys(exactly(key))));
  return keys.filter((_, index) => counts[index] === 0);
}
