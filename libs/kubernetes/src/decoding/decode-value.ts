import { startsWith, utf8Text, validText } from "../json/byte-text";
import { isObject, listAt, objectAt, parseJson, textAt, type Json, type JsonObject } from "../json/json";
import { kindSchema, parseFields } from "../schema/schema";
import { decodeCbor } from "./decode-cbor";
import { decodeMessage } from "./decode-message";
import { protobufFields, WIRE_TYPE } from "./protobuf-fields";

/**
 * A value that the Kubernetes API server has stored, in decoded form. A decoded object has its `apiVersion`
 * and `kind`. It has no `resourceVersion`, because Kubernetes takes that from the key's mod revision.
 */
export type StoredValue =
  | { readonly format: "protobuf" | "json" | "cbor"; readonly object: JsonObject }
  /** `keyName` names the encryption provider and the encryption key, as in `aescbc:v1:key1`. */
  | { readonly format: "encrypted"; readonly keyName: string | undefined }
  | { readonly format: "other" };

const PROTOBUF_PREFIX = "k8s\0";
const CBOR_PREFIX = "\xd9\xd9\xf7";
const ENCRYPTED_PREFIX = "k8s:enc:";
/** How many bytes at the start of an encrypted value are searched for the name of the encryption key. */
const KEY_NAME_BYTES_MAX = 512;
/**
 * The protobuf field numbers of Kubernetes' envelope message `runtime.Unknown`, which follows the four bytes
 * of `PROTOBUF_PREFIX`.
 */
const ENVELOPE_FIELD_NUMBERS = { type: 1, object: 2 };
const TYPE_META_SCHEMA = parseFields("1 apiVersion string,2 kind string");
/** The schema for an unknown kind. Every kind has its metadata in field 1. */
const UNKNOWN_KIND_SCHEMA = parseFields("1 metadata ObjectMeta");

/**
 * Decodes a stored value. Accepts any bytes, and never throws. The result includes the data of Kubernetes
 * Secrets, so it must be redacted before it is displayed.
 */
export function decodeValue(value: Uint8Array): StoredValue {
  if (startsWith(value, ENCRYPTED_PREFIX)) {
    const headerText = utf8Text(value.subarray(ENCRYPTED_PREFIX.length, KEY_NAME_BYTES_MAX));
    return { format: "encrypted", keyName: /^([^:]+:[^:]+:[^:]+):/.exec(headerText)?.[1] };
  }
  if (startsWith(value, PROTOBUF_PREFIX))
    return toStoredValue("protobuf", decodeEnvelope(value.subarray(PROTOBUF_PREFIX.length)));
  if (startsWith(value, CBOR_PREFIX)) return toStoredValue("cbor", decodeCbor(value));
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
  const hasApiVersionAndKind = isObject(object) && textAt(object, "apiVersion") && textAt(object, "kind");
  return hasApiVersionAndKind ? { format, object } : { format: "other" };
}

function decodeEnvelope(envelope: Uint8Array): JsonObject | undefined {
  const fields = protobufFields(envelope)?.filter(({ wireType }) => wireType === WIRE_TYPE.lengthDelimited);
  const typeField = fields?.find(({ number }) => number === ENVELOPE_FIELD_NUMBERS.type);
  const objectField = fields?.find(({ number }) => number === ENVELOPE_FIELD_NUMBERS.object);
  if (typeField === undefined || objectField === undefined) return undefined;
  const type = decodeMessage(typeField.bytes, TYPE_META_SCHEMA);
  const apiVersion = textAt(type, "apiVersion") ?? "";
  const kind = textAt(type, "kind") ?? "";
  const object = decodeMessage(objectField.bytes, kindSchema(apiVersion, kind) ?? UNKNOWN_KIND_SCHEMA);
  return object && { apiVersion, kind, ...(kind === "StatefulSet" ? withTypedVolumeClaims(object) : object) };
}

/**
 * Adds `apiVersion` and `kind` to the volume claim templates of a StatefulSet, as the API server does.
 * Protobuf doesn't store these two fields for nested objects. The API server adds them to no other nested
 * object.
 */
function withTypedVolumeClaims(object: JsonObject): JsonObject {
  const claims = listAt(object, "spec", "volumeClaimTemplates").filter(isObject);
  if (claims.length === 0) return object;
  const volumeClaimTemplates = claims.map((claim) => ({
    apiVersion: "v1",
    kind: "PersistentVolumeClaim",
    ...claim,
  }));
  return { ...object, spec: { ...objectAt(object, "spec"), volumeClaimTemplates } };
}
