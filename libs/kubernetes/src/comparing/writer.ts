/**
 * Finds the Kubernetes field manager that wrote a version of an object, from the object's `managedFields`.
 *
 * On each write that sets a field, the API server stamps the writer's `managedFields` entry with the time.
 * The API server records nothing for a write that only removes fields. A restore or an undo bypasses the API
 * server, and brings back old entries. A wrong name is worse than no name, so no writer is reported if there
 * is any doubt.
 */
import {
  equalJson,
  isList,
  isObject,
  listAt,
  parseJson,
  textAt,
  valueAt,
  type Json,
  type JsonObject,
} from "../json/json";

/** The tolerated difference between the clocks of the API server and of the store. */
const CLOCK_SKEW_MS = 60_000;

export interface WriterOptions {
  /**
   * The earliest time at which the newer value can have been written, in milliseconds since 1970. This bound
   * prevents a restored object from being attributed to its old field manager.
   */
  readonly earliest?: number | undefined;
  /**
   * True if there may have been many writes between the two values, as between a snapshot and the live
   * cluster.
   */
  readonly spansWrites?: boolean | undefined;
}

/**
 * Returns the field manager that wrote `after`, or `undefined` if that isn't certain.
 *
 * @param before The previous version. `undefined` if the write created the object.
 */
export function findWriter(
  before: JsonObject | undefined,
  after: JsonObject,
  { earliest = 0, spansWrites }: WriterOptions,
): string | undefined {
  const oldManagedFields = listAt(before, "metadata", "managedFields");
  const newManagedFields = listAt(after, "metadata", "managedFields");
  const isReplaced =
    before !== undefined && textAt(before, "metadata", "uid") !== textAt(after, "metadata", "uid");
  if (isReplaced || generationOf(after) < generationOf(before)) return undefined;
  const earliestWriteTime = oldManagedFields.reduce<number>(
    (time, entry) => Math.max(time, entryTime(entry) ?? 0),
    earliest - CLOCK_SKEW_MS,
  );
  // A write through the `scale` subresource leaves an entry without a time.
  const recentEntries = newManagedFields.filter(
    (entry) => (entryTime(entry) ?? Infinity) >= earliestWriteTime,
  );
  if (before === undefined && recentEntries.length < newManagedFields.length) return undefined;
  // In Kubernetes, the manager that changes a field becomes the field's owner. So the writer must own a
  // changed field.
  const entriesOwningChange = recentEntries.filter((entry) =>
    ownsChange(valueAt(entry, "fieldsV1"), before, after),
  );
  // An unchanged `managedFields` entry doesn't identify the writer, because a put that bypasses the API
  // server also leaves the entry unchanged.
  const provenManagerOf = (entries: readonly Json[]): string | undefined =>
    entries.some((entry) => oldManagedFields.some((old) => equalJson(old, entry)))
      ? undefined
      : findSoleManager(entries);
  if (spansWrites)
    return provenManagerOf(entriesOwningChange.filter((entry) => textAt(entry, "subresource") !== "status"));
  const oldStamps = new Set(oldManagedFields.map(toWriteStamp));
  const newlyStampedEntries = recentEntries.filter((entry) => !oldStamps.has(toWriteStamp(entry)));
  // Timestamps have a resolution of one second. A second write within the same second leaves the entry's
  // timestamp unchanged, so the owners of the changed fields are the fallback.
  return provenManagerOf(newlyStampedEntries.length > 0 ? newlyStampedEntries : entriesOwningChange);
}

function findSoleManager(entries: readonly Json[]): string | undefined {
  const names = new Set(entries.map((entry) => textAt(entry, "manager")));
  return names.size === 1 ? [...names][0] : undefined;
}

function generationOf(object: JsonObject | undefined): number {
  const generation = valueAt(object, "metadata", "generation");
  return typeof generation === "number" ? generation : 0;
}

function entryTime(entry: Json): number | undefined {
  const time = textAt(entry, "time");
  // eslint-disable-next-line no-restricted-globals -- This parses a given time, and reads no clock.
  return time === undefined ? undefined : Date.parse(time);
}

function toWriteStamp(entry: Json): string {
  return JSON.stringify(["manager", "operation", "subresource", "time"].map((name) => textAt(entry, name)));
}

/**
 * Returns true if a `fieldsV1` set contains a field that got a new value. In the set, `f:NAME` is a property,
 * and `k:JSON` is the list item with these properties.
 */
function ownsChange(fields: Json | undefined, before: Json | undefined, after: Json | undefined): boolean {
  if (!isObject(fields) || after === undefined || equalJson(before, after)) return false;
  const steps = Object.entries(fields);
  if (steps.length === 0) return !isObject(after);
  return steps.some(([step, nestedFields]) =>
    ownsChange(nestedFields, resolveFieldsV1Step(before, step), resolveFieldsV1Step(after, step)),
  );
}

function resolveFieldsV1Step(json: Json | undefined, step: string): Json | undefined {
  if (step.startsWith("f:")) return valueAt(json, step.slice(2));
  const keys = step.startsWith("k:") ? parseJson(step.slice(2)) : undefined;
  if (!isObject(keys) || !isList(json)) return undefined;
  return json.find((item) =>
    Object.entries(keys).every(([name, value]) => equalJson(valueAt(item, name), value)),
  );
}
