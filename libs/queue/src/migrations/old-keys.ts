// Reads the keys of jobs that earlier releases added. Those releases wrote no key in `names`, no job id into
// `ids`, and no due time into `taken`. So one key of such a job doesn't point to its other keys. They are
// found by the revision that they have in common.
//
// A queue is never explicitly opened, so there is no moment at which old keys could be migrated. They stay as
// they are until their jobs end.
import type { QueueLayout } from "../queue-layout";
import type { QueueStore, StoredKey } from "../queue-store";

/**
 * True if a key has the empty value that earlier releases wrote. Applies to a key in `ids`, or to a delayed
 * job's key in `taken`.
 */
export function isWithoutValue({ text }: StoredKey): boolean {
  return text === "";
}

/**
 * True if the newest job with a caller-chosen id has no key in `names`. That is so if an earlier release
 * added the job. The arguments are the chosen id's keys in `ids` and `names`.
 */
export function isOfUnnamedJob(idKey: StoredKey | undefined, nameKey: StoredKey | undefined): boolean {
  return idKey !== undefined && isWithoutValue(idKey) && idKey.createRevision > (nameKey?.modRevision ?? 0);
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
