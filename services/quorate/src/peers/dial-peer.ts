import { connect, type Socket } from "node:net";
import { isEncryptedUrl, parseListenUrl, socketPathOf, type TlsDialer } from "@quorate/process";

/**
 * Connects to another member.
 *
 * @param connected Called after the handshake. A member whose certificate is refused gets an error instead.
 */
export function dialPeer(peerUrl: string, tls: TlsDialer, connected: () => void): Socket {
  const path = socketPathOf(peerUrl);
  const address = path === undefined ? parseListenUrl(peerUrl) : { path };
  return isEncryptedUrl(peerUrl) ? tls.connect(address, connected) : connect(address, connected);
}
