/**
 * Decides which JSON is stored for a value that has a schema. Buckets and typed queues both use this module.
 *
 * Readers pass the stored JSON through the schema. So the stored JSON must always parse to the same result as
 * the writer got, and should hold nothing that the schema drops. Normally the schema's result can be stored
 * as it is. But if the schema transforms values, its result is not a valid input, or would be transformed
 * twice. Such a value is stored in its input form, with the defaults and without the fields that the schema
 * ignores. A field that the schema requires and then drops, such as a password, is blanked.
 *
 * A schema can't be inspected, so all of this is found out by trial parsing. The steps are generators that
 * yield each text to parse. So they run without an `await` if the schema is synchronous, and a write keeps
 * its order relative to other calls.
 */
import { isDeepStrictEqual, types } from "node:util";
import {
  exactJson,
  isPlainObject,
  mayHaveLongIntegers,
  parseExactly,
  rawJSON,
  type Fields,
} from "./exact-json";
import { parseWith, type OutputOf, type Schema } from "./schema";
import { isRecord } from "../values/record";

/**
 * A computation that needs the schema: it yields JSON texts, and is resumed with the schema's result for
 * each.
 */
type ParseSteps<T> = Generator<string, T, unknown>;

/** All fields that share one path, such as `items[].note`. */
type FieldGroup = (readonly [holder: Fields, name: string])[];

/**
 * The maximum number of field paths that are tested one by one to see whether the schema ignores them. Any
 * further fields are stored unchanged.
 */
const PROBED_PATHS_MAX = 256;
/**
 * A sentinel for testing whether the schema ignores a field. If the field is ignored, setting it to this
 * value doesn't change the schema's result.
 */
const PROBE_VALUE = "\0probe";

/**
 * Returns the JSON to store. The result is a promise only if the schema is asynchronous.
 *
 * @param json The caller's value, serialized by {@link exactJson}.
 * @param replacedJson For an update: the stored JSON that the value replaces. Fields of that JSON that the
 *   schema ignores are kept, because a newer schema may know them.
 * @throws An error that says what is wrong.
 */
export function toStoredJson(schema: Schema, json: string, replacedJson?: string): string | Promise<string> {
  return runSteps(schema, encode(json, replacedJson));
}

/**
 * Returns the schema's result for stored JSON.
 *
 * @throws An error that says what is wrong.
 */
export async function readJson<S extends Schema>(schema: S, json: string): Promise<OutputOf<S>> {
  return (await runSteps(schema, decode(json))) as OutputOf<S>;
}

function runSteps<T>(schema: Schema, steps: ParseSteps<T>, step = steps.next()): T | Promise<T> {
  while (step.done !== true) {
    let result: unknown;
    try {
      // Each parse gets a copy of its own, because some schemas change their input.
      result = parseWith(schema, JSON.parse(step.value));
    } catch (error) {
      step = steps.throw(error);
      continue;
    }
    if (types.isPromise(result))
      return result.then(
        (value) => runSteps(schema, steps, steps.next(value)),
        (error: unknown) => runSteps(schema, steps, steps.throw(error)),
      );
    step = steps.next(result);
  }
  return step.value;
}

function* decode(json: string): ParseSteps<unknown> {
  const result = yield json;
  if (!mayHaveLongIntegers(json)) return result;
  let roundedField: string | undefined;
  const valueWithProbes = parseExactly(json, (_digits, name) => ((roundedField ??= name), PROBE_VALUE));
  if (roundedField === undefined || (yield* parsesTo(valueWithProbes, result))) return result;
  throw new RangeError(
    `${roundedField || "it"} is an integer above 2^53, which would be rounded: store it as text`,
  );
}

function* encode(json: string, replacedJson: string | undefined): ParseSteps<string> {
  const result = yield json;
  const input: unknown = JSON.parse(json);
  const stored = isSameResult(input, result) ? input : yield* chooseStoredForm(input, result);
  if (replacedJson !== undefined) yield* keepIgnoredFields(replacedJson, stored, result);
  return JSON.stringify(stored);
}

function* chooseStoredForm(input: unknown, result: unknown): ParseSteps<unknown> {
  const resultAsJson = jsonCopy(result);
  if (resultAsJson !== undefined && (yield* parsesTo(resultAsJson, result))) return resultAsJson;
  for (const candidateForm of [withDefaults(input, result), input]) {
    if (!(yield* parsesTo(candidateForm, result))) continue;
    for (const [holder, name] of (yield* ignoredFields(candidateForm, result, input)).flat())
      delete holder[name];
    yield* blankDroppedFields(candidateForm, result, input);
    return candidateForm;
  }
  throw new TypeError(
    "the schema gives another result each time, and doesn't accept its own result. Make random values and times before the call",
  );
}

/** Returns whether the schema parses `value` to `result`. */
function* parsesTo(value: unknown, result: unknown): ParseSteps<boolean> {
  try {
    return isSameResult(yield JSON.stringify(value), result);
  } catch {
    return false;
  }
}

/**
 * Returns the fields of a candidate for storing (`storedForm`) that the schema's result lacks. Returns an
 * empty list if the result may hold such fields invisibly, inside a class instance.
 *
 * @param givenValue The value before defaults were added to it.
 */
function missingFields(storedForm: unknown, result: unknown, givenValue: unknown): FieldGroup[] {
  const fieldsByPath = new Map<string, FieldGroup>();
  const collectMissingFields = (
    formPart: unknown,
    resultPart: unknown,
    givenPart: unknown,
    path: string,
  ): boolean => {
    if (!isContainer(formPart)) return true;
    // A class instance may keep its whole input in a private field, which no comparison can see.
    if (!isContainer(resultPart) && !isComparable(resultPart)) return true;
    for (const name of Object.keys(formPart)) {
      const fieldPath = Array.isArray(formPart) ? `${path}[]` : `${path}.${name}`;
      const isKeptBySchema = hasField(resultPart, name) && hasField(givenPart, name);
      if (!isKeptBySchema && !Array.isArray(formPart))
        fieldsByPath.getOrInsertComputed(fieldPath, () => []).push([formPart, name]);
      if (
        !collectMissingFields(formPart[name], fieldOf(resultPart, name), fieldOf(givenPart, name), fieldPath)
      )
        return false;
    }
    return Object.keys(isContainer(resultPart) ? resultPart : {}).every(
      (name) => hasField(givenPart, name) || isComparable(fieldOf(resultPart, name)),
    );
  };
  return collectMissingFields(storedForm, result, givenValue, "") ? [...fieldsByPath.values()] : [];
}

/**
 * Blanks the strings and numbers in `storedForm` that the schema requires but leaves out of its result, such
 * as passwords.
 */
function* blankDroppedFields(storedForm: unknown, result: unknown, givenValue: unknown): ParseSteps<void> {
  // Fields with equal values are blanked together, because a schema may compare a password with its
  // confirmation.
  const fieldsByValue = Map.groupBy(
    missingFields(storedForm, result, givenValue).flat(),
    ([holder, name]) => holder[name],
  );
  for (const [value, fields] of fieldsByValue.entries().take(PROBED_PATHS_MAX))
    for (const placeholder of [...placeholdersFor(value), value]) {
      for (const [holder, name] of fields) holder[name] = placeholder;
      if (placeholder === value || (yield* parsesTo(storedForm, result))) break;
    }
}

/**
 * Returns the placeholders to try in place of a secret value. A string gets two: the empty string, and a mask
 * that keeps the string's length and character classes, which a schema may require.
 */
function placeholdersFor(value: unknown): unknown[] {
  if (typeof value === "number") return [0];
  if (typeof value !== "string") return [];
  return [
    "",
    value
      .replace(/\p{Lu}/gu, "X")
      .replace(/\p{Ll}|\p{Lo}/gu, "x")
      .replace(/\d/g, "0"),
  ];
}

/** Finds the fields of `storedForm` that have no effect on the schema's result. */
function* ignoredFields(storedForm: unknown, result: unknown, givenValue: unknown): ParseSteps<FieldGroup[]> {
  const candidates = missingFields(storedForm, result, givenValue);
  if (candidates.length === 0) return [];
  function* areIgnored(groups: readonly FieldGroup[]): ParseSteps<boolean> {
    const fields = groups.flat().map(([holder, name]) => [holder, name, holder[name]] as const);
    let isIgnored = true;
    for (const placeholder of [undefined, PROBE_VALUE]) {
      for (const [holder, name] of fields) holder[name] = placeholder;
      isIgnored &&= yield* parsesTo(storedForm, result);
    }
    for (const [holder, name, value] of fields) holder[name] = value;
    return isIgnored;
  }
  if (yield* areIgnored(candidates)) return candidates;
  const ignoredGroups: FieldGroup[] = [];
  for (const group of candidates.slice(0, PROBED_PATHS_MAX))
    if (yield* areIgnored([...ignoredGroups, group])) ignoredGroups.push(group);
  return ignoredGroups;
}

/**
 * For an update: copies the fields that the schema ignores from the old JSON into the new value `stored`, so
 * that they aren't lost.
 */
function* keepIgnoredFields(replacedJson: string, stored: unknown, result: unknown): ParseSteps<void> {
  let oldSchemaResult: unknown;
  try {
    oldSchemaResult = yield replacedJson;
  } catch {
    return; // the old value doesn't fit this schema, so the new value can't be a modified copy of it
  }
  const oldValue = parseExactly(replacedJson, (digits) => rawJSON(digits));
  const ignoredFieldsByObject = Map.groupBy(
    (yield* ignoredFields(oldValue, oldSchemaResult, oldValue)).flat(),
    ([holder]) => holder,
  );
  if (ignoredFieldsByObject.size === 0) return;
  const ignoredNames = (part: unknown): string[] =>
    ignoredFieldsByObject.get(part as Fields)?.map(([, name]) => name) ?? [];
  const findIgnoredField = (part: unknown): string | undefined =>
    ignoredNames(part)[0] ??
    (isContainer(part) ? Object.values(part).map(findIgnoredField).find(Boolean) : undefined);
  const knownFieldsJson = (part: unknown): string =>
    JSON.stringify(part, (_name, value: unknown) =>
      isPlainObject(value) ? withSortedFields(value, ignoredNames(value)) : value,
    );
  const dataLossError = (part: unknown): Error =>
    new TypeError(
      `the stored value has the field "${findIgnoredField(part)}", which the schema doesn't know and this change would erase. Add it to the schema, or replace the value with put`,
    );
  const copyIgnored = (oldPart: unknown, newPart: unknown): void => {
    if (isPlainObject(oldPart) && isPlainObject(newPart)) {
      for (const name of Object.keys(oldPart))
        if (hasField(newPart, name)) copyIgnored(oldPart[name], newPart[name]);
        else if (ignoredNames(oldPart).includes(name)) setField(newPart, name, oldPart[name]);
    } else if (Array.isArray(oldPart) && Array.isArray(newPart) && findIgnoredField(oldPart) !== undefined) {
      // Array elements have no identity. An unchanged element can be matched by its content, but a changed
      // element looks like a new element.
      const unmatchedByJson = Map.groupBy(oldPart as unknown[], knownFieldsJson);
      let hasNewElement = false;
      for (const element of newPart as unknown[]) {
        const match = unmatchedByJson.get(knownFieldsJson(element))?.shift();
        if (match === undefined) hasNewElement = true;
        else copyIgnored(match, element);
      }
      const unmatched = [...unmatchedByJson.values()].flat();
      if (hasNewElement && findIgnoredField(unmatched) !== undefined) throw dataLossError(unmatched);
    }
  };
  copyIgnored(oldValue, stored);
  if (!(yield* parsesTo(stored, result))) throw dataLossError(oldValue);
}

function withSortedFields(fields: Fields, excludedNames: readonly string[]): Fields {
  const names = Object.keys(fields).filter((name) => !excludedNames.includes(name));
  return Object.fromEntries(names.sort().map((name) => [name, fields[name]]));
}

/**
 * Returns a copy of the input, with the defaults that the schema has added: the fields that only the schema's
 * result has.
 */
function withDefaults(input: unknown, result: unknown): unknown {
  if (Array.isArray(input))
    return input.map((element, index) => withDefaults(element, fieldOf(result, `${index}`)));
  if (!isPlainObject(input)) return input;
  const defaultFields = Object.entries(isPlainObject(result) ? result : {}).filter(
    ([name]) => !hasField(input, name),
  );
  return Object.fromEntries([
    ...Object.entries(input).map(([name, fieldValue]) => [
      name,
      withDefaults(fieldValue, fieldOf(result, name)),
    ]),
    ...defaultFields.map(([name, each]) => [name, jsonCopy(each)]).filter(([, each]) => each !== undefined),
  ]);
}

/**
 * Copies a value through JSON.
 *
 * @returns `undefined` if JSON can't hold all of the value.
 */
function jsonCopy(value: unknown): unknown {
  if (!isComparable(value)) return undefined;
  try {
    return JSON.parse(exactJson(value));
  } catch {
    return undefined;
  }
}

/** Returns whether a deep comparison can see all of a value's state. A class instance may hide some. */
function isComparable(value: unknown, visited = new Set<unknown>()): boolean {
  const isCollection = types.isSet(value) || types.isMap(value);
  if (!isCollection && !isContainer(value)) return Object(value) !== value || types.isDate(value);
  if (visited.has(value)) return true;
  visited.add(value);
  return (isCollection ? [...value] : Object.values(value)).every((child) => isComparable(child, visited));
}

/**
 * Deeply compares two results of a schema. A missing field equals `undefined`. Any two functions count as
 * equal, because each parse creates new functions.
 */
function isSameResult(a: unknown, b: unknown, visitedPairs = new Map<unknown, unknown>()): boolean {
  if (a === b || (typeof a === "function" && typeof b === "function")) return true;
  const haveSameShape = Array.isArray(a)
    ? Array.isArray(b) && a.length === b.length
    : isRecord(a) && isRecord(b) && isPlainObject(a) === isPlainObject(b);
  if (!haveSameShape) return isDeepStrictEqual(a, b);
  if (visitedPairs.get(a) === b) return true;
  visitedPairs.set(a, b);
  const left = a as Fields;
  const right = b as Fields;
  return Object.keys({ ...left, ...right }).every((name) =>
    isSameResult(left[name], right[name], visitedPairs),
  );
}

function isContainer(value: unknown): value is Fields {
  return Array.isArray(value) || isPlainObject(value);
}

function hasField(value: unknown, name: string): boolean {
  return isContainer(value) && Object.hasOwn(value, name);
}

function fieldOf(value: unknown, name: string): unknown {
  return hasField(value, name) ? (value as Fields)[name] : undefined;
}

/**
 * Sets a field with `defineProperty`, because a plain assignment would not create a field named `__proto__`.
 */
function setField(holder: Fields, name: string, value: unknown): void {
  Object.defineProperty(holder, name, { value, enumerable: true, writable: true, configurable: true });
}
