import { accessSync, constants, existsSync } from "node:fs";
import { dirname } from "node:path";
import { messageOf } from "@quorate/base";
import { isEncryptedUrl, type BrokenRule } from "@quorate/service";
import type { PeerOptions } from "@quorate/broker";

/** Outputs of `--log-outputs` that are no files. */
const STREAMS: ReadonlySet<string> = new Set(["default", "stdout", "stderr", "systemd/journal"]);

/** @returns A sentence for each file that can't be written. */
export function checkLogOutputs(outputs: readonly string[]): BrokenRule[] {
  return outputs.flatMap((path) => {
    if (STREAMS.has(path)) return [];
    try {
      // eslint-disable-next-line quorate/no-blocking-calls -- runs only at the start, or in a command
      accessSync(existsSync(path) ? path : dirname(path), constants.W_OK);
      return [];
    } catch (error) {
      return [{ allowed: `--log-outputs: ${path} can't be written: ${messageOf(error)}`, mayPass: true }];
    }
  });
}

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
