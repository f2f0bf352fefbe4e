import type { Duplex } from "node:stream";

/** Frame types (RFC 9113, section 6). */
export const FrameType = {
  DATA: 0,
  HEADERS: 1,
  PRIORITY: 2,
  RST_STREAM: 3,
  SETTINGS: 4,
  PUSH_PROMISE: 5,
  PING: 6,
  GOAWAY: 7,
  WINDOW_UPDATE: 8,
  CONTINUATION: 9,
} as const;

/** The flags of HTTP/2 frames. ACK and END_STREAM are the same bit, used by different frame types. */
export const Flag = { ACK: 0x1, END_STREAM: 0x1, END_HEADERS: 0x4, PADDED: 0x8, PRIORITY: 0x20 } as const;

export const Setting = {
  HEADER_TABLE_SIZE: 1,
  ENABLE_PUSH: 2,
  MAX_CONCURRENT_STREAMS: 3,
  INITIAL_WINDOW_SIZE: 4,
  MAX_FRAME_SIZE: 5,
  MAX_HEADER_LIST_SIZE: 6,
} as const;

export const ErrorCode = {
  NO_ERROR: 0,
  PROTOCOL_ERROR: 1,
  INTERNAL_ERROR: 2,
  FLOW_CONTROL_ERROR: 3,
  STREAM_CLOSED: 5,
  FRAME_SIZE_ERROR: 6,
  REFUSED_STREAM: 7,
  CANCEL: 8,
  COMPRESSION_ERROR: 9,
  ENHANCE_YOUR_CALM: 11,
} as const;

/** The bytes with which a client begins every HTTP/2 connection. */
export const PREFACE = Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "latin1");
export const FRAME_HEAD_BYTES = 9;
/** HTTP/2's default for the maximum payload size of a frame. This server never changes that setting. */
export const DEFAULT_FRAME_BYTES_MAX = 16_384;
/** The largest value that a client may set for SETTINGS_MAX_FRAME_SIZE. */
export const FRAME_BYTES_MAX = 2 ** 24 - 1;
/** The initial flow-control window of a stream and of a connection. */
export const DEFAULT_WINDOW_BYTES = 65_535;
export const WINDOW_BYTES_MAX = 2 ** 31 - 1;
/** The highest stream identifier. The first bit of the field is reserved. */
export const STREAM_ID_MAX = 2 ** 31 - 1;

export function writeFrameHead(
  target: Buffer,
  offset: number,
  length: number,
  type: number,
  flags: number,
  streamId: number,
): void {
  target[offset] = length >>> 16;
  target[offset + 1] = length >>> 8;
  target[offset + 2] = length;
  target[offset + 3] = type;
  target[offset + 4] = flags;
  target[offset + 5] = streamId >>> 24;
  target[offset + 6] = streamId >>> 16;
  target[offset + 7] = streamId >>> 8;
  target[offset + 8] = streamId;
}

/** Encodes the payload of a SETTINGS frame. */
export function settingsPayload(settings: Readonly<Record<number, number>>): Buffer {
  return Buffer.concat(
    Object.entries(settings).map(([id, value]) =>
      Buffer.concat([Buffer.of(0, Number(id)), encodeUint32s(value)]),
    ),
  );
}

/** Encodes 32-bit numbers, as used for settings, windows and error codes. */
export function encodeUint32s(...values: readonly number[]): Buffer {
  const bytes = Buffer.allocUnsafe(4 * values.length);
  values.forEach((value, index) => bytes.writeUInt32BE(value, 4 * index));
  return bytes;
}

/**
 * Rejects a connection with a GOAWAY frame that carries the reason. No SETTINGS frame is sent first, because
 * a gRPC client that has received SETTINGS considers the attempt successful and reconnects at once. Without
 * SETTINGS, the client backs off between attempts.
 */
export function refuseConnection(socket: Duplex, reason: string): void {
  const payload = Buffer.concat([encodeUint32s(0, ErrorCode.ENHANCE_YOUR_CALM), Buffer.from(reason)]);
  const head = Buffer.alloc(FRAME_HEAD_BYTES);
  writeFrameHead(head, 0, payload.length, FrameType.GOAWAY, 0, 0);
  socket.end(Buffer.concat([head, payload]));
}
