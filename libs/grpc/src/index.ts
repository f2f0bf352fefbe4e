export {
  Http2Connection,
  type Http2ConnectionDependencies,
  type Http2ConnectionOptions,
} from "./http2/connection";
export type { Http2Limit } from "./http2/errors";
export { ErrorCode, PREFACE } from "./http2/frames";
export { HeaderDecoder } from "./http2/header-decoder";
export { encodeHeaders } from "./http2/header-encoder";
export { refuseConnection } from "./http2/frames";
export { Http2Stream } from "./http2/stream";
export {
  GrpcConnection,
  DEADLINE_EXCEEDED_STATUS,
  type CallOptions,
  type GrpcAddress,
  type GrpcStream,
  type MessageLimits,
  type StreamListener,
} from "./client-connection";
export { DEFAULT_KEEPALIVE, keepAlive, type KeepaliveOptions } from "./keepalive";
export { MessageWriter } from "./message-writer";
export {
  tooLargeText,
  encodingFault,
  MessageReader,
  frameMessage,
  createPrefix,
  MESSAGE_OVERHEAD_BYTES,
} from "./messages";
export { SharedMessages } from "./shared-messages";
export {
  failureHeaders,
  firstValue,
  invalidTimeoutText,
  isGrpc,
  RESPONSE_HEADERS,
  parseGrpcTimeoutMs,
  trailersOf,
} from "./headers";
export { GO_CODE_NAMES, GrpcCode, type GrpcStatus } from "./status";
