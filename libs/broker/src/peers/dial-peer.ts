import { connect, isIP, type Socket } from "node:net";
import { networkInterfaces } from "node:os";
import { isEncryptedUrl, isLocalUrl, parseListenUrl, socketPathOf } from "@quorate/options";
import type { TlsDialer } from "@quorate/tls";
import type { PeerOptions } from "./peer-options";

/** The TLS settings and peer URLs of the member that opens a connection. */
export interface PeerCaller {
  readonly tls: TlsDialer | undefined;
  /** This member's own peer URLs, from which the source address of the connection is chosen. */
  readonly own: Pick<PeerOptions, "listenPeerUrls" | "initialAdvertisePeerUrls">;
}

/**
 * Connects to another member.
 *
 * @param onConnected Called after the handshake. If the other member's certificate is refused, the socket
 *   emits an error instead.
 */
export function dialPeer(
  peerUrl: string,
  { tls, own: ownUrls }: PeerCaller,
  onConnected: () => void,
): Socket {
  const path = socketPathOf(peerUrl);
  const address = path === undefined ? parseListenUrl(peerUrl) : { path };
  if (!isEncryptedUrl(peerUrl)) return connect(address, onConnected);
  if (tls === undefined) throw new TypeError("an encrypted peer URL needs a dialer");
  const localAddress = path === undefined ? chooseSourceAddress(peerUrl, ownUrls) : undefined;
  return tls.connect({ ...address, ...(localAddress !== undefined && { localAddress }) }, onConnected);
}

/**
 * Chooses the source IP address for a connection to `peerUrl`: the address in this member's own peer URL, if
 * that address is usable. The other member checks the source address against this member's certificate. On a
 * machine with several addresses, the system might choose an address that the certificate lacks.
 */
function chooseSourceAddress(peerUrl: string, ownUrls: PeerCaller["own"]): string | undefined {
  const family = isIP(parseListenUrl(peerUrl).host);
  const isLocal = isLocalUrl(peerUrl);
  const isOwnAddress = (host: string): boolean =>
    (isLocal && process.platform === "linux") ||
    Object.values(networkInterfaces()).some((addresses) =>
      addresses?.some(({ address }) => address === host),
    );
  return (ownUrls.initialAdvertisePeerUrls ?? ownUrls.listenPeerUrls)
    .filter((url) => socketPathOf(url) === undefined && isLocalUrl(url) === isLocal)
    .map((url) => parseListenUrl(url).host)
    .find((host) => family !== 0 && isIP(host) === family && isOwnAddress(host));
}
