/**
 * Reads the generated table of Kubernetes' protobuf messages. Each message is parsed when it is first needed.
 *
 * A row of the table lists the fields of one message, each as `NUMBER NAME TYPE`:
 * - The name `-` marks an inlined struct.
 * - `{}` before the type means a map, and `[name]` means a list with that merge key.
 * - `?` after the type means that JSON omits the zero value.
 * - `!` after the type means that JSON has `null` for a missing field.
 */
import { KINDS, MESSAGES } from "./api-types";

export interface FieldSchema {
  readonly number: number;
  /** The name in JSON. `undefined` for an inlined struct, whose fields JSON shows as those of its parent. */
  readonly name: string | undefined;
  readonly shape: "single" | "list" | "map";
  /** A scalar such as `string` or `quantity`, or the name of a message. */
  readonly type: string;
  /** For a list: its Kubernetes merge keys, the properties that identify an item. */
  readonly mergeKeys: readonly string[];
  /** True if JSON leaves the field out when it has its zero value. */
  readonly omitsZero: boolean;
  /** True if JSON shows `null` when the field is missing. */
  readonly isNullIfMissing: boolean;
}

/** The fields of a message, by field number. */
export type MessageSchema = ReadonlyMap<number, FieldSchema>;

const FIELD_DEFINITION = /(\d+) (\S+) (\{\}|\[(.*?)\])?(\w+)([?!]?)/g;
const schemaCache = new Map<string, MessageSchema>();

/** Returns the schema of a message type, or `undefined` for a scalar type. */
export function messageSchema(type: string): MessageSchema | undefined {
  if (!schemaCache.has(type) && Object.hasOwn(MESSAGES, type))
    schemaCache.set(type, parseFields(MESSAGES[type]!));
  return schemaCache.get(type);
}

/** Returns the schema of a kind, or `undefined` if the generated table lacks it. */
export function kindSchema(apiVersion: string, kind: string): MessageSchema | undefined {
  const type = KINDS[`${apiVersion} ${kind}`];
  return type === undefined ? undefined : messageSchema(type);
}

/** Finds a field by its name in JSON, also in inlined structs. */
export function fieldNamed(schema: MessageSchema | undefined, name: string): FieldSchema | undefined {
  for (const field of schema?.values() ?? []) {
    const candidate = field.name === undefined ? fieldNamed(messageSchema(field.type), name) : field;
    if (candidate?.name === name) return candidate;
  }
  return undefined;
}

/**
 * Returns the protobuf number of a top-level field such as `status`, or `undefined` if the table lacks the
 * kind or the field.
 */
export function fieldNumberOf(apiVersion: string, kind: string, name: string): number | undefined {
  return [...(kindSchema(apiVersion, kind)?.values() ?? [])].find((field) => field.name === name)?.number;
}

export function parseFields(row: string): MessageSchema {
  const fields = new Map<number, FieldSchema>();
  for (const [, number, name, shape, mergeKeys, type, typeSuffix] of row.matchAll(FIELD_DEFINITION))
    fields.set(Number(number), {
      number: Number(number),
      name: name === "-" ? undefined : name,
      shape: shape === undefined ? "single" : shape === "{}" ? "map" : "list",
      type: type!,
      mergeKeys: mergeKeys ? mergeKeys.split("+") : [],
      omitsZero: typeSuffix === "?",
      isNullIfMissing: typeSuffix === "!",
    });
  return fields;
}
