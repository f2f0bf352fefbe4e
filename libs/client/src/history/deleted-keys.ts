import { binaryString, compareBytes, pushAll, successorOf } from "@quorate/base";
import type { RevisionTime } from "@quorate/inspection";
import { between, exactly, type KeyRange } from "../values/key-range";
import type { KeyValue } from "../values/key-value";
import { HISTORY_OPTIONS, type HistorySource } from "./key-history";
import { BOOLEAN, REVISION, type OptionsOf } from "../calls/options";
import { withJson } from "../json";

export const DELETED_KEYS_OPTIONS = {
  ...HISTORY_OPTIONS,
  /** True leaves out `previous`, so that no values are read. A `get` at the revision before a deletion returns one. Default: false. */
  keysOnly: BOOLEAN,
  /** Only the deletions after this revision count. The older history is not read, which is faster. Default: 0. */
  after: REVISION,
};
export type DeletedKeysOptions = OptionsOf<typeof DELETED_KEYS_OPTIONS>;

/** A key that was deleted, and doesn't exist now. */
export interface DeletedKey {
  readonly key: Uint8Array;
  /** The revision of its last deletion. */
  readonly revision: number;
  /** About when that was. Only with the option `times`, and if it is known. */
  readonly time?: RevisionTime;
  /** The key-value before the deletion. `undefined`: it was compacted, or the call had `keysOnly`. */
  readonly previous: KeyValue | undefined;
}

export interface DeletedKeys {
  /** Last deleted first; keys of the same deletion in their order. */
  readonly keys: readonly DeletedKey[];
  /** The revision of the last deletion in the range, even if its keys exist again, or 0. */
  readonly lastRevision: number;
  /** The revision up to which history was compacted, or 0. Keys that were deleted before are unknown. */
  readonly compactRevision: number;
  /** True if more keys were deleted than `limit`. */
  readonly more: boolean;
}

const LIMIT = 10_000;
/** Keys that are looked up at once. */
const LOOKUPS = 1000;

/** See `QuorateClient.deletedKeys`. */
export async function deletedKeysOf(
  wanted: KeyRange,
  { limit = LIMIT, keysOnly = false, after = 0, ...options }: DeletedKeysOptions,
  { read, range }: HistorySource,
): Promise<DeletedKeys> {
  /** In the order of the last deletions. */
  const found = new Map<string, DeletedKey>();
  /** One iterator for all removals: a new one would pass the places of all removed keys again. */
  let oldest: Iterator<string, undefined> | undefined;
  let lastRevision = 0;
  let compactRevision = 0;
  let more = false;
  const last = after > 0 && (await range(wanted, { signal: options.signal, countOnly: true })).revision;
  const past = read(
    {
      range: wanted,
      ...(last && { revisions: { first: after + 1, last } }),
      previous: !keysOnly,
      without: "puts",
      ...options,
    },
    {
      event: ({ revision, keyValue: { key }, previous }) => {
        const name = binaryString(key);
        found.delete(name);
        found.set(name, withJson({ key, revision, previous }));
        lastRevision = revision;
        if (found.size <= limit) return;
        oldest ??= found.keys();
        found.delete(oldest.next().value!);
        more = true;
      },
      compacted: (revision) => {
        found.clear();
        more = false;
        lastRevision = 0;
        compactRevision = revision;
        return Promise.resolve();
      },
    },
  );
  await past.revision;
  const deleted = [...found.values()].sort((a, b) => compareBytes(a.key, b.key));
  const keys: DeletedKey[] = [];
  for (let at = 0; at < deleted.length; at += LOOKUPS) {
    const some = deleted.slice(at, at + LOOKUPS);
    pushAll(keys, await stillMissing(some, range));
  }
  // Sorting is stable, so keys of one deletion keep their order.
  return { keys: keys.sort((a, b) => b.revision - a.revision), lastRevision, compactRevision, more };
}

/** @param keys In their order. */
async function stillMissing(
  keys: readonly DeletedKey[],
  range: HistorySource["range"],
): Promise<readonly DeletedKey[]> {
  const countIn = async (part: KeyRange): Promise<number> => (await range(part, { countOnly: true })).count;
  // After the deletion of a range, one request tells that all its keys are still gone.
  if (keys.length > 1 && (await countIn(between(keys[0]!.key, successorOf(keys.at(-1)!.key)))) === 0)
    return keys;
  const counts = await Promise.all(keys.map(({ key }) => countIn(exactly(key))));
  return keys.filter((_, at) => counts[at] === 0);
}
