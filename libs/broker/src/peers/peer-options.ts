import { isIP } from "node:net";
import { isEncryptedUrl, isLocalUrl, parseListenUrl, socketPathOf } from "@quorate/options";

/** The options of a member for connections to the other members, by etcd's names. */
export interface PeerOptions {
  readonly listenPeerUrls: readonly string[];
  readonly initialAdvertisePeerUrls?: readonly string[] | undefined;
  readonly peerCertFile?: string | undefined;
  readonly peerKeyFile?: string | undefined;
  /**
   * The CAs of other members. Without it, a member requests no certificate from others, and trusts the CAs of
   * the system.
   */
  readonly peerTrustedCaFile?: string | undefined;
  /** The CAs of clients. */
  readonly trustedCaFile?: string | undefined;
  readonly peerClientCertAuth?: boolean | undefined;
  /** The certificate that this member presents when it connects to others. Default: `peerCertFile`. */
  readonly peerClientCertFile?: string | undefined;
  readonly peerClientKeyFile?: string | undefined;
  /** Encrypts without certificate files, and without knowing who the other side is. */
  readonly peerAutoTls?: boolean | undefined;
  readonly peerCertAllowedCn?: readonly string[] | undefined;
  readonly peerCertAllowedHostname?: readonly string[] | undefined;
  readonly peerCrlFile?: string | undefined;
  /** Accepts a member's certificate from any address. */
  readonly peerSkipClientSanVerification?: boolean | undefined;
  readonly cipherSuites?: readonly string[] | undefined;
  readonly tlsMinVersion?: "TLS1.2" | "TLS1.3" | undefined;
  readonly tlsMaxVersion?: "TLS1.2" | "TLS1.3" | undefined;
}

/** As in etcd, given certificates win over `--peer-auto-tls`. */
export function usesGeneratedCertificates({ peerAutoTls, peerCertFile }: PeerOptions): boolean {
  return peerAutoTls === true && peerCertFile === undefined;
}

/**
 * Returns whether http:// peer URLs are encrypted despite their scheme. Members of 0.4.0 encrypt them if they
 * have a certificate, a key and a CA, so the others must too. If any URL has another scheme, http:// means no
 * encryption.
 *
 * @param others Peer URLs of the other members.
 */
export function encryptsPlainUrls(options: PeerOptions, others: readonly string[] = []): boolean {
  return (
    [options.peerCertFile, options.peerKeyFile, options.peerTrustedCaFile].every(Boolean) &&
    options.listenPeerUrls.length === 1 &&
    allUrls(options, others).every((url) => url.startsWith("http:"))
  );
}

/**
 * Returns a function that gives a peer URL the scheme that is really used there: see
 * {@link encryptsPlainUrls}.
 */
export function effectiveUrlMapper(options: PeerOptions, others: readonly string[]): (url: string) => string {
  return encryptsPlainUrls(options, others) ? (url) => url.replace(/^http:/, "https:") : (url) => url;
}

function allUrls(options: PeerOptions, others: readonly string[]): string[] {
  return [...options.listenPeerUrls, ...(options.initialAdvertisePeerUrls ?? []), ...others];
}

/** Returns the addresses that other machines can reach, and where members need no certificate. */
export function openPeerUrls(options: PeerOptions, others: readonly string[] = []): readonly string[] {
  return peerUrlsWithoutCertificates(options, others).filter((url) => !isLocalUrl(url));
}

/** Returns the addresses where members need no certificate, local ones too. */
export function peerUrlsWithoutCertificates(
  options: PeerOptions,
  others: readonly string[] = [],
): readonly string[] {
  const needsCertificates =
    !usesGeneratedCertificates(options) &&
    (options.peerTrustedCaFile !== undefined || options.peerClientCertAuth === true);
  return options.listenPeerUrls.filter(
    (url) => !(needsCertificates && (isEncryptedUrl(url) || encryptsPlainUrls(options, others))),
  );
}

/**
 * Returns why a member accepts and opens the connections between members itself, or `undefined` if its broker
 * does. A broker is faster, but nats-server knows only one listen address and one certificate, and accepts
 * every certificate of one CA from any address.
 *
 * @param others Peer URLs of the other members.
 */
export function reasonForRelay(options: PeerOptions, others: readonly string[]): string | undefined {
  const all = allUrls(options, others).map(effectiveUrlMapper(options, others));
  if (options.listenPeerUrls.length > 1) return "--listen-peer-urls has several addresses";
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
  // The broker would look for one of the names in the certificates of all members that it knows by their IP
  // address.
  const isIpAddress = others.map((url) => isIP(parseListenUrl(url).host) > 0);
  if (new Set(isIpAddress).size > 1) return "some peer URLs have a host name and some an IP address";
  if (options.peerSkipClientSanVerification !== true)
    return "addresses are compared with certificates, since there is no --peer-skip-client-san-verification";
  return undefined;
}
