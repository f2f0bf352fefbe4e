import { startsWith, utf8Text, validText } from "../json/byte-text";
import { isObject, listAt, objectAt, parseJson, textAt, type Json, type JsonObject } from "../json/json";
import { kindSchema, parseFields } from "../schema/schema";
import { decodeCbor } from "./decode-cbor";
import { decodeMessage } from "./decode-message";
import { protobufFields, WIRE_TYPE } from "./protobuf-fields";

/**
 * A decoded value that an API server has stored. An object has its `apiVersion` and `kind`, but no
 * `resourceVersion`, which is the key's revision.
 */
export type StoredValue =
  | { readonly format: "protobuf" | "json" | "cbor"; readonly object: JsonObject }
  /** `keyName` names the provider and the key, as in `aescbc:v1:key1`. */
  | { readonly format: "encrypted"; readonly keyName: string | undefined }
  | { readonly format: "other" };

const PROTOBUF = "k8s\0";
const CBOR = "\xd9\xd9\xf7";
const ENCRYPTED = "k8s:enc:";
const KEY_NAME_BYTES_MAX = 512;
/** The fields of the message `runtime.Unknown`, which follows the four bytes of `PROTOBUF`. */
const ENVELOPE = { type: 1, object: 2 };
const TYPE_META = parseFields("1 apiVersion string,2 kind string");
/** The schema for an unknown kind. Every kind has its metadata in field 1. */
const UNKNOWN_KIND = parseFields("1 metadata ObjectMeta");

/** Decodes any bytes, and never throws. The result includes a Secret's data, so it must not be displayed. */
export function decodeValue(value: Uint8Array): StoredValue {
  if (startsWith(value, ENCRYPTED)) {
    const start = utf8Text(value.subarray(ENCRYPTED.length, KEY_NAME_BYTES_MAX));
    return { format: "encrypted", keyName: /^([^:]+:[^:]+:[^:]+):/.exec(start)?.[1] };
  }
  if (startsWith(value, PROTOBUF))
    return toStoredValue("protobuf", decodeEnvelope(value.subarray(PROTOBUF.length)));
  if (startsWith(value, CBOR)) return toStoredValue("cbor", decodeCbor(value));
  return toStoredValue("json", startsWith(value, "{") ? parseJson(validText(value) ?? "") : undefined);
}

/**
 * Decodes a stored Kubernetes object. Returns `undefined` if the value is encrypted, or isn't such an object.
 */
export function decodeObject(value: Uint8Array): JsonObject | undefined {
  const stored = decodeValue(value);
  return "object" in stored ? stored.object : undefined;
}

function toStoredValue(format: "protobuf" | "json" | "cbor", object: Json | undefined): StoredValue {
  const isTyped = isObject(object) && textAt(object, "apiVersion") && textAt(object, "kind");
  return isTyped ? { format, object } : { format: "other" };
}

function decodeEnvelope(envelope: Uint8Array): JsonObject | undefined {
  const fields = protobufFields(envelope)?.filter(({ wireType }) => wireType === WIRE_TYPE.lengthDelimited);
  const typeField = fields?.find(({ number }) => number === ENVELOPE.type);
  const objectField = fields?.find(({ number }) => number === ENVELOPE.object);
  if (typeField === undefined || objectField === undefined) return undefined;
  const type = decodeMessage(typeField.bytes, TYPE_META);
  const apiVersion = textAt(type, "apiVersion") ?? "";
  const kind = textAt(type, "kind") ?? "";
  const object = decodeMessage(objectField.bytes, kindSchema(apiVersion, kind) ?? UNKNOWN_KIND);
  return object && { apiVersion, kind, ...(kind === "StatefulSet" ? withTypedClaims(object) : object) };
}

/**
 * Adds `apiVersion` and `kind` to the volume claim templates of a StatefulSet. Protobuf doesn't store them
 * for nested objects, and this is the only place where an API server adds them.
 */
function withTypedClaims(object: JsonObject): JsonObject {
  const claims = listAt(object, "spec", "volumeClaimTemplates").filter(isObject);
  if (claims.length === 0) return object;
  const volumeClaimTemplates = claims.map((claim) => ({
    apiVersion: "v1",
    kind: "PersistentVolumeClaim",
    ...claim,
  }));
  return { ...object, spec: { ...objectAt(object, "spec"), volumeClaimTemplates } };
}
