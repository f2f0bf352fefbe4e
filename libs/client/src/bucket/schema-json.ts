/**
 * Decides which JSON is stored for a value that has a schema. Buckets and typed queues share it.
 *
 * Readers pass the stored JSON through the schema. So it must give them the same result as the writer got,
 * each time, and it should hold nothing that the schema drops. The schema's result itself does that, unless
 * the schema transforms values: then its result is no valid input, or would be transformed twice. Such a
 * value is stored in its input form, with the defaults and without the fields that the schema ignores. A
 * field that the schema demands and then drops, such as a password, is blanked.
 *
 * A schema doesn't describe itself, so all of this is found out by parsing. The steps are generators that
 * yield each text to parse. That lets them run without an `await` if the schema is synchronous, so a write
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
 * each.
 */
type ParseSteps<T> = Generator<string, T, unknown>;

/** All fields that share one path, such as `items[].note`. */
type FieldGroup = (readonly [holder: Fields, name: string])[];

/**
 * The most field paths that are probed one by one. If a schema renames more, the remaining fields are stored
 * unchanged.
 */
const PROBED_PATHS_MAX = 256;
/**
 * A sentinel value for testing whether the schema ignores a field: if it does, this value doesn't change its
 * result.
 */
const PROBE = "\0probe";

/**
 * Returns the JSON to store. It is a promise only if the schema is asynchronous.
 *
 * @param json The given value, from {@link exactJson}.
 * @param replaced The stored JSON that the value is a changed copy of. Its fields that the schema ignores are
 *   kept, because a newer schema may know them.
 * @throws An error that says what is wrong.
 */
export function toStoredJson(schema: Schema, json: string, replaced?: string): string | Promise<string> {
  return runSteps(schema, encode(json, replaced));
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
  const probed = parseExactly(json, (_digits, name) => ((roundedField ??= name), PROBE));
  if (roundedField === undefined || (yield* parsesTo(probed, result))) return result;
  throw new RangeError(
    `${roundedField || "it"} is an integer above 2^53, which would be rounded: store it as text`,
  );
}

function* encode(json: string, replaced: string | undefined): ParseSteps<string> {
  const result = yield json;
  const input: unknown = JSON.parse(json);
  const stored = isSameResult(input, result) ? input : yield* storedForm(input, result);
  if (replaced !== undefined) yield* keepIgnoredFields(replaced, stored, result);
  return JSON.stringify(stored);
}

function* storedForm(input: unknown, result: unknown): ParseSteps<unknown> {
  const resultAsJson = jsonCopy(result);
  if (resultAsJson !== undefined && (yield* parsesTo(resultAsJson, result))) return resultAsJson;
  for (const form of [withDefaults(input, result), input]) {
    if (!(yield* parsesTo(form, result))) continue;
    for (const [holder, name] of (yield* ignoredFields(form, result, input)).flat()) delete holder[name];
    yield* blankDroppedFields(form, result, input);
    return form;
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
 * Returns the fields of `form` that `result` lacks, or none if the result may hide them.
 *
 * @param givenValue The value before defaults were added to it.
 */
function missingFields(form: unknown, result: unknown, givenValue: unknown): FieldGroup[] {
  const groups = new Map<string, FieldGroup>();
  const collect = (part: unknown, parsed: unknown, original: unknown, path: string): boolean => {
    if (!isContainer(part)) return true;
    // A class instance may keep its whole input in a private field, which no comparison can see.
    if (!isContainer(parsed) && !isComparable(parsed)) return true;
    for (const name of Object.keys(part)) {
      const fieldPath = Array.isArray(part) ? `${path}[]` : `${path}.${name}`;
      const isKept = hasField(parsed, name) && hasField(original, name);
      if (!isKept && !Array.isArray(part)) groups.getOrInsertComputed(fieldPath, () => []).push([part, name]);
      if (!collect(part[name], fieldOf(parsed, name), fieldOf(original, name), fieldPath)) return false;
    }
    return Object.keys(isContainer(parsed) ? parsed : {}).every(
      (name) => hasField(original, name) || isComparable(fieldOf(parsed, name)),
    );
  };
  return collect(form, result, givenValue, "") ? [...groups.values()] : [];
}

/**
 * Blanks the strings and numbers in `form` that the schema requires but leaves out of `result`, such as
 * passwords.
 */
function* blankDroppedFields(form: unknown, result: unknown, given: unknown): ParseSteps<void> {
  // Equal values change together, because a schema may compare a password with its repetition.
  const byValue = Map.groupBy(missingFields(form, result, given).flat(), ([holder, name]) => holder[name]);
  for (const [value, fields] of byValue.entries().take(PROBED_PATHS_MAX))
    for (const placeholder of [...placeholdersFor(value), value]) {
      for (const [holder, name] of fields) holder[name] = placeholder;
      if (placeholder === value || (yield* parsesTo(form, result))) break;
    }
}

/**
 * Returns the placeholders to try for a value. For a string, the second keeps its length and pattern, which a
 * schema may require.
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

/** Finds the fields of `form` that have no effect on `result`. */
function* ignoredFields(form: unknown, result: unknown, given: unknown): ParseSteps<FieldGroup[]> {
  const candidates = missingFields(form, result, given);
  if (candidates.length === 0) return [];
  function* areIgnored(groups: readonly FieldGroup[]): ParseSteps<boolean> {
    const fields = groups.flat().map(([holder, name]) => [holder, name, holder[name]] as const);
    let isIgnored = true;
    for (const placeholder of [undefined, PROBE]) {
      for (const [holder, name] of fields) holder[name] = placeholder;
      isIgnored &&= yield* parsesTo(form, result);
    }
    for (const [holder, name, value] of fields) holder[name] = value;
    return isIgnored;
  }
  if (yield* areIgnored(candidates)) return candidates;
  const ignored: FieldGroup[] = [];
  for (const group of candidates.slice(0, PROBED_PATHS_MAX))
    if (yield* areIgnored([...ignored, group])) ignored.push(group);
  return ignored;
}

/** Copies the fields that the schema ignores from the replaced JSON into `stored`. */
function* keepIgnoredFields(replaced: string, stored: unknown, result: unknown): ParseSteps<void> {
  let before: unknown;
  try {
    before = yield replaced;
  } catch {
    return; // the old value doesn't fit this schema, so the new value can't be a modified copy of it
  }
  const old = parseExactly(replaced, (digits) => rawJSON(digits));
  const ignored = Map.groupBy((yield* ignoredFields(old, before, old)).flat(), ([holder]) => holder);
  if (ignored.size === 0) return;
  const ignoredNames = (part: unknown): string[] =>
    ignored.get(part as Fields)?.map(([, name]) => name) ?? [];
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
  const copyIgnored = (from: unknown, to: unknown): void => {
    if (isPlainObject(from) && isPlainObject(to)) {
      for (const name of Object.keys(from))
        if (hasField(to, name)) copyIgnored(from[name], to[name]);
        else if (ignoredNames(from).includes(name)) setField(to, name, from[name]);
    } else if (Array.isArray(from) && Array.isArray(to) && findIgnoredField(from) !== undefined) {
      // Array elements have no identity. Unchanged ones can be matched, but a changed one looks like a new
      // one.
      const unmatchedByJson = Map.groupBy(from as unknown[], knownFieldsJson);
      let hasNew = false;
      for (const element of to as unknown[]) {
        const match = unmatchedByJson.get(knownFieldsJson(element))?.shift();
        if (match === undefined) hasNew = true;
        else copyIgnored(match, element);
      }
      const unmatched = [...unmatchedByJson.values()].flat();
      if (hasNew && findIgnoredField(unmatched) !== undefined) throw dataLossError(unmatched);
    }
  };
  copyIgnored(old, stored);
  if (!(yield* parsesTo(stored, result))) throw dataLossError(old);
}

function withSortedFields(fields: Fields, without: readonly string[]): Fields {
  const names = Object.keys(fields).filter((name) => !without.includes(name));
  return Object.fromEntries(names.sort().map((name) => [name, fields[name]]));
}

/** Returns a copy of the input, with the fields that only the result has. */
function withDefaults(input: unknown, result: unknown): unknown {
  if (Array.isArray(input))
    return input.map((each, index) => withDefaults(each, fieldOf(result, `${index}`)));
  if (!isPlainObject(input)) return input;
  const added = Object.entries(isPlainObject(result) ? result : {}).filter(
    ([name]) => !hasField(input, name),
  );
  return Object.fromEntries([
    ...Object.entries(input).map(([name, each]) => [name, withDefaults(each, fieldOf(result, name))]),
    ...added.map(([name, each]) => [name, jsonCopy(each)]).filter(([, each]) => each !== undefined),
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
function isComparable(value: unknown, seen = new Set<unknown>()): boolean {
  const isCollection = types.isSet(value) || types.isMap(value);
  if (!isCollection && !isContainer(value)) return Object(value) !== value || types.isDate(value);
  if (seen.has(value)) return true;
  seen.add(value);
  return (isCollection ? [...value] : Object.values(value)).every((each) => isComparable(each, seen));
}

/**
 * Compares two results. A missing field is the same as `undefined`, and functions, which each parse makes
 * anew, don't count.
 */
function isSameResult(a: unknown, b: unknown, seen = new Map<unknown, unknown>()): boolean {
  if (a === b || (typeof a === "function" && typeof b === "function")) return true;
  const haveSameShape = Array.isArray(a)
    ? Array.isArray(b) && a.length === b.length
    : isRecord(a) && isRecord(b) && isPlainObject(a) === isPlainObject(b);
  if (!haveSameShape) return isDeepStrictEqual(a, b);
  if (seen.get(a) === b) return true;
  seen.set(a, b);
  const left = a as Fields;
  const right = b as Fields;
  return Object.keys({ ...left, ...right }).every((name) => isSameResult(left[name], right[name], seen));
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

/** Defines a field. A plain assignment would not create one that is named `__proto__`. */
function setField(holder: Fields, name: string, value: unknown): void {
  Object.defineProperty(holder, name, { value, enumerable: true, writable: true, configurable: true });
}
