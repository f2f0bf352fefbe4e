import { PREFACE } from "@quorate/grpc";

export type SniffedProtocol = "http1" | "http2" | "tls";

const TLS_HANDSHAKE = 0x16;

/**
 * Detects the protocol from the first bytes of a client. Anything that is neither TLS nor HTTP/2 counts as HTTP/1, whose parser
 * answers 400 to invalid bytes.
 *
 * @param start Everything received so far.
 * @returns `undefined` while more bytes are needed. HTTP/2 needs its whole preface of 24 bytes.
 */
export function sniffProtocol(start: Uint8Array): SniffedProtocol | undefined {
  if (start[0] === TLS_HANDSHAKE) return "tls";
  const common = Math.min(start.length, PREFACE.length);
  if (PREFACE.compare(start, 0, common, 0, common) !== 0) return "http1";
  return common < PREFACE.length ? undefined : "http2";
}
