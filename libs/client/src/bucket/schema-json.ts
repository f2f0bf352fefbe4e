/**
 * Decides which JSON is stored for a value that has a schema. Buckets and typed queues both use this module.
 *
 * A reader passes the stored JSON through the schema, and must get the same result as the writer got. The
 * stored JSON should also hold nothing that the schema drops.
 *
 * Normally the schema's result is stored as it is. That fails if the schema transforms values: its result is
 * then not a valid input, or would be transformed twice. In that case the caller's input is stored, with
 * three changes. The schema's defaults are added. Fields that the schema ignores are removed. Fields that the
 * schema requires and then drops, such as a password, are blanked if that leaves the result the same. So the
 * input of a one-way transform, such as a hash, is stored.
 *
 * A schema can't be inspected, so this module learns its behaviour by parsing trial values. The functions are
 * generators that yield each JSON text to parse. With a synchronous schema they need no `await`, so a write
 * keeps its order relative to other calls.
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
 * each. To observe the schema, it may yield a ready input instead of a text.
 */
type ParseSteps<T> = Generator<string | { readonly input: unknown }, T, unknown>;

/**
 * All fields of a JSON value that share one path, such as `items[].note`. Each field is given as the object
 * that holds it, and its name.
 */
type FieldGroup = (readonly [holder: Fields, name: string])[];

/**
 * The maximum number of field paths that are tested one by one, to see whether the schema ignores the fields
 * at that path. Fields beyond this limit are stored unchanged.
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

/**
 * Runs a generator to its end. Each JSON text that it yields is parsed with the schema, and the result or the
 * error is passed back to it.
 */
function runSteps<T>(schema: Schema, steps: ParseSteps<T>, step = steps.next()): T | Promise<T> {
  while (step.done !== true) {
    let result: unknown;
    try {
      // Each parse gets a copy of its own, because some schemas change their input.
      result = parseWith(schema, typeof step.value === "string" ? JSON.parse(step.value) : step.value.input);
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
  const schemaResult = yield json;
  if (!mayHaveLongIntegers(json)) return schemaResult;
  let roundedField: string | undefined;
  const valueWithProbes = parseExactly(json, (_digits, name) => ((roundedField ??= name), PROBE_VALUE));
  if (roundedField === undefined || (yield* parsesTo(valueWithProbes, schemaResult))) return schemaResult;
  throw new RangeError(
    `${roundedField || "it"} is an integer above 2^53, which would be rounded: store it as text`,
  );
}

function* encode(json: string, replacedJson: string | undefined): ParseSteps<string> {
  const schemaResult = yield json;
  const givenValue: unknown = JSON.parse(json);
  const storedForm = isSameResult(givenValue, schemaResult)
    ? givenValue
    : yield* chooseStoredForm(givenValue, schemaResult);
  if (replacedJson !== undefined) yield* keepIgnoredFields(replacedJson, storedForm, schemaResult);
  return JSON.stringify(storedForm);
}

/**
 * Returns the value to store if the schema changes the caller's value. The schema must parse the returned
 * value to `schemaResult` again.
 */
function* chooseStoredForm(givenValue: unknown, schemaResult: unknown): ParseSteps<unknown> {
  const resultAsJson = jsonCopy(schemaResult);
  if (resultAsJson !== undefined && (yield* parsesTo(resultAsJson, schemaResult))) return resultAsJson;
  for (const candidateForm of [withDefaults(givenValue, schemaResult), givenValue]) {
    if (!(yield* parsesTo(candidateForm, schemaResult))) continue;
    for (const [holder, name] of (yield* ignoredFields(candidateForm, schemaResult, givenValue)).flat())
      delete holder[name];
    yield* blankDroppedFields(candidateForm, schemaResult, givenValue);
    if (!isFullyComparable(schemaResult)) yield* checkUnreadFields(candidateForm, schemaResult);
    return candidateForm;
  }
  throw new TypeError(
    "the schema gives another result each time, and doesn't accept its own result. Make random values and times before the call",
  );
}

/**
 * Keeps the fields that a schema strips out of the store if its result has a class instance. An instance may
 * have private state, so comparing results can't find these fields. This function records which fields the
 * schema reads instead.
 *
 * If the schema reads nothing of an object, the instance wraps that object, and all of it is stored. If the
 * schema skips only some fields, it has either stripped them or kept the whole object in private. Storing
 * them could leak a secret, and removing them could lose data, so the value is refused. The exception is a
 * field that the result has anyway: the class computes it, so it is removed.
 */
function* checkUnreadFields(storedForm: unknown, schemaResult: unknown): ParseSteps<void> {
  const readNamesByObject = new Map<unknown, Set<string>>();
  const withRecordedReads = (part: unknown): unknown => {
    if (Array.isArray(part)) return part.map(withRecordedReads);
    if (!isPlainObject(part)) return part;
    const copy = Object.fromEntries(Object.keys(part).map((name) => [name, withRecordedReads(part[name])]));
    return new Proxy(copy, {
      get(target, name) {
        // A look at `then` or `constructor` only tests what kind of object this is.
        if (typeof name === "string" && (Object.hasOwn(part, name) || !(name in Promise.prototype)))
          readNamesByObject.getOrInsertComputed(part, () => new Set()).add(name);
        return Reflect.get(target, name) as unknown;
      },
    });
  };
  try {
    // The comparison reads the parts of the input that the result holds in public.
    isSameResult(yield { input: withRecordedReads(storedForm) }, schemaResult);
  } catch {
    // `structuredClone` refuses a proxy. A schema that clones its input reads all of it.
    return;
  }
  const check = (part: unknown, resultPart: unknown): void => {
    if (!isContainer(part)) return;
    for (const name of Object.keys(part)) {
      const resultField = Object.getOwnPropertyDescriptor(Object(resultPart), name);
      if (readNamesByObject.get(part)?.has(name) !== false) check(part[name], resultField?.value);
      else if (resultField !== undefined) delete part[name];
      else
        throw new TypeError(
          `the schema doesn't read the field "${name}", and makes an object of a class, so the field can't be stripped. Leave it out, or add it to the schema`,
        );
    }
  };
  check(storedForm, schemaResult);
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
 * Returns the fields that `storedForm` has, but the schema's result lacks. `storedForm` is the value that is
 * about to be stored. Returns an empty list if the result contains a class instance that may hide such
 * fields.
 *
 * @param givenValue The value before defaults were added to it.
 */
function missingFields(storedForm: unknown, schemaResult: unknown, givenValue: unknown): FieldGroup[] {
  const fieldsByPath = new Map<string, FieldGroup>();
  const collectMissingFields = (
    storedPart: unknown,
    resultPart: unknown,
    givenPart: unknown,
    path: string,
  ): boolean => {
    if (!isContainer(storedPart)) return true;
    // A class instance may keep its whole input in a private field, which no comparison can see.
    if (!isContainer(resultPart) && !isFullyComparable(resultPart)) return true;
    for (const name of Object.keys(storedPart)) {
      const fieldPath = Array.isArray(storedPart) ? `${path}[]` : `${path}.${name}`;
      const isKeptBySchema = hasField(resultPart, name) && hasField(givenPart, name);
      if (!isKeptBySchema && !Array.isArray(storedPart))
        fieldsByPath.getOrInsertComputed(fieldPath, () => []).push([storedPart, name]);
      if (
        !collectMissingFields(
          storedPart[name],
          fieldOf(resultPart, name),
          fieldOf(givenPart, name),
          fieldPath,
        )
      )
        return false;
    }
    return Object.keys(isContainer(resultPart) ? resultPart : {}).every(
      (name) => hasField(givenPart, name) || isFullyComparable(fieldOf(resultPart, name)),
    );
  };
  return collectMissingFields(storedForm, schemaResult, givenValue, "") ? [...fieldsByPath.values()] : [];
}

/**
 * Blanks the strings and numbers in `storedForm` that the schema requires but leaves out of its result, such
 * as passwords.
 */
function* blankDroppedFields(
  storedForm: unknown,
  schemaResult: unknown,
  givenValue: unknown,
): ParseSteps<void> {
  // Fields with equal values are blanked together, because a schema may compare a password with its
  // confirmation.
  const fieldsByValue = Map.groupBy(
    missingFields(storedForm, schemaResult, givenValue).flat(),
    ([holder, name]) => holder[name],
  );
  for (const [value, fields] of fieldsByValue.entries().take(PROBED_PATHS_MAX))
    for (const placeholder of [...placeholdersFor(value), value]) {
      for (const [holder, name] of fields) holder[name] = placeholder;
      if (placeholder === value || (yield* parsesTo(storedForm, schemaResult))) break;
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
function* ignoredFields(
  storedForm: unknown,
  schemaResult: unknown,
  givenValue: unknown,
): ParseSteps<FieldGroup[]> {
  const candidates = missingFields(storedForm, schemaResult, givenValue);
  if (candidates.length === 0) return [];
  function* areIgnored(groups: readonly FieldGroup[]): ParseSteps<boolean> {
    const fields = groups.flat().map(([holder, name]) => [holder, name, holder[name]] as const);
    let isIgnored = true;
    for (const placeholder of [undefined, PROBE_VALUE]) {
      for (const [holder, name] of fields) holder[name] = placeholder;
      isIgnored &&= yield* parsesTo(storedForm, schemaResult);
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
 * For an update: copies the fields that the schema ignores from the old JSON into the new value `storedForm`,
 * so that they aren't lost.
 */
function* keepIgnoredFields(
  replacedJson: string,
  storedForm: unknown,
  schemaResult: unknown,
): ParseSteps<void> {
  let oldSchemaResult: unknown;
  try {
    oldSchemaResult = yield replacedJson;
  } catch {
    // The old value doesn't fit this schema, so the caller can't have read and modified it: there are no
    // fields to keep.
    return;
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
      // Each new array element must be matched with the old element whose ignored fields it inherits.
      // Elements have no ids, so they are matched by content. A changed element therefore has no match, and
      // looks like a new element.
      const unmatchedOldElementsByJson = Map.groupBy(oldPart as unknown[], knownFieldsJson);
      let hasNewElement = false;
      for (const element of newPart as unknown[]) {
        const match = unmatchedOldElementsByJson.get(knownFieldsJson(element))?.shift();
        if (match === undefined) hasNewElement = true;
        else copyIgnored(match, element);
      }
      const unmatchedOldElements = [...unmatchedOldElementsByJson.values()].flat();
      if (hasNewElement && findIgnoredField(unmatchedOldElements) !== undefined)
        throw dataLossError(unmatchedOldElements);
    }
  };
  copyIgnored(oldValue, storedForm);
  if (!(yield* parsesTo(storedForm, schemaResult))) throw dataLossError(oldValue);
}

function withSortedFields(fields: Fields, excludedNames: readonly string[]): Fields {
  const names = Object.keys(fields).filter((name) => !excludedNames.includes(name));
  return Object.fromEntries(names.sort().map((name) => [name, fields[name]]));
}

/**
 * Returns a copy of the input, with the defaults that the schema has added: the fields that only the schema's
 * result has.
 */
function withDefaults(input: unknown, schemaResult: unknown): unknown {
  if (Array.isArray(input))
    return input.map((element, index) => withDefaults(element, fieldOf(schemaResult, `${index}`)));
  if (!isPlainObject(input)) return input;
  const defaultFields = Object.entries(isPlainObject(schemaResult) ? schemaResult : {}).filter(
    ([name]) => !hasField(input, name),
  );
  return Object.fromEntries([
    ...Object.entries(input).map(([name, fieldValue]) => [
      name,
      withDefaults(fieldValue, fieldOf(schemaResult, name)),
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
  if (!isFullyComparable(value)) return undefined;
  try {
    return JSON.parse(exactJson(value));
  } catch {
    return undefined;
  }
}

/** Returns whether a deep comparison can see all of a value's state. A class instance may hide some. */
function isFullyComparable(value: unknown, visited = new Set<unknown>()): boolean {
  const isCollection = types.isSet(value) || types.isMap(value);
  if (!isCollection && !isContainer(value)) return Object(value) !== value || types.isDate(value);
  if (visited.has(value)) return true;
  visited.add(value);
  return (isCollection ? [...value] : Object.values(value)).every((child) =>
    isFullyComparable(child, visited),
  );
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
