export * from "./alarms";
export {
  ALL_PARTS,
  decodeAnswerPart,
  encodeAnswerPart,
  type AnswerPart,
  type AnswerPartRequest,
} from "./answer-parts";
export * from "./auth";
export * from "./broker-permissions";
export * from "./batch";
export * from "./commands";
export {
  declaredRpcs,
  fieldsByMessage,
  rpcSchemaOf,
  type DeclaredRpc,
  type RpcSchema,
} from "./declared-rpcs";
export * from "./errors";
export { decodeEtcdAuth, encodeEtcdAuth, type EtcdAuthRows } from "./etcd-auth";
export * from "./etcd-requests";
export {
  ResponseEncoder,
  type HashKvResponse,
  type LeaseTimeToLiveResponse,
  type ResponseOrigin,
} from "./etcd-responses";
export * from "./event-message";
export * from "./event-prefixes";
export * from "./publisher-election";
export * from "./senders";
export { revisionOfEvent, tracesOfEntry, withTraces, type CommandTrace, type RevisionTraces } from "./traces";
export * from "./feed";
export { ACCESS_STATUS, failureOf, type Failure, type LeaderRefusal } from "./failures";
export { counterOf, saturatingNumber, signedId, unsignedId, wireId, type WireInt64 } from "./int64";
export {
  decodeApplyReport,
  encodeApplyReport,
  type Damage,
  type EffectDigest,
  type IntegrityNote,
} from "./integrity-note";
export * from "./json";
export { jsonPieces } from "./json-pieces";
export type { JsonValue } from "./json-schema";
export { encodeLeaseCheckpoint, encodeLeaseExpire } from "./lease-commands";
export * from "./maintenance-requests";
export * from "./member-waits";
export * from "./batch-pace";
export * from "./membership";
export * from "./node-requests";
export * from "./node-status";
export * from "./peer";
export {
  authpb,
  decodeMessage,
  etcdserverpb,
  grpc,
  mvccpb,
  NESTING_MAX,
  quorate,
  v3electionpb,
  v3lockpb,
} from "./protocol";
export * from "./quota-texts";
export * from "./quotas";
export * from "./range-pages";
export * from "./quota-refusal";
export { encodeReadResults, RangeResult } from "./read-results";
export {
  heldBytesOf,
  isLargeResponse,
  leaseKeyParts,
  PART_BYTES,
  responseParts,
  type ResponseParts,
} from "./response-parts";
export * from "./snapshot-chunks";
export * from "./subjects";
export * from "./watch-responses";
export * from "./watch-stream";
export { hasMarginMark, withMarginMark } from "./margin-mark";
export { isHistoryToBlame, reserveBytesOf, type Room } from "./room";
export * from "./list-entries";
