import { Root, Type, type Field, type INamespace } from "protobufjs/light";
import "../encoding/messages"; // sets the nesting limit, which reflection obeys too

// This uses `require` instead of `import`, because the JSON file lies outside of `src`. Bundlers inline it
// either way.
// eslint-disable-next-line @typescript-eslint/no-require-imports
const protoDescriptor = require("../../gen/protocol.json") as INamespace;

let loadedRoot: Root | undefined;
const typesByName = new Map<string, Type>();
const fieldsByType = new WeakMap<Type, ReadonlyMap<string, Field>>();
const oneofsByType = new WeakMap<Type, ReadonlySet<string>>();

/**
 * Returns the protobufjs type of a message. `name` must come from the server's route table, never from a
 * client.
 */
export function findMessageType(name: string): Type {
  return typesByName.getOrInsertComputed(name, () => loadRoot().lookupType(name));
}

/**
 * Maps each name that JSON input may use for a field to that field. Each field is accepted under its name in
 * the proto file, and under that name in lowerCamelCase. A member of a oneof is also accepted under the name
 * that Go's generated code uses.
 */
export function inputFieldsOf(type: Type): ReadonlyMap<string, Field> {
  let fields = fieldsByType.get(type);
  if (fields === undefined) {
    fields = new Map(
      type.fieldsArray.flatMap((field) => [
        [lowerCamelCase(field.name), field] as const,
        [field.name, field] as const,
        ...(isOneofMember(field) ? [[toGoFieldName(field.name), field] as const] : []),
      ]),
    );
    fieldsByType.set(type, fields);
  }
  return fields;
}

/**
 * Returns the names that the oneofs of a message have in Go, such as `Request` in a transaction's operation.
 */
export function goOneofsOf(type: Type): ReadonlySet<string> {
  let names = oneofsByType.get(type);
  if (names === undefined) {
    const declaredOneofs = type.oneofsArray.filter(({ isProto3Optional }) => !isProto3Optional);
    names = new Set(declaredOneofs.map(({ name }) => toGoFieldName(name)));
    oneofsByType.set(type, names);
  }
  return names;
}

/**
 * True if the proto declares this field in a oneof. protobufjs also creates a oneof for each `optional`
 * field; those don't count.
 */
export function isOneofMember(field: Field): boolean {
  return field.partOf !== null && !field.partOf.isProto3Optional;
}

/**
 * Returns the protobufjs root of all message types. The root is built on first use, because most processes
 * never need JSON.
 */
function loadRoot(): Root {
  if (loadedRoot === undefined) {
    loadedRoot = Root.fromJSON(protoDescriptor);
    loadedRoot.resolveAll();
  }
  return loadedRoot;
}

/** Derives a JSON name as protoc does: removes underscores and capitalizes the letter after each. */
function lowerCamelCase(name: string): string {
  return name.replace(/_+([a-zA-Z0-9])/g, (_, letter: string) => letter.toUpperCase());
}

/** Derives the name of a field in Go's generated structs. */
function toGoFieldName(name: string): string {
  return lowerCamelCase(`_${name}`);
}

/** A value of JSON as `parseJson` returns it: integers beyond 2^53 are bigints. */
export type JsonValue =
  null | boolean | number | bigint | string | JsonValue[] | { [name: string]: JsonValue };
