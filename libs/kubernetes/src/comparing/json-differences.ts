/** Finds where two JSON values differ. */
import { diffArrays } from "diff";
import { equalJson, isList, isObject, jsonText, valueAt, type Json } from "../json/json";
import { fieldNamed, messageSchema, type MessageSchema } from "../schema/schema";

/**
 * One step of a path into JSON: a property name, or a list item identified by its merge keys or its index.
 */
export type PathStep = string | { readonly item: string };

export interface JsonDifference {
  readonly path: readonly PathStep[];
  /** The old value. `undefined` if the value was added. */
  readonly before: Json | undefined;
  /** The new value. `undefined` if the value was removed. */
  readonly after: Json | undefined;
}

/**
 * The last path step of a difference that says that a list was reordered. The values of such a difference are
 * the items' merge keys.
 */
export const ORDER_STEP: PathStep = { item: "order of items" };
/**
 * The maximum edit distance up to which two lists or texts are aligned. Aligning takes time that is quadratic
 * in the number of differences.
 */
export const EDITS_MAX = 1000;
/** The merge keys to try for a list that has none in the schema, as in custom resources. */
const USUAL_MERGE_KEYS = [["name"], ["type"]];

/** What the generated schema says about a value. */
interface TypeInfo {
  readonly schema?: MessageSchema | undefined;
  readonly mergeKeys?: readonly string[];
  readonly isMap?: boolean;
}

/** Returns the smallest parts that differ. An added or removed item of a list is one difference. */
export function jsonDifferences(before: Json, after: Json, schema?: MessageSchema): JsonDifference[] {
  const differences: JsonDifference[] = [];
  compare({ path: [], before, after }, { schema }, differences);
  return differences;
}

function compare(pair: JsonDifference, typeInfo: TypeInfo, differences: JsonDifference[]): void {
  const { path, before, after } = pair;
  if (equalJson(before, after)) return;
  // A missing object or list counts as an empty one, so that each of its entries is named.
  const mayBeMissing = typeof path.at(-1) === "string";
  const oldValue = before ?? (mayBeMissing ? emptyLike(after) : before);
  const newValue = after ?? (mayBeMissing ? emptyLike(before) : after);
  const countBefore = differences.length;
  if (isObject(oldValue) && isObject(newValue)) {
    for (const name of new Set([...Object.keys(oldValue), ...Object.keys(newValue)])) {
      const member = {
        path: [...path, name],
        before: valueAt(oldValue, name),
        after: valueAt(newValue, name),
      };
      compare(member, propertyTypeInfo(typeInfo, name), differences);
    }
  } else if (isList(oldValue) && isList(newValue)) {
    const pairs =
      pairsByKey(oldValue, newValue, typeInfo.mergeKeys ?? []) ?? pairsByPosition(oldValue, newValue);
    for (const item of pairs)
      if (item.path[0] === ORDER_STEP) differences.push({ ...item, path: [...path, ORDER_STEP] });
      else compare({ ...item, path: [...path, ...item.path] }, { schema: typeInfo.schema }, differences);
  }
  if (differences.length === countBefore) differences.push(pair);
}

function emptyLike(json: Json | undefined): Json | undefined {
  return isList(json) ? [] : isObject(json) ? {} : undefined;
}

function propertyTypeInfo({ schema, isMap }: TypeInfo, name: string): TypeInfo {
  if (isMap) return { schema };
  const field = fieldNamed(schema, name);
  if (field === undefined) return {};
  return { schema: messageSchema(field.type), mergeKeys: field.mergeKeys, isMap: field.shape === "map" };
}

/**
 * Pairs the items of two lists by their merge keys. Returns `undefined` if no merge keys identify every item
 * uniquely.
 */
function pairsByKey(
  before: readonly Json[],
  after: readonly Json[],
  mergeKeys: readonly string[],
): JsonDifference[] | undefined {
  for (const keys of mergeKeys.length > 0 ? [mergeKeys] : USUAL_MERGE_KEYS) {
    const oldItems = itemsByKey(before, keys);
    const newItems = itemsByKey(after, keys);
    if (oldItems === undefined || newItems === undefined) continue;
    const pairs: JsonDifference[] = [...new Set([...oldItems.keys(), ...newItems.keys()])].map((item) => ({
      path: [{ item }],
      before: oldItems.get(item),
      after: newItems.get(item),
    }));
    // The order of items matters for init containers and environment variables.
    const oldOrder = [...oldItems.keys()].filter((item) => newItems.has(item));
    const newOrder = [...newItems.keys()].filter((item) => oldItems.has(item));
    if (!equalJson(oldOrder, newOrder)) pairs.push({ path: [ORDER_STEP], before: oldOrder, after: newOrder });
    return pairs;
  }
  return undefined;
}

function itemsByKey(items: readonly Json[], keys: readonly string[]): Map<string, Json> | undefined {
  const byKey = new Map<string, Json>();
  for (const item of items) {
    const parts = keys.map((key) => valueAt(item, key)).filter((part) => part !== undefined);
    if (parts.length === 0) return undefined;
    byKey.set(parts.map((part) => (typeof part === "string" ? part : jsonText(part))).join("/"), item);
  }
  return byKey.size === items.length ? byKey : undefined;
}

/**
 * Pairs the items of two lists by position, after aligning the equal items, so that one inserted item is one
 * difference. A removed item has its old index.
 */
function pairsByPosition(before: readonly Json[], after: readonly Json[]): JsonDifference[] {
  const runs = diffArrays(before.map(jsonText), after.map(jsonText), { maxEditLength: EDITS_MAX }) ?? [];
  const pairs: JsonDifference[] = [];
  const start = { before: 0, after: 0 };
  const end = { before: 0, after: 0 };
  const pairUp = (): void => {
    while (start.before < end.before || start.after < end.after) {
      const item = String(start.after < end.after ? start.after : start.before);
      const oldItem = start.before < end.before ? before[start.before++] : undefined;
      const newItem = start.after < end.after ? after[start.after++] : undefined;
      pairs.push({ path: [{ item }], before: oldItem, after: newItem });
    }
  };
  for (const { added, removed, count } of runs) {
    const isEqual = !added && !removed;
    if (isEqual) pairUp();
    if (!added) end.before += count;
    if (!removed) end.after += count;
    if (isEqual) Object.assign(start, end);
  }
  end.before = before.length;
  end.after = after.length;
  pairUp();
  return pairs;
}
