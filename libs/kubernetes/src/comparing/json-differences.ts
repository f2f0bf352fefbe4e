/** Finds where two JSON values differ. */
import { diffArrays } from "diff";
import { equalJson, isList, isObject, jsonText, valueAt, type Json } from "../json/json";
import { fieldNamed, messageSchema, type MessageSchema } from "../schema/schema";

/**
 * One step of a path into JSON: a property name or a list item. A list item is identified by its index, or by
 * its Kubernetes merge keys (identifying fields such as `name`).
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
 * A pseudo path step that marks a difference as "the list was reordered". In such a difference, `before` and
 * `after` list the items in the old and the new order. Each item is given by its merge keys (its identifying
 * fields).
 */
export const REORDERED_PATH_STEP: PathStep = { item: "order of items" };
/**
 * The maximum edit distance that the diff algorithm handles for two lists or texts. The limit is needed
 * because the algorithm's time is quadratic in the number of differences.
 */
export const EDIT_DISTANCE_MAX = 1000;
/**
 * The merge keys (fields that identify a list item) to try, in this order, for a list whose schema defines
 * none. Lists in custom resources are an example.
 */
const FALLBACK_MERGE_KEYS = [["name"], ["type"]];

/** What the generated Kubernetes protobuf schema says about the type of a JSON value. */
interface TypeInfo {
  readonly schema?: MessageSchema | undefined;
  /** For a list: the fields that identify an item. */
  readonly mergeKeys?: readonly string[];
  readonly isMap?: boolean;
}

/**
 * Returns the smallest parts in which two JSON values differ. An added or removed list item is one
 * difference.
 */
export function jsonDifferences(before: Json, after: Json, schema?: MessageSchema): JsonDifference[] {
  const differences: JsonDifference[] = [];
  collectDifferences({ path: [], before, after }, { schema }, differences);
  return differences;
}

function collectDifferences(
  valuePair: JsonDifference,
  typeInfo: TypeInfo,
  differences: JsonDifference[],
): void {
  const { path, before, after } = valuePair;
  if (equalJson(before, after)) return;
  // A missing object or list is treated as empty, so that each added or removed entry is reported separately.
  const isObjectProperty = typeof path.at(-1) === "string";
  const oldValue = before ?? (isObjectProperty ? emptyLike(after) : before);
  const newValue = after ?? (isObjectProperty ? emptyLike(before) : after);
  const differenceCountAtStart = differences.length;
  if (isObject(oldValue) && isObject(newValue)) {
    for (const name of new Set([...Object.keys(oldValue), ...Object.keys(newValue)])) {
      const propertyPair = {
        path: [...path, name],
        before: valueAt(oldValue, name),
        after: valueAt(newValue, name),
      };
      collectDifferences(propertyPair, propertyTypeInfo(typeInfo, name), differences);
    }
  } else if (isList(oldValue) && isList(newValue)) {
    const pairs =
      pairItemsByMergeKey(oldValue, newValue, typeInfo.mergeKeys ?? []) ??
      pairItemsByPosition(oldValue, newValue);
    for (const itemPair of pairs)
      if (itemPair.path[0] === REORDERED_PATH_STEP)
        differences.push({ ...itemPair, path: [...path, REORDERED_PATH_STEP] });
      else
        collectDifferences(
          { ...itemPair, path: [...path, ...itemPair.path] },
          { schema: typeInfo.schema },
          differences,
        );
  }
  if (differences.length === differenceCountAtStart) differences.push(valuePair);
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
function pairItemsByMergeKey(
  before: readonly Json[],
  after: readonly Json[],
  mergeKeys: readonly string[],
): JsonDifference[] | undefined {
  for (const candidateMergeKeys of mergeKeys.length > 0 ? [mergeKeys] : FALLBACK_MERGE_KEYS) {
    const oldItems = itemsByKey(before, candidateMergeKeys);
    const newItems = itemsByKey(after, candidateMergeKeys);
    if (oldItems === undefined || newItems === undefined) continue;
    const itemPairs: JsonDifference[] = [...new Set([...oldItems.keys(), ...newItems.keys()])].map(
      (item) => ({
        path: [{ item }],
        before: oldItems.get(item),
        after: newItems.get(item),
      }),
    );
    // A changed order counts as a difference, because the order matters in some lists, such as init
    // containers and environment variables.
    const oldOrder = [...oldItems.keys()].filter((item) => newItems.has(item));
    const newOrder = [...newItems.keys()].filter((item) => oldItems.has(item));
    if (!equalJson(oldOrder, newOrder))
      itemPairs.push({ path: [REORDERED_PATH_STEP], before: oldOrder, after: newOrder });
    return itemPairs;
  }
  return undefined;
}

function itemsByKey(items: readonly Json[], mergeKeys: readonly string[]): Map<string, Json> | undefined {
  const itemByMergeKey = new Map<string, Json>();
  for (const item of items) {
    const mergeKeyValues = mergeKeys.map((key) => valueAt(item, key)).filter((part) => part !== undefined);
    if (mergeKeyValues.length === 0) return undefined;
    itemByMergeKey.set(
      mergeKeyValues.map((part) => (typeof part === "string" ? part : jsonText(part))).join("/"),
      item,
    );
  }
  return itemByMergeKey.size === items.length ? itemByMergeKey : undefined;
}

/**
 * Pairs the items of two lists by position. Equal items are matched first, so that inserting one item yields
 * only one difference. A pair's path has the item's new index, or its old index if the item was removed.
 */
function pairItemsByPosition(before: readonly Json[], after: readonly Json[]): JsonDifference[] {
  const diffChunks =
    diffArrays(before.map(jsonText), after.map(jsonText), { maxEditLength: EDIT_DISTANCE_MAX }) ?? [];
  const pairs: JsonDifference[] = [];
  /**
   * For each of the two lists, the start and the end of the range of changed items that still have to be
   * paired.
   */
  const unpairedStart = { before: 0, after: 0 };
  const unpairedEnd = { before: 0, after: 0 };
  const pairChangedItems = (): void => {
    while (unpairedStart.before < unpairedEnd.before || unpairedStart.after < unpairedEnd.after) {
      const indexText = String(
        unpairedStart.after < unpairedEnd.after ? unpairedStart.after : unpairedStart.before,
      );
      const oldItem = unpairedStart.before < unpairedEnd.before ? before[unpairedStart.before++] : undefined;
      const newItem = unpairedStart.after < unpairedEnd.after ? after[unpairedStart.after++] : undefined;
      pairs.push({ path: [{ item: indexText }], before: oldItem, after: newItem });
    }
  };
  for (const { added, removed, count } of diffChunks) {
    const isEqual = !added && !removed;
    if (isEqual) pairChangedItems();
    if (!added) unpairedEnd.before += count;
    if (!removed) unpairedEnd.after += count;
    if (isEqual) Object.assign(unpairedStart, unpairedEnd);
  }
  unpairedEnd.before = before.length;
  unpairedEnd.after = after.length;
  pairChangedItems();
  return pairs;
}
