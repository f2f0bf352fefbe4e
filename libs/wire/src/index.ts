export { ACCESS_STATUS } from "./access-status";
export * from "./alarms";
export {
  ALL_PARTS,
  decodeAnswerPart,
  encodeAnswerPart,
  type AnswerPart,
  type AnswerPartRequest,
} from "./answer-parts";
export { decodeApplyReport, encodeApplyReport } from "./apply-report";
export * from "./auth";
export * from "./backup-requests";
export * from "./broker-permissions";
export * from "./batch";
export { chainChunk } from "./chunk-chain";
export * from "./commands";
export { declaredRpcs, type DeclaredRpc } from "./declared-rpcs";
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
export * from "./publisher-election";
export * from "./feed";
export { failureOf, type Failure, type LeaderRefusal } from "./failures";
export { headerRevisionOf } from "./header-revision";
export * from "./int64";
export type { Damage, EffectDigest, IntegrityNote } from "./integrity-note";
export * from "./json";
export { jsonPieces } from "./json-pieces";
export type { JsonValue } from "./json-value";
export { fieldsByMessage, rpcSchemaOf, type RpcSchema } from "./json-schema";
export { encodeLeaseCheckpoint, encodeLeaseExpire } from "./lease-commands";
export { isLongRange } from "./long-range";
export * from "./maintenance-requests";
export * from "./member-waits";
export * from "./membership";
export * from "./node-requests";
export * from "./node-status";
export * from "./peer";
export * from "./protocol";
export * from "./range-pages";
export { encodeReadResults, RangeResult } from "./read-results";
export {
  deletionParts,
  isLargeDeletion,
  isLargeTxn,
  leaseKeyParts,
  PART_BYTES,
  txnParts,
  type ResponseParts,
} from "./response-parts";
export * from "./snapshot-chunks";
export * from "./subjects";
export * from "./watch-responses";
export * from "./watch-stream";
