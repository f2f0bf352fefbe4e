import { compareBytes, utf8 } from "@quorate/base";

/** How an API server's values begin: protobuf, encrypted, JSON of custom and of built-in resources, CBOR. */
const BEGINNINGS = [
  ...["k8s\0", "k8s:enc:", '{"apiVersion":', '{"kind":'].map((text) => utf8(text)),
  Uint8Array.of(0xd9, 0xd9, 0xf7),
];

/** The most that an object grows by the time of its deletion, with a finalizer and the padding of a cipher. */
export const DELETION_MARK_BYTES = 128;
/** The most that it may grow by another step of its deletion, such as the last status of a pod. */
export const LAST_STATUS_BYTES = 4096;

/** Kubernetes updates an object before it deletes it. So a full prefix must take some updates, or it could never be emptied. */
export function isKubernetesObject(value: Uint8Array): boolean {
  return BEGINNINGS.some((start) => compareBytes(value.subarray(0, start.length), start) === 0);
}
