import { printable } from "@quorate/base";

/** A JSON value. An integer that a `number` would round is a `bigint`. */
export type Json = null | boolean | number | bigint | string | readonly Json[] | JsonObject;

export interface JsonObject {
  readonly [name: string]: Json;
}

/**
 * The maximum nesting depth of a JSON value. Deeper values are rejected, because the functions that walk them
 * are recursive.
 */
export const DEPTH_MAX = 200;

export function isList(json: Json | undefined): json is readonly Json[] {
  return Array.isArray(json);
}

export function isObject(json: Json | undefined): json is JsonObject {
  return typeof json === "object" && json !== null && !isList(json);
}

/** Returns the value at a path of property names, or `undefined` if a property is missing. */
export function valueAt(json: Json | undefined, ...path: readonly string[]): Json | undefined {
  let value = json;
  for (const name of path) value = isObject(value) && Object.hasOwn(value, name) ? value[name] : undefined;
  return value;
}

export function textAt(json: Json | undefined, ...path: readonly string[]): string | undefined {
  const value = valueAt(json, ...path);
  return typeof value === "string" ? value : undefined;
}

export function objectAt(json: Json | undefined, ...path: readonly string[]): JsonObject | undefined {
  const value = valueAt(json, ...path);
  return isObject(value) ? value : undefined;
}

/** Returns the list at a path of property names, or an empty list if there is none. */
export function listAt(json: Json | undefined, ...path: readonly string[]): readonly Json[] {
  const value = valueAt(json, ...path);
  return isList(value) ? value : [];
}

/**
 * Sets a property whose name comes from user data. A plain assignment would lose a property named
 * `__proto__`.
 */
export function setProperty(object: Record<string, Json>, name: string, value: Json): void {
  if (name !== "__proto__") object[name] = value;
  else Object.defineProperty(object, name, { value, enumerable: true, writable: true, configurable: true });
}

/** Converts an integer to a `number` if that is exact. Otherwise it stays a `bigint`. */
export function integerJson(integer: bigint): number | bigint {
  return Number.isSafeInteger(Number(integer)) ? Number(integer) : integer;
}

/**
 * Parses JSON and keeps large integers exact. Returns `undefined` if the text isn't valid JSON, or is nested
 * too deeply.
 */
export function parseJson(text: string): Json | undefined {
  try {
    // A reviver makes parsing several times slower, so only a text with a long number gets one.
    const json = JSON.parse(text, /\d{16}/.test(text) ? reviveExactInteger : undefined) as Json;
    return isWithinDepth(json, DEPTH_MAX) ? json : undefined;
  } catch {
    return undefined;
  }
}

function reviveExactInteger(_: string, value: unknown, context?: { readonly source?: string }): unknown {
  const source = context?.source ?? "";
  return typeof value === "number" && /^-?\d{16,100}$/.test(source) ? integerJson(BigInt(source)) : value;
}

function isWithinDepth(json: Json, levelsMax: number): boolean {
  if (typeof json !== "object" || json === null) return true;
  return levelsMax > 0 && Object.values(json).every((child) => isWithinDepth(child, levelsMax - 1));
}

/** Formats JSON on one line, with exact integers. Characters that could control a terminal are escaped. */
export function jsonText(json: Json): string {
  if (typeof json === "bigint") return String(json);
  if (isList(json)) return `[${json.map(jsonText).join(",")}]`;
  if (!isObject(json)) return printable(JSON.stringify(json));
  const formattedProperties = Object.entries(json).map(
    ([name, value]) => `${jsonText(name)}:${jsonText(value)}`,
  );
  return `{${formattedProperties.join(",")}}`;
}

/** Compares two JSON values deeply. The order of an object's properties doesn't matter. */
export function equalJson(a: Json | undefined, b: Json | undefined): boolean {
  if (a === b || Object.is(a, b)) return true;
  if (isList(a))
    return isList(b) && a.length === b.length && a.every((item, index) => equalJson(item, b[index]));
  if (!isObject(a) || !isObject(b)) return false;
  const names = Object.keys(a);
  return (
    names.length === Object.keys(b).length && names.every((name) => equalJson(a[name], valueAt(b, name)))
  );
}
