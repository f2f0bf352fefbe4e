// The entry of the page's second script, which decodes and compares values. With Kubernetes' types it is half as large as the page.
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
