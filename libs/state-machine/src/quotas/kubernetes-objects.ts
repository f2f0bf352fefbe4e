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
 * The maximum number of bytes by which a Kubernetes object grows when it gets its deletion timestamp,
 * including a finalizer and the padding of a cipher.
 */
export const DELETION_TIMESTAMP_BYTES = 128;
/**
 * The maximum number of bytes by which a Kubernetes object may grow in any other update during its deletion,
 * such as the last status update of a pod.
 */
export const LAST_STATUS_BYTES = 4096;

/**
 * True if a Kubernetes API server wrote the value. Kubernetes updates an object before it deletes the object.
 * So a prefix that has reached its quota must still accept some such updates, or it could never be emptied.
 */
export function isKubernetesObject(value: Uint8Array): boolean {
  return KUBERNETES_VALUE_PREFIXES.some(
    (valuePrefix) => compareBytes(value.subarray(0, valuePrefix.length), valuePrefix) === 0,
  );
}
