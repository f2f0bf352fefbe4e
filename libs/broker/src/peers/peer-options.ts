import { isIP } from "node:net";
import { isEncryptedUrl, isLocalUrl, parseListenUrl, socketPathOf } from "@quorate/options";

/** The options of a member for connections to the other members, by etcd's names. */
export interface PeerOptions {
  readonly listenPeerUrls: readonly string[];
  readonly initialAdvertisePeerUrls?: readonly string[] | undefined;
  readonly peerCertFile?: string | undefined;
  readonly peerKeyFile?: string | undefined;
  /**
   * The file with the CAs that sign the other members' certificates. Without this file, a member requests no
   * certificate from other members, and trusts the system's CAs.
   */
  readonly peerTrustedCaFile?: string | undefined;
  /** The CAs of clients. */
  readonly trustedCaFile?: string | undefined;
  readonly peerClientCertAuth?: boolean | undefined;
  /** The certificate that this member presents when it connects to others. Default: `peerCertFile`. */
  readonly peerClientCertFile?: string | undefined;
  readonly peerClientKeyFile?: string | undefined;
  /** Encrypts peer connections with a generated certificate, without authenticating the other side. */
  readonly peerAutoTls?: boolean | undefined;
  readonly peerCertAllowedCn?: readonly string[] | undefined;
  readonly peerCertAllowedHostname?: readonly string[] | undefined;
  readonly peerCrlFile?: string | undefined;
  /**
   * Accepts another member's certificate without checking that it names the address from which the connection
   * comes.
   */
  readonly peerSkipClientSanVerification?: boolean | undefined;
  readonly cipherSuites?: readonly string[] | undefined;
  readonly tlsMinVersion?: "TLS1.2" | "TLS1.3" | undefined;
  readonly tlsMaxVersion?: "TLS1.2" | "TLS1.3" | undefined;
}

/**
 * Whether peer TLS uses generated certificates. As in etcd, explicit certificate files take precedence over
 * `--peer-auto-tls`.
 */
export function usesGeneratedCertificates({ peerAutoTls, peerCertFile }: PeerOptions): boolean {
  return peerAutoTls === true && peerCertFile === undefined;
}

/**
 * Returns whether http:// peer URLs are encrypted despite their scheme. Members of version 0.4.0 encrypt such
 * URLs if they have a certificate, a key and a CA, so newer members must do the same to stay compatible. If
 * any URL has another scheme, http:// means no encryption.
 *
 * @param otherPeerUrls The peer URLs of the other members.
 */
export function encryptsPlainUrls(options: PeerOptions, otherPeerUrls: readonly string[] = []): boolean {
  return (
    [options.peerCertFile, options.peerKeyFile, options.peerTrustedCaFile].every(Boolean) &&
    options.listenPeerUrls.length === 1 &&
    allUrls(options, otherPeerUrls).every((url) => url.startsWith("http:"))
  );
}

/**
 * Returns a function that changes a peer URL's scheme from http to https if the connection is in fact
 * encrypted: see {@link encryptsPlainUrls}.
 */
export function effectiveUrlMapper(
  options: PeerOptions,
  otherPeerUrls: readonly string[],
): (url: string) => string {
  return encryptsPlainUrls(options, otherPeerUrls) ? (url) => url.replace(/^http:/, "https:") : (url) => url;
}

function allUrls(options: PeerOptions, otherPeerUrls: readonly string[]): string[] {
  return [...options.listenPeerUrls, ...(options.initialAdvertisePeerUrls ?? []), ...otherPeerUrls];
}

/**
 * Returns the unprotected peer listen URLs: other machines can reach them, and no certificate is required to
 * connect.
 */
export function openPeerUrls(options: PeerOptions, otherPeerUrls: readonly string[] = []): readonly string[] {
  return peerUrlsWithoutCertificates(options, otherPeerUrls).filter((url) => !isLocalUrl(url));
}

/** Returns the peer listen URLs at which no certificate is required to connect, including loopback URLs. */
export function peerUrlsWithoutCertificates(
  options: PeerOptions,
  otherPeerUrls: readonly string[] = [],
): readonly string[] {
  const needsCertificates =
    !usesGeneratedCertificates(options) &&
    (options.peerTrustedCaFile !== undefined || options.peerClientCertAuth === true);
  return options.listenPeerUrls.filter(
    (url) => !(needsCertificates && (isEncryptedUrl(url) || encryptsPlainUrls(options, otherPeerUrls))),
  );
}

/**
 * Returns why the member process must relay the connections between brokers, or `undefined` if nats-server
 * can handle them directly. Direct connections are faster, but nats-server has limits. It supports only one
 * listen address and one certificate. It also accepts every certificate of its CA, from any address.
 *
 * @param otherPeerUrls The peer URLs of the other members.
 */
export function reasonForRelay(options: PeerOptions, otherPeerUrls: readonly string[]): string | undefined {
  const effectiveUrls = allUrls(options, otherPeerUrls).map(effectiveUrlMapper(options, otherPeerUrls));
  if (options.listenPeerUrls.length > 1) return "--listen-peer-urls has several addresses";
  if (effectiveUrls.some((url) => socketPathOf(url) !== undefined)) return "a peer URL is a unix socket";
  if (!effectiveUrls.some(isEncryptedUrl)) return undefined;
  if (!effectiveUrls.every(isEncryptedUrl)) return "some peer URLs are http and some https";
  if (usesGeneratedCertificates(options)) return "--peer-auto-tls";
  if (options.peerTrustedCaFile === undefined) return "there is no --peer-trusted-ca-file";
  if (options.peerClientCertFile !== undefined) return "--peer-client-cert-file";
  if (options.peerCertAllowedCn !== undefined) return "--peer-cert-allowed-cn";
  if (options.peerCertAllowedHostname !== undefined) return "--peer-cert-allowed-hostname";
  if (options.peerCrlFile !== undefined) return "--peer-crl-file";
  if (options.tlsMaxVersion === "TLS1.2") return "--tls-max-version";
  // With a mix of host names and IP addresses, nats-server would expect one of the host names in the
  // certificates of the members that it dials by IP address.
  const isIpAddressPerPeer = otherPeerUrls.map((url) => isIP(parseListenUrl(url).host) > 0);
  if (new Set(isIpAddressPerPeer).size > 1) return "some peer URLs have a host name and some an IP address";
  if (options.peerSkipClientSanVerification !== true)
    return "addresses are compared with certificates, since there is no --peer-skip-client-san-verification";
  return undefined;
}
