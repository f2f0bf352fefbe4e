import { connect, isIP, type Socket } from "node:net";
import { networkInterfaces } from "node:os";
import { isEncryptedUrl, isLocalUrl, parseListenUrl, socketPathOf } from "@quorate/options";
import type { TlsDialer } from "@quorate/tls";
import type { PeerOptions } from "./peer-options";

/** The TLS settings and peer URLs of the member that opens a connection. */
export interface PeerCaller {
  readonly tls: TlsDialer | undefined;
  readonly own: Pick<PeerOptions, "listenPeerUrls" | "initialAdvertisePeerUrls">;
}

/**
 * Connects to another member.
 *
 * @param connected Called after the handshake. A member whose certificate is refused gets an error instead.
 */
export function dialPeer(peerUrl: string, { tls, own }: PeerCaller, connected: () => void): Socket {
  const path = socketPathOf(peerUrl);
  const address = path === undefined ? parseListenUrl(peerUrl) : { path };
  if (!isEncryptedUrl(peerUrl)) return connect(address, connected);
  if (tls === undefined) throw new TypeError("an encrypted peer URL needs a dialer");
  const localAddress = path === undefined ? chooseSourceAddress(peerUrl, own) : undefined;
  return tls.connect({ ...address, ...(localAddress !== undefined && { localAddress }) }, connected);
}

/**
 * Returns the address of this member's peer URL, if a connection to `peerUrl` can come from there. The other
 * member compares the source with the certificate, and on a machine with several addresses the system may
 * choose one that the certificate lacks.
 */
function chooseSourceAddress(peerUrl: string, own: PeerCaller["own"]): string | undefined {
  const family = isIP(parseListenUrl(peerUrl).host);
  const isLocal = isLocalUrl(peerUrl);
  const isOwnAddress = (host: string): boolean =>
    (isLocal && process.platform === "linux") ||
    Object.values(networkInterfaces()).some((addresses) =>
      addresses?.some(({ address }) => address === host),
    );
  return (own.initialAdvertisePeerUrls ?? own.listenPeerUrls)
    .filter((url) => socketPathOf(url) === undefined && isLocalUrl(url) === isLocal)
    .map((url) => parseListenUrl(url).host)
    .find((host) => family !== 0 && isIP(host) === family && isOwnAddress(host));
}
