import { createHash } from "node:crypto";
import { posix } from "node:path";
import { parse, stringify } from "yaml";

/** The chart refuses its values. */
export class ChartFailure extends Error {
  override readonly name = "ChartFailure";
}

type Dictionary = Readonly<Record<string, unknown>>;
type TemplateFunction = (...args: readonly unknown[]) => unknown;

/**
 * The functions of Go and Helm that the chart uses, with their original meaning. The renderer adds `include`.
 */
export const TEMPLATE_FUNCTIONS: Readonly<Record<string, TemplateFunction>> = {
  and: (...args) => args.find((arg) => !isTrue(arg)) ?? args.at(-1),
  or: (...args) => args.find(isTrue) ?? args.at(-1),
  not: (arg) => !isTrue(arg),
  eq: (a, b) => a === b,
  ne: (a, b) => a !== b,
  lt: (a, b) => numberOf(a) < numberOf(b),
  gt: (a, b) => numberOf(a) > numberOf(b),
  add: (...args) => args.map(numberOf).reduce((sum, each) => sum + each, 0),
  int: (arg) => Math.trunc(numberOf(arg)),
  float64: (arg) => Number(arg) || 0,
  mulf: (a, b) => numberOf(a) * numberOf(b),
  divf: (a, b) => numberOf(a) / numberOf(b),
  ceil: (arg) => Math.ceil(numberOf(arg)),
  min: (...args) => Math.min(...args.map(numberOf)),
  max: (...args) => Math.max(...args.map(numberOf)),
  atoi: (text) => (/^\d+$/.test(text as string) ? Number(text) : 0),
  len: (text) => (text as string).length,
  until: (count) => Array.from({ length: numberOf(count) }, (_, at) => at),
  list: (...args) => args,
  append: (list, item) => [...(list as readonly unknown[]), item],
  prepend: (list, item) => [item, ...(list as readonly unknown[])],
  concat: (...lists) => lists.flat(),
  reverse: (list) => (list as readonly unknown[]).toReversed(),
  uniq: (list) => [
    ...new Map((list as readonly unknown[]).map((item) => [JSON.stringify(item), item])).values(),
  ],
  first: (list) => (list as readonly unknown[])[0],
  keys: (map) => Object.keys(map as object),
  values: (map) => Object.values(map as Dictionary),
  hasKey: (map, key) => Object.hasOwn(map as object, key as string),
  get: (map, key) => (map as Dictionary)[key as string] ?? "",
  dig: (...args) =>
    args.slice(0, -2).reduce((map, key) => (map as Dictionary | undefined)?.[key as string], args.at(-1)) ??
    args.at(-2),
  index: (map, key) => (map as Dictionary)[String(key)],
  dict: (...args) =>
    Object.fromEntries(args.flatMap((key, at) => (at % 2 === 0 ? [[key as string, args[at + 1]]] : []))),
  set: (map, key, value) => Object.assign(map as object, { [key as string]: value }),
  unset: (map, key) => Reflect.deleteProperty(map as object, key as string),
  has: (item, list) => (list as readonly unknown[]).includes(item),
  kindIs: (kind, value) =>
    !Array.isArray(value) &&
    typeof value === { bool: "boolean", string: "string", map: "object" }[kind as string],
  toJson: (value) => JSON.stringify(value),
  // Most templates return JSON, which is much faster to read as such.
  fromYaml: (text): unknown =>
    (text as string).startsWith("{") ? JSON.parse(text as string) : parse(text as string),
  replace: (part, other, text) => (text as string).replaceAll(part as string, other as string),
  regexMatch: (pattern, text) => new RegExp(pattern as string).test(text as string),
  regexReplaceAll: (pattern, text, other) =>
    (text as string).replace(new RegExp(pattern as string, "g"), other as string),
  deepCopy: (value) => JSON.parse(JSON.stringify(value)) as unknown,
  join: (separator, list) => (list as readonly unknown[]).map(printed).join(separator as string),
  splitList: (separator, text) => (text as string).split(separator as string),
  last: (list) => (list as readonly unknown[]).at(-1),
  trim: (text) => (text as string).trim(),
  contains: (part, text) => (text as string).includes(part as string),
  lower: (text) => (text as string).toLowerCase(),
  upper: (text) => (text as string).toUpperCase(),
  regexFind: (pattern, text) => new RegExp(pattern as string).exec(text as string)?.[0] ?? "",
  dir: (path) => posix.dirname(path as string),
  base: (path) => posix.basename(path as string),
  clean: (path) => posix.join(path as string, "."),
  hasPrefix: (prefix, text) => (text as string).startsWith(prefix as string),
  trimPrefix: (prefix, text) =>
    (text as string).startsWith(prefix as string) ? (text as string).slice((prefix as string).length) : text,
  hasSuffix: (suffix, text) => (text as string).endsWith(suffix as string),
  default: (fallback, given) => (isTrue(given) ? given : fallback),
  ternary: (yes, no, test) => (isTrue(test) ? yes : no),
  toString: printed,
  quote: (arg) => JSON.stringify(printed(arg)),
  trunc: (length, text) => (text as string).slice(0, numberOf(length)),
  trimSuffix: (suffix, text) =>
    (text as string).endsWith(suffix as string)
      ? (text as string).slice(0, -(suffix as string).length)
      : text,
  nindent: (spaces, text) =>
    `\n${" ".repeat(numberOf(spaces))}${(text as string).replaceAll("\n", `\n${" ".repeat(numberOf(spaces))}`)}`,
  printf: (format, ...args) => {
    const left = [...args];
    return (format as string).replace(/%[sdq]/g, (verb) =>
      verb === "%q" ? JSON.stringify(left.shift()) : printed(left.shift()),
    );
  },
  sha256sum: (text) =>
    createHash("sha256")
      .update(text as string)
      .digest("hex"),
  toYaml: (value) => stringify(value, { sortMapEntries: true, indentSeq: false, lineWidth: 0 }).trimEnd(),
  fail: (message) => {
    throw new ChartFailure(message as string);
  },
};

/** Go treats empty values as false. */
export function isTrue(value: unknown): boolean {
  if (Array.isArray(value)) return value.length > 0;
  if (typeof value === "object" && value !== null) return Object.keys(value).length > 0;
  return Boolean(value);
}

/** @throws {Error} Go would print this value in a form that no manifest needs. */
export function printed(value: unknown): string {
  if (value === undefined || value === null) return "";
  if (typeof value === "string" || typeof value === "number" || typeof value === "boolean")
    return String(value);
  throw new Error(`a template prints ${JSON.stringify(value)}`);
}

function numberOf(value: unknown): number {
  if (typeof value !== "number") throw new Error(`${JSON.stringify(value)} stands where a number is needed`);
  return value;
}
