// Kubernetes stores "k8s\0" and a protobuf message `runtime.Unknown`: the type in field 1, the object in field 2.
// Field 1 of every object is its metadata, with the name in field 1 and the namespace in field 3.
// The reader of protobufjs would bring its whole runtime, a fifth of the web UI's size, so this file decodes the fields itself.
import { latin1Of } from "./latin1";
import { plainTextOf } from "./plain-text";

type Field = readonly [number: number, value: Uint8Array | string];

const MAGIC = "k8s\0";
const DEPTH_MAX = 20;
const VARINT = 0;
const LENGTH_DELIMITED = 2;
const VARINT_BYTES_MAX = 10;

/** Returns `undefined` for other values. Fields are shown by number, because the page has no schemas. */
export function kubernetesObjectOf(
  value: Uint8Array,
): { readonly title: string; readonly text: string } | undefined {
  if (latin1Of(value.subarray(0, MAGIC.length)) !== MAGIC) return undefined;
  const message = value.subarray(MAGIC.length);
  const textAt = (...path: number[]): string | undefined => plainTextOf(path.reduce(fieldOf, message));
  const title = objectTitle({
    apiVersion: textAt(1, 1),
    kind: textAt(1, 2),
    name: textAt(2, 1, 1),
    namespace: textAt(2, 1, 3),
  });
  const fields = fieldsOf(fieldOf(message, 2));
  return title === undefined || fields === undefined
    ? undefined
    : { title, text: linesOf(fields, 0).join("\n") };
}

export function objectTitle(
  object: Record<"apiVersion" | "kind" | "name" | "namespace", unknown>,
): string | undefined {
  const { apiVersion, kind, name, namespace } = object;
  if (!isText(kind) || !isText(apiVersion)) return undefined;
  return [kind, [namespace, name].filter(isText).join("/"), `(${apiVersion})`].filter(isText).join(" ");
}

function isText(value: unknown): value is string {
  return typeof value === "string" && value !== "";
}

function fieldOf(message: Uint8Array, wanted: number): Uint8Array {
  const value = fieldsOf(message)?.find(([number]) => number === wanted)?.[1];
  return typeof value === "object" ? value : new Uint8Array(0);
}

/** Returns `undefined` if the bytes are no message. The built-in objects of Kubernetes have only these two wire types. */
function fieldsOf(message: Uint8Array): Field[] | undefined {
  const fields: Field[] = [];
  let at = 0;
  /** Returns `undefined` if the number is cut off or too long. */
  const varint = (): bigint | undefined => {
    let value = 0n;
    for (let count = 0; count < VARINT_BYTES_MAX && at < message.length; count += 1) {
      const byte = message[at++]!;
      value |= BigInt(byte & 0x7f) << BigInt(7 * count);
      if (byte < 0x80) return value;
    }
    return undefined;
  };
  while (at < message.length) {
    const [tag, value] = [varint(), varint()];
    if (tag === undefined || value === undefined) return undefined;
    const [number, type] = [Number(tag >> 3n), Number(tag & 7n)];
    if (type === VARINT) fields.push([number, `${BigInt.asIntN(64, value)}`]);
    else if (type === LENGTH_DELIMITED && value <= message.length - at)
      fields.push([number, message.subarray(at, (at += Number(value)))]);
    else return undefined;
  }
  return fields;
}

function linesOf(fields: readonly Field[], depth: number): string[] {
  return fields.flatMap(([number, value]) => {
    const name = `${"  ".repeat(depth)}${number}:`;
    if (typeof value === "string") return [`${name} ${value}`];
    if (value.length === 0) return [];
    const text = plainTextOf(value);
    // The tag of field 1 is a line feed, so a message may look like text.
    const inner = depth < DEPTH_MAX && (text?.startsWith("\n") ?? true) ? fieldsOf(value) : undefined;
    return inner
      ? [name, ...linesOf(inner, depth + 1)]
      : [`${name} ${JSON.stringify(text ?? latin1Of(value))}`];
  });
}
