/**
 * Preserves the current `status` of a Kubernetes object when an undo restores its old value. The status
 * records what controllers have seen and done, so an old status would make them repeat their work.
 *
 * The current status is spliced into the bytes of the old value. Decoding and re-encoding the whole object
 * could lose fields that this build doesn't know, or digits of a number. `metadata.generation` is incremented
 * too, because a controller ignores a generation that it has already observed.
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

/** The length of the marker with which every protobuf value of Kubernetes begins. */
const MAGIC_PREFIX_LENGTH = "k8s\0".length;
/**
 * Field numbers in Kubernetes' protobuf encoding: `object` is a field of the wrapper message
 * (`runtime.Unknown`), `metadata` a field of every object, and `generation` a field of the metadata.
 */
const FIELD_NUMBER = { object: 2, metadata: 1, generation: 7 };
/** Matches the tokens that give JSON text its structure: strings, brackets, braces, commas and colons. */
const JSON_TOKEN_PATTERN = /"[^"\\]*(?:\\.[^"\\]*)*"|[[\]{},:]/g;

/**
 * Returns true if both values are Kubernetes objects that differ only in `status`, or in metadata that the
 * API server maintains (`generation`, `managedFields`, `resourceVersion`).
 */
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
  const objectA = decodeObject(a);
  const objectB = objectA && decodeObject(b);
  return (
    objectA !== undefined &&
    objectB !== undefined &&
    equalJson(withoutStatus(objectA), withoutStatus(objectB))
  );
}

/**
 * Returns the old value `past` with the `status` of the current value `live` spliced in. Returns `undefined`
 * if either value is encrypted, or if their formats don't allow the splice.
 */
export function withLiveStatus(past: Uint8Array, live: Uint8Array): Uint8Array | undefined {
  const decodedPast = decodeValue(past);
  const decodedLive = decodeValue(live);
  if (decodedPast.format === "encrypted" || decodedLive.format === "encrypted") return undefined;
  if (decodedPast.format === "other" || decodedLive.format === "other") return past;
  const apiVersion = textAt(decodedLive.object, "apiVersion")!;
  const hasSameFormat =
    decodedPast.format === decodedLive.format && textAt(decodedPast.object, "apiVersion") === apiVersion;
  const generation = Number(valueAt(decodedLive.object, "metadata", "generation") ?? 0);
  if (hasSameFormat && decodedPast.format === "json")
    return spliceJson(decodeUtf8(past), decodeUtf8(live), generation);
  const statusFieldNumber = fieldNumberOf(apiVersion, textAt(decodedLive.object, "kind")!, "status");
  // If the schema doesn't know the object's kind, the decoder names fields by number (`#1`). Any such field
  // may be the status.
  const hasUnknownFields = Object.keys(decodedLive.object).some((name) => name.startsWith("#"));
  if (
    hasSameFormat &&
    decodedPast.format === "protobuf" &&
    (statusFieldNumber !== undefined || !hasUnknownFields)
  )
    return spliceProtobuf(past, live, statusFieldNumber, generation);
  const hasSameStatus = equalJson(decodedPast.object["status"] ?? null, decodedLive.object["status"] ?? null);
  return hasSameStatus && !hasUnknownFields ? past : undefined;
}

/**
 * Puts the live status and the next generation into an old protobuf value.
 *
 * @param statusFieldNumber The number of the status field, if the kind has one.
 * @param generation The live generation; 0 if the kind has none.
 */
function spliceProtobuf(
  past: Uint8Array,
  live: Uint8Array,
  statusFieldNumber: number | undefined,
  generation: number,
): Uint8Array {
  const wrapperMessage = past.subarray(MAGIC_PREFIX_LENGTH);
  const liveObject = findFieldBytes(live.subarray(MAGIC_PREFIX_LENGTH), FIELD_NUMBER.object)!;
  let objectBytes = findFieldBytes(wrapperMessage, FIELD_NUMBER.object)!;
  if (statusFieldNumber !== undefined)
    objectBytes = withField(objectBytes, statusFieldNumber, findFieldBytes(liveObject, statusFieldNumber));
  const metadata = findFieldBytes(objectBytes, FIELD_NUMBER.metadata);
  if (generation > 0 && metadata !== undefined)
    objectBytes = withField(
      objectBytes,
      FIELD_NUMBER.metadata,
      withField(metadata, FIELD_NUMBER.generation, generation + 1),
    );
  return concatBytes([
    past.subarray(0, MAGIC_PREFIX_LENGTH),
    withField(wrapperMessage, FIELD_NUMBER.object, objectBytes),
  ]);
}

function findFieldBytes(message: Uint8Array, fieldNumber: number): Uint8Array | undefined {
  return protobufFields(message)?.find(({ number }) => number === fieldNumber)?.bytes;
}

/**
 * Replaces, adds or removes one field of a protobuf message. All other fields keep their bytes and their
 * order.
 */
function withField(
  message: Uint8Array,
  fieldNumber: number,
  value: Uint8Array | number | undefined,
): Uint8Array {
  const existingField = protobufFields(message)?.find(({ number }) => number === fieldNumber);
  const writer = new Writer();
  if (typeof value === "number") writer.uint32(fieldNumber * 8 + WIRE_TYPE.varint).int64(value);
  else if (value !== undefined) writer.uint32(fieldNumber * 8 + WIRE_TYPE.lengthDelimited).bytes(value);
  const { start = message.length, end = message.length } = existingField ?? {};
  return concatBytes([message.subarray(0, start), writer.finish(), message.subarray(end)]);
}

function spliceJson(past: string, live: string, generation: number): Uint8Array {
  let objectText = withProperty(past, "status", splitProperties(live).get('"status"'));
  const metadata = splitProperties(objectText).get('"metadata"');
  if (generation > 0 && metadata !== undefined)
    objectText = withProperty(
      objectText,
      "metadata",
      withProperty(metadata, "generation", `${generation + 1}`),
    );
  return utf8(objectText);
}

/** Replaces, adds or removes one property of a JSON object. All others keep their text and their order. */
function withProperty(objectText: string, name: string, value: string | undefined): string {
  const properties = splitProperties(objectText);
  if (value === undefined) properties.delete(`"${name}"`);
  else properties.set(`"${name}"`, value);
  return `{${[...properties].map((property) => property.join(":")).join(",")}}`;
}

/**
 * Splits the text of a valid JSON object into a map from each quoted property name to the raw text of its
 * value.
 */
function splitProperties(objectText: string): Map<string, string> {
  const properties = new Map<string, string>();
  let depth = 0;
  let currentPropertyName: string | undefined;
  let valueStart = 0;
  for (const { 0: token, index } of objectText.matchAll(JSON_TOKEN_PATTERN)) {
    if (depth === 1 && token.startsWith('"')) currentPropertyName ??= token;
    if (depth === 1 && token === ":") valueStart = index + 1;
    if (depth === 1 && currentPropertyName !== undefined && (token === "," || token === "}")) {
      properties.set(currentPropertyName, objectText.slice(valueStart, index));
      currentPropertyName = undefined;
    }
    if (token === "{" || token === "[") depth += 1;
    if (token === "}" || token === "]") depth -= 1;
  }
  return properties;
}
