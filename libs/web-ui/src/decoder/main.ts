// The entry point of the decoder script, which decodes and compares values. It is loaded lazily, because with
// Kubernetes' types it is half as large as the main bundle.
export {
  compareValues,
  decodeValue,
  describeChange,
  describeObject,
  differenceLines,
  isInNamespace,
  isNamespaceName,
  parseRegistryKey,
  REGISTRY_PREFIX,
} from "@quorate/kubernetes";
