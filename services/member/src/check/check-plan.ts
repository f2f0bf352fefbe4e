import { openAddresses, type GatewayProcessOptions } from "@quorate/kv-gateway";
import { isEncryptedUrl, parseListenUrl, type TlsSettings } from "@quorate/options";
import type { BrokerSettings } from "@quorate/transport-nats";
import type { AllowedNames, TlsFiles } from "@quorate/tls";
import { parseStoreOptions, type ParsedNodeOptions } from "@quorate/raft-node";
import type { FanoutProcessOptions } from "@quorate/watch-fanout";
import {
  usesGeneratedCertificates,
  encryptsPlainUrls,
  openPeerUrls,
  PEER_CLIENT_FLAGS,
  PEER_FLAGS,
} from "@quorate/broker";
import { configuredDataDir, parseInitialCluster } from "@quorate/member-directory";
import { applicationUrls } from "../options/nats-access";
import { advertisedPeerUrls } from "../options/initial-member-check";
import type { MemberOptions } from "../options/member-options";
import type { PlannedPeers } from "./peers";
import type { MemberDirectoryOptions } from "../takeover/classify-data-directory";
import { memberSettingsOf } from "../settings/service-options";

/** An address that a process will listen on. */
export interface PlannedAddress {
  readonly flag: string;
  /** `SCHEME://HOST:PORT`. */
  readonly url: string;
}

/** An address that other machines can reach without a certificate. */
export interface OpenAddress extends PlannedAddress {
  /** Who connects at this address. Authentication can keep out clients, but not members. */
  readonly audience: "clients" | "members";
}

/** The TLS files that the process will use for a listener, or for its connections to other members. */
export interface PlannedCertificate {
  /** Without `cert` and `key`, the process makes its own certificate. */
  readonly files: TlsFiles;
  /** Advertised hosts, for which the certificate must be valid. */
  readonly hosts: readonly string[];
  /**
   * The TLS roles in which the certificate is presented to other members. Those members are assumed to verify
   * it with the same files. Empty if the certificate is presented only to clients.
   */
  readonly peerRoles: readonly ("client" | "server")[];
  /**
   * The certificate names that the other members will require, assuming that they have the same flags as this
   * member.
   */
  readonly allowedNames?: AllowedNames;
}

/**
 * What a check before the start needs to know about a process: the addresses, files and brokers that its
 * options name.
 */
export interface CheckPlan {
  readonly service: "member" | "raft-node" | "kv-gateway" | "watch-fanout";
  /** The data directory. `undefined` for a service that stores nothing. */
  readonly data: PlannedData | undefined;
  readonly listenAddresses: readonly PlannedAddress[];
  readonly certificates: readonly PlannedCertificate[];
  /** Addresses that other machines can reach, and which demand no certificate. */
  readonly openAddresses: readonly OpenAddress[];
  /**
   * The addresses of the external brokers (`--nats-url`), which are expected to be running before the process
   * starts.
   */
  readonly brokers: readonly string[];
  /** How the process logs in at the external brokers. */
  readonly brokerLogin: Omit<BrokerSettings, "natsUrl">;
  /** The other members that the process will connect to. Only set for a member with an embedded broker. */
  readonly peers: PlannedPeers | undefined;
  /** Whether the process starts a broker of its own. */
  readonly startsBroker: boolean;
  /** The number of voters in the cluster. `undefined` if the options don't reveal it. */
  readonly voters: number | undefined;
  /** The address of `--witness`. */
  readonly witness?: string | undefined;
  /**
   * The name of the process's cluster, and the brokers at which to query that cluster if it is running
   * already.
   */
  readonly cluster: { readonly name: string; readonly natsUrl: readonly string[] };
}

/** The data directory that a process will use. */
export interface PlannedData {
  readonly dir: string;
  /** The raft-node's directory: `dir`, or one inside it. */
  readonly nodeDir: string;
  readonly quotaBytes: number;
  /** The member's name and its cluster's name. Only set for `quorate member`. */
  readonly member: { readonly name: string; readonly cluster: string } | undefined;
  /**
   * The `--data-dir` flag and related flags. `dir` is that directory or a subdirectory of it. Only set for
   * `quorate member`.
   */
  readonly directoryOptions?: MemberDirectoryOptions;
}

export function memberCheckPlan(options: MemberOptions): CheckPlan {
  const { name, cluster, listenClientUrls, natsUrl, initialCluster } = options;
  const settings = memberSettingsOf(options);
  const startsBroker = natsUrl === undefined;
  const natsUrls = applicationUrls(options);
  const advertisedClientUrls = options.advertiseClientUrls ?? listenClientUrls;
  return {
    service: "member",
    data: {
      dir: settings.dataDir,
      nodeDir: settings.nodeDir,
      quotaBytes: parseStoreOptions(options).quotaBytes,
      member: { name, cluster: options.forceNewCluster ? cluster : (options.givenCluster ?? cluster) },
      directoryOptions: { ...options, directory: configuredDataDir(options) },
    },
    listenAddresses: [
      ...toPlannedAddresses("--listen-client-urls", listenClientUrls),
      ...toPlannedAddresses("--listen-client-http-urls", options.listenClientHttpUrls),
      ...toPlannedAddresses("--listen-page-urls", options.listenPageUrls),
      ...toPlannedAddresses("--listen-metrics-urls", options.listenMetricsUrls),
      ...(startsBroker ? toPlannedAddresses("--listen-peer-urls", options.listenPeerUrls) : []),
      ...(startsBroker ? toPlannedAddresses("--listen-nats-url", natsUrls) : []),
    ],
    certificates: [
      ...clientFacingCertificates(options, advertisedClientUrls, [
        listenClientUrls,
        options.listenClientHttpUrls,
        options.listenPageUrls,
        options.listenMetricsUrls,
        startsBroker ? natsUrls.filter((url) => url.startsWith("tls:")) : [],
      ]),
      ...(startsBroker ? peerCertificates(options) : []),
    ],
    openAddresses: [
      ...openToClients("--listen-client-urls", listenClientUrls, options),
      ...openToClients("--listen-client-http-urls", options.listenClientHttpUrls, options),
      ...openToClients("--listen-page-urls", options.listenPageUrls, options),
      ...(startsBroker && options.natsAdmits === "anybody"
        ? openToClients("--listen-nats-url", natsUrls, options)
        : []),
      ...(startsBroker ? openPeerUrls(options) : []).map((url): OpenAddress => ({
        flag: "--listen-peer-urls",
        url,
        audience: "members",
      })),
    ],
    brokers: natsUrl ?? [],
    brokerLogin: options,
    peers: startsBroker ? { urls: settings.givenPeers, options } : undefined,
    startsBroker,
    voters: initialCluster === undefined ? 1 : parseInitialCluster(initialCluster).length,
    witness: options.witness,
    cluster: { name: cluster, natsUrl: settings.natsUrl },
  };
}

export function nodeCheckPlan(options: ParsedNodeOptions): CheckPlan {
  const { dataDir, quotaBytes, initialCluster } = options;
  return {
    ...serviceCheckPlan("raft-node", options),
    data: { dir: dataDir, nodeDir: dataDir, quotaBytes, member: undefined },
    voters: initialCluster.length > 0 ? initialCluster.length : undefined,
    witness: options.witness,
  };
}

export function gatewayCheckPlan(options: GatewayProcessOptions): CheckPlan {
  return {
    ...serviceCheckPlan("kv-gateway", options),
    listenAddresses: [
      ...toPlannedAddresses("--listen-client-urls", options.listenClientUrls),
      ...toPlannedAddresses("--listen-client-http-urls", options.listenClientHttpUrls),
      ...toPlannedAddresses("--listen-page-urls", options.listenPageUrls),
      ...toPlannedAddresses("--listen-metrics-urls", options.listenMetricsUrls),
    ],
    certificates: clientFacingCertificates(options, options.advertiseClientUrls, [
      options.listenClientUrls,
      options.listenClientHttpUrls,
      options.listenPageUrls,
      options.listenMetricsUrls,
    ]),
    openAddresses: [
      ...openToClients("--listen-client-urls", options.listenClientUrls, options),
      ...openToClients("--listen-client-http-urls", options.listenClientHttpUrls, options),
      ...openToClients("--listen-page-urls", options.listenPageUrls, options),
    ],
  };
}

/**
 * Returns what to check before the start of a service that stores nothing, and serves only health and metrics
 * endpoints.
 */
export function serviceCheckPlan(
  service: CheckPlan["service"],
  options: TlsSettings &
    BrokerSettings &
    Pick<FanoutProcessOptions, "cluster" | "natsUrl" | "listenMetricsUrls">,
): CheckPlan {
  return {
    service,
    data: undefined,
    listenAddresses: toPlannedAddresses("--listen-metrics-urls", options.listenMetricsUrls),
    certificates: clientFacingCertificates(options, [], [options.listenMetricsUrls]),
    openAddresses: [],
    brokers: options.natsUrl,
    brokerLogin: options,
    peers: undefined,
    startsBroker: false,
    voters: undefined,
    cluster: { name: options.cluster, natsUrl: options.natsUrl },
  };
}

function openToClients(flag: string, urls: readonly string[] | undefined, tls: TlsSettings): OpenAddress[] {
  return openAddresses(urls ?? [], tls).map((url) => ({ flag, url, audience: "clients" }));
}

function toPlannedAddresses(flag: string, urls: readonly string[] | undefined): PlannedAddress[] {
  return (urls ?? []).map((url) => ({ flag, url }));
}

/**
 * Returns the certificate that the process will present to clients. If no listen address is encrypted, there
 * is none to check, because a starting process ignores the files too.
 *
 * @param advertised The addresses at which clients reach the process.
 */
function clientFacingCertificates(
  { certFile: cert, keyFile: key, trustedCaFile: trustedCa, clientCrlFile: crl }: TlsSettings,
  advertised: readonly string[],
  listenUrlLists: readonly (readonly string[] | undefined)[],
): PlannedCertificate[] {
  if (!listenUrlLists.some((urls) => urls?.some(isEncryptedUrl))) return [];
  return [{ files: { cert, key, trustedCa, crl }, hosts: encryptedHosts(advertised), peerRoles: [] }];
}

function encryptedHosts(urls: readonly string[]): string[] {
  return urls.filter((url) => url.startsWith("https:")).map((url) => parseListenUrl(url).host);
}

/**
 * Returns the certificates that this member will present to other members. The other members are assumed to
 * trust the same CA as this member.
 */
function peerCertificates(options: MemberOptions): PlannedCertificate[] {
  const advertised = advertisedPeerUrls(options);
  const isEncrypted =
    encryptsPlainUrls(options) || [...options.listenPeerUrls, ...advertised].some(isEncryptedUrl);
  if (usesGeneratedCertificates(options) || !isEncrypted) return [];
  const { peerCertFile, peerKeyFile, peerClientCertFile: cert, peerClientKeyFile: key } = options;
  const sharedFiles = { trustedCa: options.peerTrustedCaFile, crl: options.peerCrlFile };
  const allowedNames = { commonNames: options.peerCertAllowedCn, hostnames: options.peerCertAllowedHostname };
  const serverCertificate = {
    files: { ...sharedFiles, cert: peerCertFile, key: peerKeyFile, flags: PEER_FLAGS },
    hosts: encryptedHosts(advertised),
    allowedNames,
  };
  if (cert === undefined) return [{ ...serverCertificate, peerRoles: ["server", "client"] }];
  return [
    { ...serverCertificate, peerRoles: ["server"] },
    {
      files: { ...sharedFiles, cert, key, flags: PEER_CLIENT_FLAGS },
      hosts: [],
      peerRoles: ["client"],
      allowedNames,
    },
  ];
}
