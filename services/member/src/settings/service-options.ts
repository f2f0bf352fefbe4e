import { existsSync } from "node:fs";
import { join } from "node:path";
import { hexId } from "@quorate/base";
import { GATEWAY_SETTINGS, type GatewayProcessOptions } from "@quorate/kv-gateway";
import {
  isEncryptedUrl,
  NO_PROBES,
  parseListenUrl,
  SERVICE_OPTIONS,
  socketPathOf,
  pickOptions,
  type OptionsOf,
} from "@quorate/options";
import type { MemberId } from "@quorate/raft";
import { NODE_SETTINGS, parseStoreOptions, type ParsedNodeOptions } from "@quorate/raft-node";
import type { DirectHosts } from "@quorate/service";
import { FANOUT_SETTINGS, type FanoutProcessOptions } from "@quorate/watch-fanout";
import { encryptsPlainUrls } from "@quorate/broker";
import { hasSelfSignedFiles } from "@quorate/tls";
import { brokerCredentialsPath } from "../data-directory/broker-files";
import {
  memberDirectory,
  configuredDataDir,
  withInitialMemberIds,
  parseInitialCluster,
  type InitialMemberIdentity,
} from "@quorate/member-directory";
import { parseClusterName } from "@quorate/protocol";
import { advertisedPeerUrls } from "../options/initial-member-check";
import type { MemberOptions } from "../options/member-options";

/** Settings of a member that follow from its options. */
export interface MemberSettings {
  /** The absolute path of the directory with the member's files. */
  readonly dataDir: string;
  /** The raft-node's directory inside `dataDir`. */
  readonly nodeDir: string;
  /** The URLs of the brokers to which the member's services connect. */
  readonly natsUrl: readonly string[];
  /** File with the secret for the broker; see BrokerSettings. */
  readonly brokerCredentials: string | undefined;
  /** All initial members, with the ids that etcd would give them. */
  readonly initialMembers: readonly InitialMemberIdentity[];
  /** The peer URLs of other members, from `--initial-cluster` and `--join`. */
  readonly givenPeers: readonly string[];
}

export function memberSettingsOf(options: MemberOptions): MemberSettings {
  const { name, initialCluster } = options;
  const dataDir = memberDirectory(options);
  const ownPeerUrls = advertisedPeerUrls(options);
  const initialMembers = withInitialMemberIds(
    initialCluster === undefined
      ? [{ name, peerUrls: ownPeerUrls.toSorted() }]
      : parseInitialCluster(initialCluster),
    options.initialClusterToken,
  );
  return {
    dataDir,
    nodeDir: join(dataDir, "member"),
    brokerCredentials:
      options.natsUrl === undefined ? brokerCredentialsPath(dataDir, "member") : options.brokerCredentials,
    natsUrl: options.natsUrl ?? [toConnectableUrl(options.listenNatsUrl)],
    initialMembers,
    givenPeers: [
      ...initialMembers
        .filter((initialMember) => initialMember.name !== name)
        .flatMap(({ peerUrls }) => peerUrls),
      ...(options.join ?? []).filter((url) => !ownPeerUrls.includes(url)),
    ],
  };
}

/** Replaces the address for "all interfaces" by the one that a local client can connect to. */
function toConnectableUrl(url: string): string {
  return url.replace("://0.0.0.0:", "://127.0.0.1:").replace("://[::]:", "://[::1]:");
}

/**
 * Returns the directory for the certificate of `--auto-tls`. After a takeover from etcd, clients still trust
 * the certificate that etcd generated. So that certificate stays in use until it expires, unless this member
 * already has its own. A new certificate is never written among etcd's files.
 */
export function autoTlsDirectoryOf(options: MemberOptions): string {
  const etcdCertDirectory = join(configuredDataDir(options), "fixtures", "client");
  const ownCertDirectory = join(memberDirectory(options), "fixtures", "client");
  // eslint-disable-next-line quorate/no-blocking-calls -- runs only at the start
  return !existsSync(join(ownCertDirectory, "cert.pem")) && hasSelfSignedFiles(etcdCertDirectory)
    ? etcdCertDirectory
    : ownCertDirectory;
}

export function nodeOptionsOf(options: MemberOptions, settings: MemberSettings): ParsedNodeOptions {
  const initialMembers = settings.initialMembers.map((initialMember) => ({
    ...initialMember,
    id: initialMember.id as MemberId,
  }));
  return {
    ...commonOptions(options, settings),
    ...NO_PROBES,
    ...pickOptions(NODE_SETTINGS, options),
    ...parseStoreOptions(options),
    cluster: parseClusterName(options.cluster),
    dataDir: settings.nodeDir,
    initialCluster: initialMembers,
    initialClusterState: options.initialClusterState,
    mustJoin: options.join !== undefined,
    forceNewCluster: options.forceNewCluster,
    isInMember: true,
    requestedRole: options.requestedRole,
    clientUrls: options.advertiseClientUrls ?? options.listenClientUrls,
    peerUrls: advertisedPeerUrls(options),
    listenMetricsUrls: [],
    electionTimeoutMs: options.electionTimeout,
  };
}

export function gatewayOptionsOf(
  options: MemberOptions,
  settings: MemberSettings,
  memberId: bigint,
): GatewayProcessOptions {
  return {
    ...commonOptions(options, settings),
    ...pickOptions(GATEWAY_SETTINGS, options),
    advertiseClientUrls: options.advertiseClientUrls ?? options.listenClientUrls,
    homeMember: hexId(memberId),
    electionTimeoutMs: options.electionTimeout,
    spoolDirectory: options.spoolDirectory ?? join(settings.dataDir, "spool"),
    autoTlsDirectory: autoTlsDirectoryOf(options),
  };
}

export function fanoutOptionsOf(options: MemberOptions, settings: MemberSettings): FanoutProcessOptions {
  return {
    ...commonOptions(options, settings),
    ...NO_PROBES,
    ...pickOptions(FANOUT_SETTINGS, options),
  };
}

function commonOptions(
  options: MemberOptions,
  { natsUrl, brokerCredentials }: MemberSettings,
): OptionsOf<typeof SERVICE_OPTIONS> & { readonly name: string; readonly hasOwnBroker: boolean } {
  const values = pickOptions(SERVICE_OPTIONS, { ...options, natsUrl, brokerCredentials });
  return { ...values, name: options.name, hasOwnBroker: options.natsUrl === undefined };
}

/**
 * Returns the hosts for direct connections between members, which bypass the brokers. They are the hosts of
 * the peer URLs, because other members can reach this member there. Returns `undefined` if the peer URLs have
 * no such host.
 */
export function directHosts(options: MemberOptions): DirectHosts | undefined {
  // With external brokers, nothing listens at the peer URLs.
  if (options.natsUrl !== undefined) return undefined;
  const [listenHost] = hostsOf(options.listenPeerUrls);
  const advertisedHosts = hostsOf(advertisedPeerUrls(options));
  if (listenHost === undefined || advertisedHosts.length === 0) return undefined;
  const isEncrypted = options.listenPeerUrls.some(isEncryptedUrl) || encryptsPlainUrls(options);
  return { listen: listenHost, advertised: advertisedHosts, isEncrypted };
}

function hostsOf(urls: readonly string[]): string[] {
  return urls.filter((url) => socketPathOf(url) === undefined).map((url) => parseListenUrl(url).host);
}
