/**
 * JSON conversion that never loses data silently. `JSON.stringify` turns a `Set` into `{}` and `NaN` into
 * `null`, and `JSON.parse` rounds long integers.
 */
import { types } from "node:util";
import { describeValue } from "../values/bytes";
import { isRecord } from "../values/record";

/** The fields of an object, or the elements of an array. */
export type Fields = Record<string, unknown>;

/**
 * `JSON.rawJSON` wraps text that `JSON.stringify` writes verbatim. Node has these functions, but TypeScript's
 * libraries don't declare them.
 */
export const { rawJSON, isRawJSON } = JSON as JSON & {
  readonly rawJSON: (text: string) => object;
  readonly isRawJSON: (value: unknown) => boolean;
};

/**
 * Like `JSON.stringify`, but throws instead of losing data. A field that is `undefined` is left out.
 *
 * @throws {TypeError} JSON can't represent a part of the value. The message gives the path of that part.
 */
export function exactJson(value: unknown): string {
  const parentsByObject = new Map<unknown, readonly [holder: object, name: string]>();
  const pathOf = (container: object, name: string): string => {
    const parent = parentsByObject.get(container);
    if (parent === undefined) return "";
    const parentPath = pathOf(...parent);
    return Array.isArray(container) ? `${parentPath}[${name}]` : `${parentPath}${parentPath && "."}${name}`;
  };
  return JSON.stringify(value, function (this: Fields, name: string, valueAfterToJson: unknown): unknown {
    const isObjectField = parentsByObject.has(this) && !Array.isArray(this);
    const lossDescription =
      valueAfterToJson === undefined && isObjectField
        ? undefined
        : describeLoss(this[name], valueAfterToJson);
    if (lossDescription !== undefined)
      throw new TypeError(`${pathOf(this, name) || "it"} is ${lossDescription}`);
    if (typeof valueAfterToJson === "object") parentsByObject.set(valueAfterToJson, [this, name]);
    return valueAfterToJson;
  });
}

/**
 * Describes why JSON can't represent a value. Returns `undefined` if JSON can represent it.
 *
 * @param valueAfterToJson The result of the value's `toJSON`, if it has one.
 */
function describeLoss(original: unknown, valueAfterToJson: unknown): string | undefined {
  const describe = (valueDescription: string, advice: string): string =>
    `${valueDescription}, which JSON can't hold: ${advice}`;
  if (typeof original === "object" && original !== null) {
    if (types.isDate(original) && valueAfterToJson === null)
      return describe("an invalid Date", "give a valid one");
    if (ArrayBuffer.isView(original)) return describe("bytes", "give them as text, such as base64");
    if (typeof (original as Fields)["then"] === "function") return describe("a promise", "await it first");
  }
  if (
    valueAfterToJson === null ||
    typeof valueAfterToJson === "string" ||
    typeof valueAfterToJson === "boolean"
  )
    return undefined;
  if (Number.isFinite(valueAfterToJson) || Array.isArray(valueAfterToJson) || isRecord(valueAfterToJson))
    return undefined;
  if (typeof valueAfterToJson === "bigint") return describe("a bigint", "give it as text");
  return describe(
    describeValue(valueAfterToJson),
    typeof valueAfterToJson === "object" ? "give an array or a plain object" : "give null, or leave it out",
  );
}

/** True for a plain object (an object literal), even if it comes from another JavaScript realm. */
export function isPlainObject(value: unknown): value is Fields {
  if (!isRecord(value) || isRawJSON(value)) return false;
  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype === null || Object.getPrototypeOf(prototype) === null;
}

/** A quick test for integers that `JSON.parse` might round. False if the text has no run of 16 digits. */
export function mayHaveLongIntegers(json: string): boolean {
  return /\d{16}/.test(json);
}

/**
 * Like `JSON.parse`, but an integer that is too long for a JavaScript number is not rounded.
 * `convertLongInteger` gets its digits, and returns the value to use.
 */
export function parseExactly(
  json: string,
  convertLongInteger: (digits: string, name: string) => unknown,
): unknown {
  return JSON.parse(json, (name: string, value: unknown, { source = "" }: { source?: string } = {}) =>
    /^-?\d{16,}$/.test(source) && String(value) !== source ? convertLongInteger(source, name) : value,
  );
}
