/** What an undo needs to know of Kubernetes: where the objects of a namespace are stored, and which of them it would delete again. */
import { binaryString } from "@quorate/base";
import type { KeyValue } from "@quorate/client";
import { Reader } from "protobufjs/minimal";

export const KUBERNETES_PREFIX = "/registry/";

/** Where an API server keeps an object. */
export interface ObjectPlace {
  /** Such as `pods`. */
  readonly resource: string;
  /** Only the keys of custom resources, and of a few built-in ones, have it. */
  readonly group: string | undefined;
}

/**
 * Tells by the key alone whether an object is a namespace or lies in it, so it works with encrypted values too. After the prefix, the key of
 * such an object is `[GROUP/]RESOURCE/NAMESPACE/NAME`. Groups have a dot, and resources don't. Services and endpoints are below `services/`.
 *
 * @param path The key without the API server's prefix.
 * @returns `undefined` for all other keys.
 */
export function placeInNamespace(path: string, namespace: string): ObjectPlace | undefined {
  if (path === `namespaces/${namespace}`) return { resource: "namespaces", group: undefined };
  const parts = path.split("/");
  const first = parts[0]!.includes(".") || parts[0] === "services" ? parts.shift() : undefined;
  if (parts.length !== 3 || parts[1] !== namespace) return undefined;
  return first === "services"
    ? { resource: `services/${parts[0]}`, group: undefined }
    : { resource: parts[0]!, group: first };
}

/** The rule of Kubernetes for such names. */
export function isNamespaceName(name: string): boolean {
  return /^[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?$/.test(name);
}

const PROTOBUF = "k8s\0";
const ENCRYPTED = "k8s:enc:";
const CBOR = "\xd9\xd9\xf7";
/** The field numbers of the object in its envelope, of its metadata, and of their `deletionTimestamp`. */
const DELETION_PATH = [2, 1, 9];
/** The name of the field, as a byte string or a text of 17 bytes. */
const CBOR_DELETION = /[\x51\x71]deletionTimestamp/;
const LENGTH_DELIMITED = 2;

/** Kubernetes marks a namespace, a pod, or an object with finalizers before it deletes the key. It would delete such a value again. */
export function isBeingDeleted(value: Uint8Array): boolean {
  const start = binaryString(value.subarray(0, PROTOBUF.length));
  try {
    if (start === PROTOBUF) return DELETION_PATH.reduce(fieldOf, value.subarray(PROTOBUF.length)).length > 0;
    if (start.startsWith(CBOR)) return CBOR_DELETION.test(binaryString(value));
    if (!start.startsWith("{") || !Buffer.from(value).includes("deletionTimestamp")) return false;
    const { metadata } = JSON.parse(Buffer.from(value).toString()) as {
      metadata?: { deletionTimestamp?: unknown };
    };
    return typeof metadata?.deletionTimestamp === "string";
  } catch {
    return false; // no object of Kubernetes
  }
}

/** Returns no bytes if the message lacks the field. @throws The bytes are no message. */
function fieldOf(message: Uint8Array, wanted: number): Uint8Array {
  const reader = new Reader(message);
  while (reader.pos < reader.len) {
    const tag = reader.uint32();
    if (tag >>> 3 === wanted && (tag & 7) === LENGTH_DELIMITED) return reader.bytes();
    reader.skipType(tag & 7);
  }
  return new Uint8Array(0);
}

/** Returns a warning if Kubernetes will or may delete some of these values again. @param remedy How to get earlier values. */
export function deletionWarning(keyValues: readonly KeyValue[], remedy: string): string | undefined {
  const marked = keyValues.filter(({ value }) => isBeingDeleted(value));
  const [first] = marked;
  if (first === undefined) return undefined;
  const which =
    marked.length === 1 ? `${first.keyText} has` : `${first.keyText} and ${marked.length - 1} more have`;
  return `${which} a deletionTimestamp, so Kubernetes will delete ${marked.length === 1 ? "it" : "them"} again. ${remedy}`;
}

export function isEncrypted({ value }: KeyValue): boolean {
  return binaryString(value.subarray(0, ENCRYPTED.length)) === ENCRYPTED;
}
