import { connect, type Socket } from "node:net";
import { isEncryptedUrl, parseListenUrl, socketPathOf } from "@quorate/service";
import type { TlsDialer } from "@quorate/tls";

/**
 * Connects to another member.
 *
 * @param connected Called after the handshake. A member whose certificate is refused gets an error instead.
 */
export function dialPeer(peerUrl: string, tls: TlsDialer | undefined, connected: () => void): Socket {
  const path = socketPathOf(peerUrl);
  const address = path === undefined ? parseListenUrl(peerUrl) : { path };
  if (!isEncryptedUrl(peerUrl)) return connect(address, connected);
  if (tls === undefined) throw new TypeError("an encrypted peer URL needs a dialer");
  return tls.connect(address, connected);
}
