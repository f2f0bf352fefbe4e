export { compareValues, type CompareOptions, type Comparison } from "./comparing/compare-values";
export { describeChange, type Change, type KeyWrite } from "./comparing/describe-change";
export { differenceLines, type Difference } from "./comparing/difference";
export { noiseOfKey, type Noise } from "./comparing/noise";
export { decodeValue, decodeObject, type StoredValue } from "./decoding/decode-value";
export { describeObject, type DisplayOptions, type ObjectDescription } from "./decoding/describe-object";
export { protobufFields, WIRE_TYPE, type ProtobufField } from "./decoding/protobuf-fields";
export {
  equalJson,
  jsonText,
  listAt,
  objectAt,
  textAt,
  valueAt,
  type Json,
  type JsonObject,
} from "./json/json";
export { ALWAYS_MANAGED } from "./schema/managed-resources";
export * from "./schema/registry-key";
export { fieldNumberOf } from "./schema/schema";
