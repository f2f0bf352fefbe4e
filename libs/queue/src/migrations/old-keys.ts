// Reads the keys of jobs that earlier releases have added. Those wrote no key in `names`, no job's id into
// `ids`, and no time into `taken`. So nothing leads from one such key to the next, and it is searched by the
// revision that they share.
//
// A queue has no moment of opening at which its keys could be rewritten. They stay as they are until their
// jobs end.
import type { QueueLayout } from "../queue-layout";
import type { QueueStore, StoredKey } from "../queue-store";

/** True for a key in `ids`, or the key in `taken` of a delayed job, that has the old form. */
export function isWithoutValue({ text }: StoredKey): boolean {
  return text === "";
}

/** True if the newest job with a chosen id has no name, given the id's keys in `ids` and `names`. */
export function isOfUnnamedJob(idKey: StoredKey | undefined, name: StoredKey | undefined): boolean {
  return idKey !== undefined && isWithoutValue(idKey) && idKey.createRevision > (name?.modRevision ?? 0);
}

/** Returns the keys in `jobs` that were created together with a key in `ids`. */
export async function jobsAddedWith(
  { createRevision }: StoredKey,
  layout: QueueLayout,
  store: QueueStore,
): Promise<readonly StoredKey[]> {
  const bounds = { minCreateRevision: createRevision, maxCreateRevision: createRevision };
  return (await store.read([{ ...layout.all("jobs"), ...bounds, keysOnly: true }])).results[0]!.keyValues;
}

/** Returns the keys in `delayed` that were written together with a key in `taken`. */
export async function delaysWrittenWith(
  { modRevision }: StoredKey,
  layout: QueueLayout,
  store: QueueStore,
): Promise<readonly StoredKey[]> {
  const bounds = { minModRevision: modRevision, maxModRevision: modRevision };
  return (await store.read([{ ...layout.delays, ...bounds, keysOnly: true }])).results[0]!.keyValues;
}
