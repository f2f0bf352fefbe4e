import { isEncryptedUrl } from "@quorate/service";
import type { PeerOptions } from "@quorate/broker";

/** `natsUrl`: the brokers run already, and have their own settings. */
type PeerTlsOptions = PeerOptions & { readonly natsUrl?: readonly string[] | undefined };

/** Checks the flags for TLS between members by etcd's rules. @returns A sentence for each broken rule. */
export function checkPeerTls(options: PeerTlsOptions): string[] {
  if (options.natsUrl !== undefined) return [];
  const problems: string[] = [];
  if ((options.peerCertFile === undefined) !== (options.peerKeyFile === undefined))
    problems.push("--peer-cert-file and --peer-key-file need each other");
  if (!options.listenPeerUrls.some(isEncryptedUrl)) return problems;
  if ((options.peerClientCertFile === undefined) !== (options.peerClientKeyFile === undefined))
    problems.push("--peer-client-cert-file and --peer-client-key-file need each other");
  if (options.peerCertFile === undefined && !options.peerAutoTls)
    problems.push("an https:// peer URL needs --peer-cert-file and --peer-key-file, or --peer-auto-tls");
  if (options.peerCertAllowedCn !== undefined && options.peerCertAllowedHostname !== undefined)
    problems.push("--peer-cert-allowed-cn and --peer-cert-allowed-hostname exclude each other");
  return problems;
}
