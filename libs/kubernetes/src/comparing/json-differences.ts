/** Finds where two values of JSON differ. */
import { diffArrays } from "diff";
import { equalJson, isList, isObject, jsonText, valueAt, type Json } from "../json/json";
import { fieldNamed, messageSchema, type MessageSchema } from "../schema/schema";

/** The name of a member, or an item of a list by its merge keys or its index. */
export type PathStep = string | { readonly item: string };

export interface JsonDifference {
  readonly path: readonly PathStep[];
  /** `undefined` if it was added. */
  readonly before: Json | undefined;
  /** `undefined` if it was removed. */
  readonly after: Json | undefined;
}

/** The last step of a difference in the order of a list's items. Its values are the items' merge keys. */
export const ORDER_STEP: PathStep = { item: "order of items" };
/** Aligning two lists or texts takes time with the square of their differences. Beyond this many, they aren't aligned. */
export const EDITS_MAX = 1000;
/** The merge keys that are tried where the table has none, as for custom resources. */
const USUAL_MERGE_KEYS = [["name"], ["type"]];

/** What the table knows of a value. */
interface Known {
  readonly schema?: MessageSchema | undefined;
  readonly mergeKeys?: readonly string[];
  readonly isMap?: boolean;
}

/** Returns the smallest parts that differ. An added or removed item of a list is one difference. */
export function jsonDifferences(before: Json, after: Json, schema?: MessageSchema): JsonDifference[] {
  const found: JsonDifference[] = [];
  compare({ path: [], before, after }, { schema }, found);
  return found;
}

function compare(pair: JsonDifference, known: Known, found: JsonDifference[]): void {
  const { path, before, after } = pair;
  if (equalJson(before, after)) return;
  // A missing object or list counts as an empty one, so that each of its entries is named.
  const mayBeMissing = typeof path.at(-1) === "string";
  const oldValue = before ?? (mayBeMissing ? emptyLike(after) : before);
  const newValue = after ?? (mayBeMissing ? emptyLike(before) : after);
  const count = found.length;
  if (isObject(oldValue) && isObject(newValue)) {
    for (const name of new Set([...Object.keys(oldValue), ...Object.keys(newValue)])) {
      const member = {
        path: [...path, name],
        before: valueAt(oldValue, name),
        after: valueAt(newValue, name),
      };
      compare(member, knownMember(known, name), found);
    }
  } else if (isList(oldValue) && isList(newValue)) {
    const pairs =
      pairsByKey(oldValue, newValue, known.mergeKeys ?? []) ?? pairsByPosition(oldValue, newValue);
    for (const item of pairs)
      if (item.path[0] === ORDER_STEP) found.push({ ...item, path: [...path, ORDER_STEP] });
      else compare({ ...item, path: [...path, ...item.path] }, { schema: known.schema }, found);
  }
  if (found.length === count) found.push(pair);
}

function emptyLike(json: Json | undefined): Json | undefined {
  return isList(json) ? [] : isObject(json) ? {} : undefined;
}

function knownMember({ schema, isMap }: Known, name: string): Known {
  if (isMap) return { schema };
  const field = fieldNamed(schema, name);
  if (field === undefined) return {};
  return { schema: messageSchema(field.type), mergeKeys: field.mergeKeys, isMap: field.shape === "map" };
}

/** Returns `undefined` if no merge keys tell all items apart. */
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
    // The order matters for init containers and variables.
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

/** Pairs the items between the equal ones, so that one inserted item is one difference. A removed item has its old index. */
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
