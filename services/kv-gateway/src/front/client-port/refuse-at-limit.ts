import type { Socket } from "node:net";
import { startTimer } from "@quorate/base";
import { refuseConnection } from "@quorate/grpc";
import type { SniffedProtocol } from "./protocol-sniffer";

const REASON = "too many connections";
const HTTP1_ANSWER = `HTTP/1.1 429 Too Many Requests\r\nConnection: close\r\nRetry-After: 1\r\nContent-Length: ${REASON.length + 1}\r\n\r\n${REASON}\n`;
/** The time that a refused client has to read why. */
const ANSWER_MS = 1000;

/** Tells a client that the gateway has too many connections, and closes its own. A handshake of TLS would cost too much for that. */
export function refuseAtLimit(socket: Socket, protocol: SniffedProtocol): void {
  socket.on("error", () => socket.destroy());
  if (protocol === "tls") return void socket.destroy();
  const closing = startTimer(ANSWER_MS, () => socket.destroy());
  socket.once("close", () => closing.cancel());
  // Unread bytes of the client would make the system drop the answer.
  socket.on("end", () => socket.destroy()).resume();
  if (protocol === "http2") refuseConnection(socket, REASON);
  else socket.end(HTTP1_ANSWER);
}
