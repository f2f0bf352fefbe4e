export {
  ALL_PARTS,
  decodeResponsePart,
  encodeResponsePart,
  type ResponsePart,
  type ResponsePartRequest,
} from "./node/response-parts";
export * from "./etcd-api/auth";
export * from "./subjects/broker-permissions";
export * from "./log/commands";
export { decodeEtcdAuth, encodeEtcdAuth, type EtcdAuthRows } from "./etcd-api/etcd-auth";
export * from "./etcd-api/etcd-requests";
export {
  ResponseEncoder,
  type HashKvResponse,
  type LeaseTimeToLiveResponse,
  type ResponseOrigin,
} from "./etcd-api/etcd-responses";
export * from "./feed/publisher-election";
export * from "./feed/feed";
export { failureOf, mayHaveTakenEffect, type Failure, type LeaderRefusal } from "./node/failures";
export {
  decodeApplyReport,
  encodeApplyReport,
  type Corruption,
  type EffectDigest,
  type IntegrityMessage,
} from "./log/integrity-message";
export { encodeLeaseCheckpoint, encodeLeaseExpire } from "./log/lease-commands";
export * from "./node/maintenance-requests";
export * from "./node/member-waits";
export * from "./node/batch-pace";
export * from "./node/membership";
export * from "./node/site-change";
export * from "./node/node-requests";
export * from "./node/stamped-commands";
export * from "./node/leader-loss";
export * from "./node/leader-notice";
export * from "./node/node-queries";
export {
  decodeNodeStatus,
  encodeNodeStatus,
  type IntegrityStatus,
  type NodeMember,
  type NodeStatus,
} from "./node/node-status";
export * from "./peers/peer";
export * from "./etcd-api/quota-texts";
export * from "./etcd-api/quotas";
export { encodeReadResults, RangeResult } from "./node/read-results";
export {
  retainedResponseBytes,
  isLargeResponse,
  leaseKeyParts,
  PART_BYTES,
  responseParts,
  type ResponseParts,
} from "./etcd-api/response-parts";
export * from "./peers/snapshot-chunks";
export * from "./subjects/subjects";
export * from "./etcd-api/watch-responses";
export { wouldCompactionHelp, reservedStoreBytes, type StoreCapacity } from "./node/store-capacity";
export {
  decodeChunkPart,
  encodeChunkPart,
  readTimeHeaders,
  parseReadTimeMs,
  type ChunkPart,
  type PartRange,
} from "./peers/chunk-parts";
