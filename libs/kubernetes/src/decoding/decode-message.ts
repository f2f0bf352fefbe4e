/**
 * Turns a protobuf message into the JSON that Kubernetes' Go types would write for it.
 *
 * Nothing is dropped. A field that the schema lacks, or whose bytes don't fit its type, appears under its
 * number, as in `#17`.
 */
import { base64Text, utf8Text, validText } from "../json/byte-text";
import { parseJson, setProperty, valueAt, type Json, type JsonObject } from "../json/json";
import { messageSchema, parseFields, type FieldSchema, type MessageSchema } from "../schema/schema";
import { protobufFields, varintValue, WIRE_TYPE, type ProtobufField } from "./protobuf-fields";

/**
 * The maximum nesting depth to which fields without a schema are decoded. Fields that are nested more deeply
 * appear as raw bytes.
 */
const SCHEMALESS_DEPTH_MAX = 20;
/** The range of valid timestamps, in seconds since 1970: from the year 1 to the year 10000. */
const TIMESTAMP_SECONDS = { min: -62_135_596_800, max: 253_402_300_800 };

/**
 * A message type that JSON shows as a single value, such as a quantity. `toJson` returns `undefined` if the
 * fields don't form such a value.
 */
interface WrapperType {
  readonly schema: MessageSchema;
  readonly toJson: (fields: JsonObject) => Json | undefined;
}

const WRAPPER_TYPES: ReadonlyMap<string, WrapperType> = new Map([
  defineWrapperType("quantity", "1 text string", ({ text = "0" }) => text),
  defineWrapperType("strings", "1 items []string", ({ items = [] }) => items),
  defineWrapperType("json", "1 text string", ({ text = "" }) =>
    text === "" ? null : parseJson(text as string),
  ),
  defineWrapperType(
    "intOrString",
    "1 type int,2 number int,3 text string",
    ({ type, number = 0, text = "" }) => (type === 1 ? text : number),
  ),
  defineWrapperType("time", "1 seconds int,2 nanos int", (fields) => timestampToJson(fields, false)),
  defineWrapperType("microTime", "1 seconds int,2 nanos int", (fields) => timestampToJson(fields, true)),
]);

/** Decodes a message with its schema. Returns `undefined` if the bytes aren't a valid protobuf message. */
export function decodeMessage(bytes: Uint8Array, schema: MessageSchema): Record<string, Json> | undefined {
  const fields = protobufFields(bytes);
  if (fields === undefined) return undefined;
  const object: Record<string, Json> = {};
  const fieldsWithoutSchema: ProtobufField[] = [];
  for (const field of fields) {
    const fieldSchema = schema.get(field.number);
    if (fieldSchema === undefined || !addField(object, field, fieldSchema)) fieldsWithoutSchema.push(field);
  }
  for (const { name, isNullIfMissing } of schema.values()) if (isNullIfMissing) object[name!] ??= null;
  return fieldsWithoutSchema.length === 0
    ? object
    : Object.assign(object, decodeUnknownFields(fieldsWithoutSchema, 0));
}

/** Decodes a field and adds it to `object`. Returns false if the bytes don't fit the field's type. */
function addField(object: Record<string, Json>, field: ProtobufField, schema: FieldSchema): boolean {
  const { name, shape, type, omitsZero } = schema;
  if (shape === "map") return addMapEntry(object, field, schema);
  const value = decodeField(field, type);
  if (value === undefined) return false;
  if (name === undefined) {
    // A field without a name is an inlined Go struct, whose fields are merged into the parent object. Fields
    // without a schema are named by their number, as in `#17`. They get the struct's own field number as a
    // prefix (`#3#17`), so that they don't collide with such fields of the parent.
    for (const [propertyName, propertyValue] of Object.entries(value as JsonObject))
      object[propertyName.startsWith("#") ? `#${field.number}${propertyName}` : propertyName] = propertyValue;
  } else if (shape === "list") ((object[name] ??= []) as Json[]).push(value);
  else if (!omitsZero || Boolean(value)) object[name] = value;
  return true;
}

/**
 * Adds a map entry to `object`. In protobuf, an entry is a message with the key in field 1 and the value in
 * field 2.
 */
function addMapEntry(
  object: Record<string, Json>,
  entry: ProtobufField,
  { name, type }: FieldSchema,
): boolean {
  const fields = entry.wireType === WIRE_TYPE.lengthDelimited ? protobufFields(entry.bytes) : undefined;
  const [keyField, valueField, extraField] = fields ?? [];
  if (keyField?.number !== 1 || (valueField?.number ?? 2) !== 2 || extraField !== undefined) return false;
  const key = decodeField(keyField, "string");
  const entryValue = decodeField(valueField ?? { ...entry, bytes: new Uint8Array(0) }, type);
  if (typeof key !== "string" || entryValue === undefined) return false;
  setProperty((object[name!] ??= {}) as Record<string, Json>, key, entryValue);
  return true;
}

function decodeField({ wireType, bytes }: ProtobufField, type: string): Json | undefined {
  if (type === "int" || type === "bool") {
    if (wireType !== WIRE_TYPE.varint) return undefined;
    return type === "int" ? varintValue(bytes) : varintValue(bytes) !== 0;
  }
  if (wireType !== WIRE_TYPE.lengthDelimited) return undefined;
  if (type === "string") return utf8Text(bytes);
  if (type === "bytes") return base64Text(bytes);
  const wrapperType = WRAPPER_TYPES.get(type);
  const object = decodeMessage(bytes, wrapperType?.schema ?? messageSchema(type)!);
  if (wrapperType === undefined || object === undefined) return object;
  return Object.keys(object).some((name) => name.startsWith("#")) ? undefined : wrapperType.toJson(object);
}

/**
 * Decodes fields that have no schema. A field that occurs once becomes a single value, and a repeated field
 * becomes a list.
 */
function decodeUnknownFields(fields: readonly ProtobufField[], depth: number): JsonObject {
  const object: Record<string, Json> = {};
  for (const [fieldNumber, occurrences] of Map.groupBy(fields, (field) => field.number)) {
    const values = occurrences.map((field) => decodeUnknownValue(field, depth));
    object[`#${fieldNumber}`] = values.length === 1 ? values[0]! : values;
  }
  return object;
}

function decodeUnknownValue({ wireType, bytes }: ProtobufField, depth: number): Json {
  if (wireType === WIRE_TYPE.varint) return varintValue(bytes);
  if (wireType !== WIRE_TYPE.lengthDelimited) return { "#base64": base64Text(bytes) };
  const text = validText(bytes);
  // The protobuf tag of a length-delimited field 1 is the byte 0x0A, a line feed. So bytes that start with a
  // line feed may be a nested message, even if they are valid text.
  if (text !== undefined && !/^\n|[^\P{Cc}\t\n\r]/u.test(text)) return text;
  const fields = depth < SCHEMALESS_DEPTH_MAX ? protobufFields(bytes) : undefined;
  return fields === undefined
    ? (text ?? { "#base64": base64Text(bytes) })
    : decodeUnknownFields(fields, depth + 1);
}

/** Formats a protobuf timestamp as Go does. A timestamp without fields becomes `null`. */
function timestampToJson(fields: JsonObject, hasMicroseconds: boolean): Json | undefined {
  if (Object.keys(fields).length === 0) return null;
  const seconds = Number(valueAt(fields, "seconds") ?? 0);
  const nanos = Number(valueAt(fields, "nanos") ?? 0);
  if (seconds < TIMESTAMP_SECONDS.min || seconds >= TIMESTAMP_SECONDS.max || nanos < 0 || nanos >= 1e9)
    return undefined;
  // eslint-disable-next-line no-restricted-globals -- This formats a given time, and reads no clock.
  const dateAndTime = new Date(seconds * 1000).toISOString().slice(0, -".000Z".length);
  return hasMicroseconds
    ? `${dateAndTime}.${String(Math.floor(nanos / 1000)).padStart(6, "0")}Z`
    : `${dateAndTime}Z`;
}

function defineWrapperType(
  type: string,
  fieldDefinitions: string,
  toJson: WrapperType["toJson"],
): [string, WrapperType] {
  return [type, { schema: parseFields(fieldDefinitions), toJson }];
}
