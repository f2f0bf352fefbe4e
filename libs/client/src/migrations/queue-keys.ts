// Reads the keys of jobs that earlier releases have added. Those wrote no key in `names`, no job's id into `ids`, and no time into `taken`.
// So nothing leads from one such key to the next, and it is searched by the revision that they share.
//
// A queue has no moment of opening at which its keys could be rewritten. They stay as they are until their jobs end.
import type { RangeOptions } from "../kv/requests";
import type { KeyValue } from "../values/key-value";
import type { RangeResult } from "../values/results";

/** Reads one part of a queue. */
type ReadPart = (options: RangeOptions) => Promise<RangeResult>;

/** True for a key in `ids`, or the key in `taken` of a delayed job, that has the old form. */
export function isWithoutValue({ text }: KeyValue): boolean {
  return text === "";
}

/** True if the newest job with a chosen id has no name, given the id's keys in `ids` and `names`. */
export function isOfUnnamedJob(remembered: KeyValue | undefined, name: KeyValue | undefined): boolean {
  return (
    remembered !== undefined &&
    isWithoutValue(remembered) &&
    remembered.createRevision > (name?.modRevision ?? 0)
  );
}

/** Returns the keys in `jobs` that were created together with a key in `ids`. */
export async function jobsAddedWith(
  { createRevision }: KeyValue,
  readJobs: ReadPart,
): Promise<readonly KeyValue[]> {
  const bounds = { minCreateRevision: createRevision, maxCreateRevision: createRevision };
  return (await readJobs({ ...bounds, keysOnly: true })).keyValues;
}

/** Returns the keys in `delayed` that were written together with a key in `taken`. */
export async function delaysWrittenWith(
  { modRevision }: KeyValue,
  readDelays: ReadPart,
): Promise<readonly KeyValue[]> {
  const bounds = { minModRevision: modRevision, maxModRevision: modRevision };
  return (await readDelays({ ...bounds, keysOnly: true })).keyValues;
}
