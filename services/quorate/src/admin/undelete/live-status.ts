/**
 * Keeps an object's live `status` through an undo. The status records what controllers have seen and done, so
 * an old one would make them do it again.
 *
 * The live status is spliced into the old value. Decoding and encoding the whole object instead could lose
 * fields that this build doesn't know, or digits of a number. The generation is incremented too, because a
 * controller ignores a generation that it has already observed.
 */
import { concatBytes, decodeUtf8, utf8 } from "@quorate/base";
import {
  decodeValue,
  equalJson,
  fieldNumberOf,
  objectAt,
  decodeObject,
  protobufFields,
  textAt,
  valueAt,
  WIRE_TYPE,
  type JsonObject,
} from "@quorate/kubernetes";
import { Writer } from "protobufjs/minimal";

const MAGIC_BYTES = "k8s\0".length;
/**
 * Protobuf field numbers: of the object in its envelope, of the metadata in any object, and of the generation
 * in the metadata.
 */
const FIELD = { object: 2, metadata: 1, generation: 7 };
const JSON_TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|[[\]{},:]/g;

/** True if two values are objects that differ at most in their status and in the API server's bookkeeping. */
export function differOnlyInStatus(a: Uint8Array, b: Uint8Array): boolean {
  const withoutStatus = (object: JsonObject): JsonObject => ({
    ...object,
    status: null,
    metadata: {
      ...objectAt(object, "metadata"),
      generation: null,
      managedFields: null,
      resourceVersion: null,
    },
  });
  const first = decodeObject(a);
  const second = first && decodeObject(b);
  return (
    first !== undefined && second !== undefined && equalJson(withoutStatus(first), withoutStatus(second))
  );
}

/**
 * Returns `past` with the status of `live`; `undefined` if one is encrypted, or their formats allow no
 * splice.
 */
export function withLiveStatus(past: Uint8Array, live: Uint8Array): Uint8Array | undefined {
  const old = decodeValue(past);
  const current = decodeValue(live);
  if (old.format === "encrypted" || current.format === "encrypted") return undefined;
  if (old.format === "other" || current.format === "other") return past;
  const apiVersion = textAt(current.object, "apiVersion")!;
  const hasSameFormat = old.format === current.format && textAt(old.object, "apiVersion") === apiVersion;
  const generation = Number(valueAt(current.object, "metadata", "generation") ?? 0);
  if (hasSameFormat && old.format === "json")
    return spliceJson(decodeUtf8(past), decodeUtf8(live), generation);
  const status = fieldNumberOf(apiVersion, textAt(current.object, "kind")!, "status");
  // A kind that the schema lacks has its fields by number, and any of them may be the status.
  const isUnknown = Object.keys(current.object).some((name) => name.startsWith("#"));
  if (hasSameFormat && old.format === "protobuf" && (status !== undefined || !isUnknown))
    return spliceProtobuf(past, live, status, generation);
  const isSame = equalJson(old.object["status"] ?? null, current.object["status"] ?? null);
  return isSame && !isUnknown ? past : undefined;
}

/**
 * Puts the live status and the next generation into an old protobuf value.
 *
 * @param status The number of the status field, if the kind has one.
 * @param generation The live generation; 0 if the kind has none.
 */
function spliceProtobuf(
  past: Uint8Array,
  live: Uint8Array,
  status: number | undefined,
  generation: number,
): Uint8Array {
  const envelope = past.subarray(MAGIC_BYTES);
  const liveObject = fieldOf(live.subarray(MAGIC_BYTES), FIELD.object)!;
  let object = fieldOf(envelope, FIELD.object)!;
  if (status !== undefined) object = withField(object, status, fieldOf(liveObject, status));
  const metadata = fieldOf(object, FIELD.metadata);
  if (generation > 0 && metadata !== undefined)
    object = withField(object, FIELD.metadata, withField(metadata, FIELD.generation, generation + 1));
  return concatBytes([past.subarray(0, MAGIC_BYTES), withField(envelope, FIELD.object, object)]);
}

function fieldOf(message: Uint8Array, fieldNumber: number): Uint8Array | undefined {
  return protobufFields(message)?.find(({ number }) => number === fieldNumber)?.bytes;
}

/** Replaces, adds or removes one field. All others keep their bytes and their order. */
function withField(
  message: Uint8Array,
  fieldNumber: number,
  value: Uint8Array | number | undefined,
): Uint8Array {
  const old = protobufFields(message)?.find(({ number }) => number === fieldNumber);
  const writer = new Writer();
  if (typeof value === "number") writer.uint32(fieldNumber * 8 + WIRE_TYPE.varint).int64(value);
  else if (value !== undefined) writer.uint32(fieldNumber * 8 + WIRE_TYPE.lengthDelimited).bytes(value);
  const { start = message.length, end = message.length } = old ?? {};
  return concatBytes([message.subarray(0, start), writer.finish(), message.subarray(end)]);
}

function spliceJson(past: string, live: string, generation: number): Uint8Array {
  let object = withProperty(past, "status", splitProperties(live).get('"status"'));
  const metadata = splitProperties(object).get('"metadata"');
  if (generation > 0 && metadata !== undefined)
    object = withProperty(object, "metadata", withProperty(metadata, "generation", `${generation + 1}`));
  return utf8(object);
}

/** Replaces, adds or removes one property of a JSON object. All others keep their text and their order. */
function withProperty(object: string, name: string, value: string | undefined): string {
  const properties = splitProperties(object);
  if (value === undefined) properties.delete(`"${name}"`);
  else properties.set(`"${name}"`, value);
  return `{${[...properties].map((property) => property.join(":")).join(",")}}`;
}

/** Splits a valid JSON object into the texts of its names and values. */
function splitProperties(object: string): Map<string, string> {
  const properties = new Map<string, string>();
  let depth = 0;
  let name: string | undefined;
  let start = 0;
  for (const { 0: token, index } of object.matchAll(JSON_TOKEN)) {
    if (depth === 1 && token.startsWith('"')) name ??= token;
    if (depth === 1 && token === ":") start = index + 1;
    if (depth === 1 && name !== undefined && (token === "," || token === "}")) {
      properties.set(name, object.slice(start, index));
      name = undefined;
    }
    if (token === "{" || token === "[") depth += 1;
    if (token === "}" || token === "]") depth -= 1;
  }
  return properties;
}
