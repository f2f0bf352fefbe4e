import { compareBytes, utf8 } from "@quorate/base";

/**
 * The prefixes of the values that a Kubernetes API server writes: protobuf, encrypted, JSON of custom and of
 * built-in resources, CBOR.
 */
const KUBERNETES_VALUE_PREFIXES = [
  ...["k8s\0", "k8s:enc:", '{"apiVersion":', '{"kind":'].map((text) => utf8(text)),
  Uint8Array.of(0xd9, 0xd9, 0xf7),
];

/**
 * The most that a Kubernetes object grows when it gets its deletion timestamp, including a finalizer and the
 * padding of a cipher.
 */
export const DELETION_TIMESTAMP_BYTES = 128;
/**
 * The most that a Kubernetes object may grow by another step of its deletion, such as the last status of a
 * pod.
 */
export const LAST_STATUS_BYTES = 4096;

/**
 * True if a Kubernetes API server wrote the value. Kubernetes updates an object before it deletes it. So a
 * full prefix must accept some such updates, or it could never be emptied.
 */
export function isKubernetesObject(value: Uint8Array): boolean {
  return KUBERNETES_VALUE_PREFIXES.some(
    (start) => compareBytes(value.subarray(0, start.length), start) === 0,
  );
}
