import { isIP } from "node:net";
import { isEncryptedUrl, isLocalUrl, parseListenUrl, socketPathOf } from "@quorate/service";

/** The options of a member for connections to the other members, by etcd's names. */
export interface PeerOptions {
  readonly listenPeerUrls: readonly string[];
  readonly initialAdvertisePeerUrls?: readonly string[] | undefined;
  readonly peerCertFile?: string | undefined;
  readonly peerKeyFile?: string | undefined;
  /** Without it, a member asks others for no certificate, and trusts the CAs of the system. */
  readonly peerTrustedCaFile?: string | undefined;
  /** The CAs of clients. */
  readonly trustedCaFile?: string | undefined;
  readonly peerClientCertAuth?: boolean | undefined;
  /** Shown to members that this one connects to. Default: `peerCertFile`. */
  readonly peerClientCertFile?: string | undefined;
  readonly peerClientKeyFile?: string | undefined;
  /** Encrypts without certificate files, and without knowing who the other side is. */
  readonly peerAutoTls?: boolean | undefined;
  readonly peerCertAllowedCn?: readonly string[] | undefined;
  readonly peerCertAllowedHostname?: readonly string[] | undefined;
  readonly peerCrlFile?: string | undefined;
  readonly cipherSuites?: readonly string[] | undefined;
  readonly tlsMinVersion?: "TLS1.2" | "TLS1.3" | undefined;
  readonly tlsMaxVersion?: "TLS1.2" | "TLS1.3" | undefined;
}

/** As in etcd, given certificates win over `--peer-auto-tls`. */
export function usesGeneratedCertificates({ peerAutoTls, peerCertFile }: PeerOptions): boolean {
  return peerAutoTls === true && peerCertFile === undefined;
}

/**
 * Returns whether http:// peer URLs are encrypted all the same. The first release did that whenever it had these three files. Its members
 * must find the newer ones during an upgrade.
 */
export function encryptsPlainUrls({
  peerCertFile,
  peerKeyFile,
  peerTrustedCaFile,
}: Pick<PeerOptions, "peerCertFile" | "peerKeyFile" | "peerTrustedCaFile">): boolean {
  return peerCertFile !== undefined && peerKeyFile !== undefined && peerTrustedCaFile !== undefined;
}

/** Returns the addresses that other machines can reach, and where members need no certificate. */
export function openPeerUrls(options: PeerOptions): readonly string[] {
  return peerUrlsWithoutCertificates(options).filter((url) => !isLocalUrl(url));
}

/** Returns the addresses where members need no certificate, local ones too. */
export function peerUrlsWithoutCertificates(options: PeerOptions): readonly string[] {
  const needsCertificates =
    !usesGeneratedCertificates(options) &&
    (options.peerTrustedCaFile !== undefined || options.peerClientCertAuth === true);
  return options.listenPeerUrls.filter(
    (url) => !(needsCertificates && (isEncryptedUrl(url) || encryptsPlainUrls(options))),
  );
}

/**
 * Returns why a member accepts and opens the connections between members itself, or `undefined` if its broker does. A broker is
 * faster, but nats-server knows only one listen address and one certificate, and always asks for certificates of one CA.
 *
 * @param others Peer URLs of the other members.
 */
export function reasonForRelay(options: PeerOptions, others: readonly string[]): string | undefined {
  const { listenPeerUrls: listens } = options;
  const all = [...listens, ...(options.initialAdvertisePeerUrls ?? []), ...others];
  if (listens.length > 1) return "--listen-peer-urls has several addresses";
  if (all.some((url) => socketPathOf(url) !== undefined)) return "a peer URL is a unix socket";
  if (!all.some(isEncryptedUrl)) return undefined;
  if (!all.every(isEncryptedUrl)) return "some peer URLs are http and some https";
  if (usesGeneratedCertificates(options)) return "--peer-auto-tls";
  if (options.peerTrustedCaFile === undefined) return "there is no --peer-trusted-ca-file";
  if (options.peerClientCertFile !== undefined) return "--peer-client-cert-file";
  if (options.peerCertAllowedCn !== undefined) return "--peer-cert-allowed-cn";
  if (options.peerCertAllowedHostname !== undefined) return "--peer-cert-allowed-hostname";
  if (options.peerCrlFile !== undefined) return "--peer-crl-file";
  if (options.tlsMaxVersion === "TLS1.2") return "--tls-max-version";
  // The broker would look for one of the names in the certificates of all members that it knows by their IP address.
  const isAddress = others.map((url) => isIP(parseListenUrl(url).host) > 0);
  if (new Set(isAddress).size > 1) return "some peer URLs have a host name and some an IP address";
  return undefined;
}
