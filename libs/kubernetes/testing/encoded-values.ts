import type { Json } from "../src/json/json";
import { jsonText } from "../src/json/json";

/** A field's number, and its value: a varint, text or bytes, or the fields of a message. */
export type Field = readonly [
  number: number,
  value: number | bigint | string | Uint8Array | readonly Field[],
];

export function message(fields: readonly Field[]): Uint8Array {
  return Buffer.concat(
    fields.flatMap(([number, value]) => {
      if (typeof value === "number" || typeof value === "bigint") return [varint(number * 8), varint(value)];
      const bytes =
        typeof value === "string" || value instanceof Uint8Array ? Buffer.from(value) : message(value);
      return [varint(number * 8 + 2), varint(bytes.length), bytes];
    }),
  );
}

/** Encodes an object in protobuf, as an API server stores a built-in kind. */
export function protobufValue(apiVersion: string, kind: string, fields: readonly Field[]): Uint8Array {
  const type: Field[] = [
    [1, apiVersion],
    [2, kind],
  ];
  return Buffer.concat([
    Buffer.from("k8s\0"),
    message([
      [1, type],
      [2, fields],
    ]),
  ]);
}

export function jsonValue(json: Json): Uint8Array {
  return Buffer.from(jsonText(json));
}

function varint(value: number | bigint): Uint8Array {
  if (value >= 0 && value < 0x80) return Uint8Array.of(Number(value));
  const bytes: number[] = [];
  let remaining = BigInt.asUintN(64, BigInt(value));
  for (; remaining >= 0x80n; remaining >>= 7n) bytes.push(Number(remaining & 0x7fn) | 0x80);
  return Uint8Array.from([...bytes, Number(remaining)]);
}
