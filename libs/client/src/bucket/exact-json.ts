/** JSON that loses nothing without a word. `JSON.stringify` makes `{}` of a `Set` and `null` of `NaN`, and `JSON.parse` rounds long integers. */
import { types } from "node:util";
import { described } from "../values/bytes";
import { isRecord } from "../values/record";

/** The fields of an object, or the elements of an array. */
export type Fields = Record<string, unknown>;

/** Text that `JSON.stringify` writes as it is. Node has these functions, and the compiler's libraries for it lack them. */
export const { rawJSON, isRawJSON } = JSON as JSON & {
  readonly rawJSON: (text: string) => object;
  readonly isRawJSON: (value: unknown) => boolean;
};

/** Like `JSON.stringify`. A field that is `undefined` is left out. @throws {TypeError} Names the path of a part that JSON can't hold. */
export function exactJson(value: unknown): string {
  const places = new Map<unknown, readonly [holder: object, name: string]>();
  const pathOf = (holder: object, name: string): string => {
    const place = places.get(holder);
    if (place === undefined) return "";
    const outer = pathOf(...place);
    return Array.isArray(holder) ? `${outer}[${name}]` : `${outer}${outer && "."}${name}`;
  };
  return JSON.stringify(value, function (this: Fields, name: string, converted: unknown): unknown {
    const isField = places.has(this) && !Array.isArray(this);
    const loss = converted === undefined && isField ? undefined : lossOf(this[name], converted);
    if (loss !== undefined) throw new TypeError(`${pathOf(this, name) || "it"} is ${loss}`);
    if (typeof converted === "object") places.set(converted, [this, name]);
    return converted;
  });
}

/** @param converted The result of the value's `toJSON`, if it has one. */
function lossOf(given: unknown, converted: unknown): string | undefined {
  const lost = (what: string, advice: string): string => `${what}, which JSON can't hold: ${advice}`;
  if (typeof given === "object" && given !== null) {
    if (types.isDate(given) && converted === null) return lost("an invalid Date", "give a valid one");
    if (ArrayBuffer.isView(given)) return lost("bytes", "give them as text, such as base64");
    if (typeof (given as Fields)["then"] === "function") return lost("a promise", "await it first");
  }
  if (converted === null || typeof converted === "string" || typeof converted === "boolean") return undefined;
  if (Number.isFinite(converted) || Array.isArray(converted) || isRecord(converted)) return undefined;
  if (typeof converted === "bigint") return lost("a bigint", "give it as text");
  return lost(
    described(converted),
    typeof converted === "object" ? "give an array or a plain object" : "give null, or leave it out",
  );
}

/** True for an object literal, also of another realm. */
export function isPlain(value: unknown): value is Fields {
  if (!isRecord(value) || isRawJSON(value)) return false;
  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype === null || Object.getPrototypeOf(prototype) === null;
}

/** False if all integers of a text are too short to be rounded. */
export function mayHaveLongIntegers(json: string): boolean {
  return /\d{16}/.test(json);
}

/** Like `JSON.parse`. An integer that a number would round is replaced by what `replace` makes of its digits. */
export function parseExactly(json: string, replace: (digits: string, name: string) => unknown): unknown {
  return JSON.parse(json, (name: string, value: unknown, { source = "" }: { source?: string } = {}) =>
    /^-?\d{16,}$/.test(source) && String(value) !== source ? replace(source, name) : value,
  );
}
