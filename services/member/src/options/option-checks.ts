import { encryptsPlainUrls, usesGeneratedCertificates, type PeerOptions } from "@quorate/broker";
import { parseInitialCluster } from "@quorate/member-directory";
import { listSetFlags, isEncryptedUrl } from "@quorate/options";

interface PeerTlsOptions extends PeerOptions {
  /**
   * The external brokers, if the member uses any. Those brokers have their own TLS settings, so the peer TLS
   * flags don't apply.
   */
  readonly natsUrl?: readonly string[] | undefined;
  readonly initialCluster?: string | undefined;
  readonly join?: readonly string[] | undefined;
}

/** These options decide which certificates a member accepts from the others. */
const PEER_CERTIFICATE_RESTRICTIONS = [
  "peerTrustedCaFile",
  "peerClientCertAuth",
  "peerCrlFile",
  "peerCertAllowedCn",
  "peerCertAllowedHostname",
] as const;

/**
 * Checks the flags for TLS between members.
 *
 * @returns A sentence for each broken rule.
 */
export function checkPeerTls(options: PeerTlsOptions): string[] {
  const givenFlagsText = listSetFlags(options, PEER_CERTIFICATE_RESTRICTIONS);
  const whyIneffective = givenFlagsText === "" ? undefined : whyNoCertificateIsChecked(options);
  const problems =
    whyIneffective === undefined ? [] : [`${givenFlagsText} would have no effect: ${whyIneffective}`];
  if (options.natsUrl !== undefined) return problems;
  if ((options.peerCertFile === undefined) !== (options.peerKeyFile === undefined))
    problems.push("--peer-cert-file and --peer-key-file need each other");
  if (!hasPeerTls(options)) return problems;
  if ((options.peerClientCertFile === undefined) !== (options.peerClientKeyFile === undefined))
    problems.push("--peer-client-cert-file and --peer-client-key-file need each other");
  if (options.peerCertFile === undefined && !options.peerAutoTls)
    problems.push("an https:// peer URL needs --peer-cert-file and --peer-key-file, or --peer-auto-tls");
  if (options.peerCertAllowedCn !== undefined && options.peerCertAllowedHostname !== undefined)
    problems.push("--peer-cert-allowed-cn and --peer-cert-allowed-hostname exclude each other");
  return problems;
}

function hasPeerTls(options: PeerTlsOptions): boolean {
  const initialMembers =
    options.initialCluster === undefined ? [] : parseInitialCluster(options.initialCluster);
  const otherPeerUrls = [...initialMembers.flatMap(({ peerUrls }) => peerUrls), ...(options.join ?? [])];
  return options.listenPeerUrls.some(isEncryptedUrl) || encryptsPlainUrls(options, otherPeerUrls);
}

function whyNoCertificateIsChecked(options: PeerTlsOptions): string | undefined {
  const remedy = "or leave these flags out";
  if (options.natsUrl !== undefined)
    return "with --nats-url, members meet at those brokers. Secure the brokers, and leave these flags out";
  if (!hasPeerTls(options))
    return `no peer URL has TLS at this member. Use https:// in --listen-peer-urls, ${remedy}`;
  if (usesGeneratedCertificates(options))
    return `nobody checks the certificates of --peer-auto-tls. Give --peer-cert-file and --peer-key-file, ${remedy}`;
  if (options.peerTrustedCaFile === undefined && options.peerClientCertAuth !== true)
    return `members are not asked for a certificate. Give --peer-trusted-ca-file, ${remedy}`;
  return undefined;
}
