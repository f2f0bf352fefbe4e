/**
 * Decides which JSON is stored for a value that has a schema. Buckets and typed queues share it.
 *
 * Readers pass the stored JSON through the schema. So it must give them the same result as the writer got, each time, and it should hold
 * nothing that the schema drops. The schema's result itself does that, unless the schema transforms values: then its result is no valid
 * input, or would be transformed twice. Such a value is stored in its input form, with the defaults and without the fields that the schema ignores.
 * A field that the schema demands and then drops, such as a password, is blanked.
 *
 * A schema doesn't describe itself, so all of this is found out by parsing. The steps are generators that yield each text to parse. That
 * lets them run without an `await` if the schema is synchronous, so a write keeps its place among the calls.
 */
import { isDeepStrictEqual, types } from "node:util";
import { exactJson, isPlain, mayHaveLongIntegers, parseExactly, rawJSON, type Fields } from "./exact-json";
import { parseWith, type OutputOf, type Schema } from "./schema";
import { isRecord } from "../values/record";

/** Yields a JSON text, and gets the schema's result for it. */
type Steps<T> = Generator<string, T, unknown>;

/** The fields with one path, such as `items[].note`. */
type FieldGroup = (readonly [holder: Fields, name: string])[];

/** The paths that are tried one by one. A schema that renames more of them keeps the further ones as they are given. */
const PROBED_PATHS_MAX = 256;
/** A schema that ignores a field also ignores this value in it. */
const PROBE = "\0probe";

/**
 * Returns the JSON to store. It is a promise only if the schema is asynchronous.
 *
 * @param json The given value, from {@link exactJson}.
 * @param replaced The stored JSON that the value is a changed copy of. Its fields that the schema ignores are kept, because a newer schema may know them.
 * @throws An error that says what is wrong.
 */
export function storedJson(schema: Schema, json: string, replaced?: string): string | Promise<string> {
  return run(schema, encode(json, replaced));
}

/** Returns the schema's result for stored JSON. @throws An error that says what is wrong. */
export async function readJson<S extends Schema>(schema: S, json: string): Promise<OutputOf<S>> {
  return (await run(schema, decode(json))) as OutputOf<S>;
}

function run<T>(schema: Schema, steps: Steps<T>, step = steps.next()): T | Promise<T> {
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
        (value) => run(schema, steps, steps.next(value)),
        (error: unknown) => run(schema, steps, steps.throw(error)),
      );
    step = steps.next(result);
  }
  return step.value;
}

function* decode(json: string): Steps<unknown> {
  const result = yield json;
  if (!mayHaveLongIntegers(json)) return result;
  let rounded: string | undefined;
  const probed = parseExactly(json, (_digits, name) => ((rounded ??= name), PROBE));
  if (rounded === undefined || (yield* gives(probed, result))) return result;
  throw new RangeError(
    `${rounded || "it"} is an integer above 2^53, which would be rounded: store it as text`,
  );
}

function* encode(json: string, replaced: string | undefined): Steps<string> {
  const result = yield json;
  const input: unknown = JSON.parse(json);
  const stored = isSame(input, result) ? input : yield* storedForm(input, result);
  if (replaced !== undefined) yield* keepIgnoredFields(replaced, stored, result);
  return JSON.stringify(stored);
}

function* storedForm(input: unknown, result: unknown): Steps<unknown> {
  const whole = jsonCopy(result);
  if (whole !== undefined && (yield* gives(whole, result))) return whole;
  for (const form of [withDefaults(input, result), input]) {
    if (!(yield* gives(form, result))) continue;
    for (const [holder, name] of (yield* ignoredFields(form, result, input)).flat()) delete holder[name];
    yield* blankDroppedFields(form, result, input);
    return form;
  }
  throw new TypeError(
    "the schema gives another result each time, and doesn't accept its own result. Make random values and times before the call",
  );
}

/** Returns whether the schema makes `result` of a value. */
function* gives(value: unknown, result: unknown): Steps<boolean> {
  try {
    return isSame(yield JSON.stringify(value), result);
  } catch {
    return false;
  }
}

/** Returns the fields of `form` that `result` lacks, or none if the result may hide them. @param given The value before defaults were added to it. */
function missingFields(form: unknown, result: unknown, given: unknown): FieldGroup[] {
  const groups = new Map<string, FieldGroup>();
  const collect = (part: unknown, made: unknown, original: unknown, path: string): boolean => {
    if (!isContainer(part)) return true;
    // An object of a class may hold its whole input in a private field, where no comparison sees it.
    if (!isContainer(made) && !isTransparent(made)) return true;
    for (const name of Object.keys(part)) {
      const inner = Array.isArray(part) ? `${path}[]` : `${path}.${name}`;
      const isKept = has(made, name) && has(original, name);
      if (!isKept && !Array.isArray(part)) groups.getOrInsertComputed(inner, () => []).push([part, name]);
      if (!collect(part[name], fieldOf(made, name), fieldOf(original, name), inner)) return false;
    }
    return Object.keys(isContainer(made) ? made : {}).every(
      (name) => has(original, name) || isTransparent(fieldOf(made, name)),
    );
  };
  return collect(form, result, given, "") ? [...groups.values()] : [];
}

/** Overwrites the texts and numbers in `form` that the schema needs, but that don't show in `result`. */
function* blankDroppedFields(form: unknown, result: unknown, given: unknown): Steps<void> {
  // Equal values change together, because a schema may compare a password with its repetition.
  const byValue = Map.groupBy(missingFields(form, result, given).flat(), ([holder, name]) => holder[name]);
  for (const [value, fields] of byValue.entries().take(PROBED_PATHS_MAX))
    for (const standIn of [...blanksFor(value), value]) {
      for (const [holder, name] of fields) holder[name] = standIn;
      if (standIn === value || (yield* gives(form, result))) break;
    }
}

/** The second blank of a text has its length and pattern, which a schema may demand. */
function blanksFor(value: unknown): unknown[] {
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
function* ignoredFields(form: unknown, result: unknown, given: unknown): Steps<FieldGroup[]> {
  const all = missingFields(form, result, given);
  if (all.length === 0) return [];
  function* areIgnored(tried: readonly FieldGroup[]): Steps<boolean> {
    const fields = tried.flat().map(([holder, name]) => [holder, name, holder[name]] as const);
    let isIgnored = true;
    for (const standIn of [undefined, PROBE]) {
      for (const [holder, name] of fields) holder[name] = standIn;
      isIgnored &&= yield* gives(form, result);
    }
    for (const [holder, name, value] of fields) holder[name] = value;
    return isIgnored;
  }
  if (yield* areIgnored(all)) return all;
  const ignored: FieldGroup[] = [];
  for (const group of all.slice(0, PROBED_PATHS_MAX))
    if (yield* areIgnored([...ignored, group])) ignored.push(group);
  return ignored;
}

/** Copies the fields that the schema ignores from the replaced JSON into `stored`. */
function* keepIgnoredFields(replaced: string, stored: unknown, result: unknown): Steps<void> {
  let before: unknown;
  try {
    before = yield replaced;
  } catch {
    return; // nobody has read it through this schema, so the new value is no copy of it
  }
  const old = parseExactly(replaced, (digits) => rawJSON(digits));
  const ignored = Map.groupBy((yield* ignoredFields(old, before, old)).flat(), ([holder]) => holder);
  if (ignored.size === 0) return;
  const namesIn = (part: unknown): string[] => ignored.get(part as Fields)?.map(([, name]) => name) ?? [];
  const firstIgnoredIn = (part: unknown): string | undefined =>
    namesIn(part)[0] ??
    (isContainer(part) ? Object.values(part).map(firstIgnoredIn).find(Boolean) : undefined);
  const knownText = (part: unknown): string =>
    JSON.stringify(part, (_name, value: unknown) => (isPlain(value) ? sorted(value, namesIn(value)) : value));
  const refusal = (part: unknown): Error =>
    new TypeError(
      `the stored value has the field "${firstIgnoredIn(part)}", which the schema doesn't know and this change would erase. Add it to the schema, or replace the value with put`,
    );
  const carry = (from: unknown, to: unknown): void => {
    if (isPlain(from) && isPlain(to)) {
      for (const name of Object.keys(from))
        if (has(to, name)) carry(from[name], to[name]);
        else if (namesIn(from).includes(name)) setField(to, name, from[name]);
    } else if (Array.isArray(from) && Array.isArray(to) && firstIgnoredIn(from) !== undefined) {
      // Elements have no identity. Unchanged ones are recognized, but a changed one can't be told from a new one.
      const left = Map.groupBy(from as unknown[], knownText);
      let hasNew = false;
      for (const element of to as unknown[]) {
        const same = left.get(knownText(element))?.shift();
        if (same === undefined) hasNew = true;
        else carry(same, element);
      }
      const unmatched = [...left.values()].flat();
      if (hasNew && firstIgnoredIn(unmatched) !== undefined) throw refusal(unmatched);
    }
  };
  carry(old, stored);
  if (!(yield* gives(stored, result))) throw refusal(old);
}

function sorted(fields: Fields, without: readonly string[]): Fields {
  const names = Object.keys(fields).filter((name) => !without.includes(name));
  return Object.fromEntries(names.sort().map((name) => [name, fields[name]]));
}

/** Returns a copy of the input, with the fields that only the result has. */
function withDefaults(input: unknown, result: unknown): unknown {
  if (Array.isArray(input)) return input.map((each, at) => withDefaults(each, fieldOf(result, `${at}`)));
  if (!isPlain(input)) return input;
  const added = Object.entries(isPlain(result) ? result : {}).filter(([name]) => !has(input, name));
  return Object.fromEntries([
    ...Object.entries(input).map(([name, each]) => [name, withDefaults(each, fieldOf(result, name))]),
    ...added.map(([name, each]) => [name, jsonCopy(each)]).filter(([, each]) => each !== undefined),
  ]);
}

/** @returns `undefined` if JSON can't hold all of the value. */
function jsonCopy(value: unknown): unknown {
  if (!isTransparent(value)) return undefined;
  try {
    return JSON.parse(exactJson(value));
  } catch {
    return undefined;
  }
}

/** True if a comparison sees all that a value holds. */
function isTransparent(value: unknown, seen = new Set<unknown>()): boolean {
  const isCollection = types.isSet(value) || types.isMap(value);
  if (!isCollection && !isContainer(value)) return Object(value) !== value || types.isDate(value);
  if (seen.has(value)) return true;
  seen.add(value);
  return (isCollection ? [...value] : Object.values(value)).every((each) => isTransparent(each, seen));
}

/** Compares two results. A missing field is the same as `undefined`, and functions, which each parse makes anew, don't count. */
function isSame(one: unknown, other: unknown, seen = new Map<unknown, unknown>()): boolean {
  if (one === other || (typeof one === "function" && typeof other === "function")) return true;
  const areAlike = Array.isArray(one)
    ? Array.isArray(other) && one.length === other.length
    : isRecord(one) && isRecord(other) && isPlain(one) === isPlain(other);
  if (!areAlike) return isDeepStrictEqual(one, other);
  if (seen.get(one) === other) return true;
  seen.set(one, other);
  const left = one as Fields;
  const right = other as Fields;
  return Object.keys({ ...left, ...right }).every((name) => isSame(left[name], right[name], seen));
}

function isContainer(value: unknown): value is Fields {
  return Array.isArray(value) || isPlain(value);
}

function has(value: unknown, name: string): boolean {
  return isContainer(value) && Object.hasOwn(value, name);
}

function fieldOf(value: unknown, name: string): unknown {
  return has(value, name) ? (value as Fields)[name] : undefined;
}

/** An assignment to `__proto__` would make no field. */
function setField(holder: Fields, name: string, value: unknown): void {
  Object.defineProperty(holder, name, { value, enumerable: true, writable: true, configurable: true });
}
