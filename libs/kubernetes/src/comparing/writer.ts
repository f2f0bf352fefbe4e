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
   * The earliest time at which the newer value can have been written, in milliseconds since 1970. Clearly
   * older `managedFields` entries are ignored. So an object restored from a backup isn't attributed to the
   * field manager that once wrote it.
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
  const wasRecreated =
    before !== undefined && textAt(before, "metadata", "uid") !== textAt(after, "metadata", "uid");
  if (wasRecreated || generationOf(after) < generationOf(before)) return undefined;
  const earliestWriteTime = oldManagedFields.reduce<number>(
    (time, entry) => Math.max(time, entryTime(entry) ?? 0),
    earliest - CLOCK_SKEW_MS,
  );
  // An entry without a time counts as recent. A write through the `scale` subresource leaves such an entry.
  const recentEntries = newManagedFields.filter(
    (entry) => (entryTime(entry) ?? Infinity) >= earliestWriteTime,
  );
  if (before === undefined && recentEntries.length < newManagedFields.length) return undefined;
  // In Kubernetes, the manager that changes a field becomes the field's owner. So the writer must own a
  // changed field.
  const entriesOwningChange = recentEntries.filter((entry) =>
    ownsChange(valueAt(entry, "fieldsV1"), before, after),
  );
  // Returns the one field manager that the entries name. Returns `undefined` if one of the entries is
  // unchanged, because that proves nothing: a put that bypasses the API server leaves entries unchanged too.
  const provenManagerOf = (entries: readonly Json[]): string | undefined =>
    entries.some((entry) => oldManagedFields.some((old) => equalJson(old, entry)))
      ? undefined
      : findSoleManager(entries);
  if (spansWrites)
    return provenManagerOf(entriesOwningChange.filter((entry) => textAt(entry, "subresource") !== "status"));
  const oldStamps = new Set(oldManagedFields.map(toWriteStamp));
  const newlyStampedEntries = recentEntries.filter((entry) => !oldStamps.has(toWriteStamp(entry)));
  // The writer is normally the manager whose entry has a new timestamp. But timestamps have a resolution of
  // one second, so a second write in the same second changes none. The writer is then the manager that owns
  // the changed fields.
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

/** Returns a string that identifies the write which a `managedFields` entry records. */
function toWriteStamp(entry: Json): string {
  return JSON.stringify(["manager", "operation", "subresource", "time"].map((name) => textAt(entry, name)));
}

/**
 * Returns true if a field manager owns a field that got a new value. `fields` is the manager's set of owned
 * fields, in Kubernetes' `fieldsV1` format. There, `f:NAME` selects a property, and `k:JSON` selects the list
 * item that has the properties in `JSON`.
 */
function ownsChange(fields: Json | undefined, before: Json | undefined, after: Json | undefined): boolean {
  if (!isObject(fields) || after === undefined || equalJson(before, after)) return false;
  const fieldSelectors = Object.entries(fields);
  if (fieldSelectors.length === 0) return !isObject(after);
  return fieldSelectors.some(([step, nestedFields]) =>
    ownsChange(nestedFields, resolveFieldsV1Step(before, step), resolveFieldsV1Step(after, step)),
  );
}

function resolveFieldsV1Step(json: Json | undefined, step: string): Json | undefined {
  if (step.startsWith("f:")) return valueAt(json, step.slice(2));
  const itemKeyFields = step.startsWith("k:") ? parseJson(step.slice(2)) : undefined;
  if (!isObject(itemKeyFields) || !isList(json)) return undefined;
  return json.find((item) =>
    Object.entries(itemKeyFields).every(([name, value]) => equalJson(valueAt(item, name), value)),
  );
}
