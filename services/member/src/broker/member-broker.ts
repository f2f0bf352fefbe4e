import { mkdir, readFile } from "node:fs/promises";
import { join } from "node:path";
import type { Timer } from "@quorate/base";
import { memoryBudget, processMemory } from "@quorate/memory";
import { isEncryptedUrl, toTlsOptions } from "@quorate/options";
import { EXIT } from "@quorate/raft-node";
import { findNatsServer, freePort, natsServerInstallHint } from "@quorate/programs";
import {
  ApplicationInboxes,
  type BrokerRoutes,
  directRoutes,
  openPeerUrls,
  peerWeaknesses,
  reasonForRelayInFiles,
  reasonForRelay,
  relayedRoutes,
  withApplications,
  withLockedRoutes,
  withOpenRoutes,
  withRoutes,
  BrokerProcess,
  NatsProxy,
} from "@quorate/broker";
import { replaceFileAsync } from "@quorate/files";
import { StoredMemberError } from "@quorate/member-directory";
import { parseClusterName } from "@quorate/protocol";
import { openFilesMax, type Logger } from "@quorate/telemetry";
import type { DirectLinkProvider } from "@quorate/transport";
import { writeBrokerConfig } from "../data-directory/broker-files";
import { formatServerName, type ServerNameFields } from "../joining/broker-names";
import { advertisedPeerUrls } from "../options/initial-member-check";
import type { MemberOptions } from "../options/member-options";
import { applicationUrls, natsWeaknesses } from "../options/nats-access";
import { locksPeerUrlsWhileAlone } from "../options/peer-access";
import { autoTlsDirectoryOf, type MemberSettings } from "../settings/service-options";
import { ApplicationSecretsWatcher } from "./application-secrets-watcher";
import { supportsRoutePools } from "./broker-version";

/** The broker of a member, with its connections to the other members' brokers. */
export type MemberBroker = Pick<BrokerProcess, "listening" | "stop" | "fault" | "refusedClusters" | "id"> &
  Pick<BrokerRoutes, "connect" | "redial"> & {
    /**
     * The connection by which the NATS proxy passes requests straight to this process's gateway, bypassing
     * the broker. `undefined` if applications connect to the broker itself.
     */
    readonly gatewayDirectLink: DirectLinkProvider | undefined;
    /** Lets the NATS proxy send its clients to other members. `undefined` if there is no proxy. */
    readonly lameDuck: NatsProxy["lameDuck"] | undefined;
    /**
     * Whether the broker currently refuses all connections from peers: see {@link locksPeerUrlsWhileAlone}.
     */
    readonly isLocked: boolean;
    /**
     * Tells the broker whether this member is the only one in its cluster. If {@link locksPeerUrlsWhileAlone}
     * applies, the broker refuses all peers while the member is alone.
     */
    setAlone(isAlone: boolean): void;
  };

export interface MemberBrokerDependencies {
  readonly settings: MemberSettings;
  /** Last known peer URLs of the other members. */
  readonly peers: readonly string[];
  /** Peer URLs that the broker must not dial yet. A later call of `connect` can allow them. */
  readonly blockedUrls?: readonly string[] | undefined;
  /**
   * Set after `quorate recover`, while the former members are expected to rejoin. Their peer URLs may be
   * unknown, so the broker must accept connections from any peer.
   */
  readonly expectsMembers: boolean;
  /** The cluster details that are encoded in the broker's server name. */
  readonly serverNameFields: Omit<ServerNameFields, "member">;
  readonly logger: Logger;
  /** Called when the certificate of a member or an application is revoked. */
  readonly revoked: () => void;
}

/** Starts this member's own broker. */
export async function startMemberBroker(
  options: MemberOptions & { readonly brokerCluster: string },
  dependencies: MemberBrokerDependencies,
): Promise<MemberBroker> {
  const { settings, logger } = dependencies;
  const program = findNatsServer();
  if (program === undefined)
    throw new StoredMemberError(
      `nats-server is not installed. Install it with ${natsServerInstallHint()}, or give the addresses of running brokers with --nats-url.`,
    );
  const { peers, blockedUrls = [], expectsMembers } = dependencies;
  const openUrls = openPeerUrls(options, [...settings.givenPeers, ...peers]);
  if (openUrls.length > 0)
    logger.warn("INSECURE: whoever reaches these addresses can act as a member of the cluster", {
      urls: openUrls,
      remedy: "demand certificates from members (--peer-trusted-ca-file)",
    });
  for (const { text, url, remedy } of natsWeaknesses(options))
    logger.warn(`INSECURE: ${text}`, { urls: [url], remedy });
  const routes = await createRoutes(await withChosenPeerPorts(options), dependencies);
  const cluster = parseClusterName(options.cluster);
  const secretsWatcher =
    options.natsClients === undefined
      ? undefined
      : new ApplicationSecretsWatcher(options.natsClients, logger);
  const inboxes = new ApplicationInboxes(cluster, secretsWatcher?.logins ?? []);
  const natsProxy = createNatsProxy(options, inboxes, dependencies);
  if (secretsWatcher !== undefined && natsProxy === undefined)
    logger.warn(
      "applications connect to the broker itself, so those that stop reading can exceed the memory limit",
      {
        url: options.listenNatsUrl,
        remedy: "name one address of this machine in --listen-nats-url, or use tls://",
      },
    );
  const locksWhileAlone = locksPeerUrlsWhileAlone(options) && !expectsMembers && blockedUrls.length === 0;
  let isLocked = locksWhileAlone && [...settings.givenPeers, ...peers].length === 0;
  const configPath = writeBrokerConfig(
    settings.dataDir,
    {
      name: formatServerName({ ...dependencies.serverNameFields, member: options.name }),
      cluster: options.cluster,
      listenUrl: options.listenNatsUrl,
      advertisedUrl: natsProxy?.announcedUrl({
        clients: options.advertiseClientUrls ?? [],
        peers: advertisedPeerUrls(options),
      }),
      entranceUrl: options.natsProxyUrl,
      pendingBytesMax: memoryBudget(options.memoryLimit).brokerPendingBytes,
      filesMax: openFilesMax(),
      routes: {
        cluster: options.brokerCluster,
        withoutPool: supportsRoutePools(program),
        isLocked,
        ...routes.plan,
      },
    },
    { applications: secretsWatcher?.logins, anonymousPassword: natsProxy?.password },
  );
  const broker = new BrokerProcess([program, "-c", configPath], {
    logger: logger.child({ service: "nats-server" }),
    url: options.listenNatsUrl,
    memory: processMemory(),
    failed: (error) => {
      logger.error(`ending: ${error.message}`);
      process.exit(EXIT.brokerUnavailable);
    },
  });
  broker.setRoutesLocked(isLocked);
  broker.start();
  const reload = (): Promise<void> => natsProxy?.betweenLogins(() => broker.reload()) ?? broker.reload();
  let lastConfigRewrite = Promise.resolve();
  const reconfigure = (editConfig: (text: string) => string): Promise<void> => {
    const rewrite = lastConfigRewrite.then(async () => {
      await replaceFileAsync(configPath, editConfig(await readFile(configPath, "utf8")));
      await reload();
    });
    lastConfigRewrite = rewrite.catch(() => undefined); // the caller of `reconfigure` reports the error
    return rewrite;
  };
  routes.started({
    reload: () => void reload(),
    connectTo: (routeUrls) => {
      reconfigure((text) => withRoutes(text, routeUrls)).catch((error: unknown) =>
        logger.warn("cannot tell the broker of other members", { error }),
      );
    },
  });
  let secretsTimer: Timer | undefined;
  return {
    get fault() {
      return broker.fault;
    },
    get id() {
      return broker.id;
    },
    gatewayDirectLink: natsProxy?.gatewayDirectLink(cluster),
    lameDuck: natsProxy?.lameDuck,
    refusedClusters: () => broker.refusedClusters(),
    get isLocked() {
      return isLocked;
    },
    setAlone: (isAlone) => {
      if (!locksWhileAlone || isLocked === isAlone) return;
      isLocked = isAlone;
      broker.setRoutesLocked(isLocked);
      reconfigure(isAlone ? withLockedRoutes : withOpenRoutes).catch((error: unknown) => {
        isLocked = !isAlone; // the next call tries again
        broker.setRoutesLocked(isLocked);
        logger.warn(`cannot ${isAlone ? "lock" : "open"} the peer URL`, { error });
      });
    },
    connect: (peerUrls) => routes.connect(peerUrls),
    redial: (peerUrls) => routes.redial(peerUrls),
    listening: async () => {
      await broker.listening();
      routes.listening?.();
      await natsProxy?.listen();
      // At a reload, the broker closes the connections whose secrets it no longer knows.
      secretsTimer ??= secretsWatcher?.follow((logins) => {
        inboxes.replace(logins);
        return reconfigure((text) => withApplications(text, cluster, logins));
      });
      for (const url of applicationUrls(options))
        logger.info("the broker serves applications", { url, admits: options.natsAdmits });
    },
    stop: async () => {
      secretsTimer?.cancel();
      natsProxy?.close();
      await broker.stop();
      routes.close();
    },
  };
}

/**
 * Creates the NATS proxy in front of the broker, if the options have an address for it.
 *
 * @throws {TlsFilesError} The certificate can't be used.
 */
function createNatsProxy(
  options: MemberOptions,
  inboxes: ApplicationInboxes,
  { logger, revoked }: MemberBrokerDependencies,
): NatsProxy | undefined {
  const { natsProxyUrl: url, listenNatsUrl: brokerUrl } = options;
  if (url === undefined) return undefined;
  const needsSecret = options.natsAdmits === "with-secret";
  const proxyOptions = {
    url,
    brokerUrl,
    needsSecret,
    inboxes,
    sharesInboxes: options.natsInboxes === "shared",
  };
  if (!isEncryptedUrl(url)) return new NatsProxy({ ...proxyOptions, tls: undefined }, { logger });
  const tls = toTlsOptions({
    ...options,
    // The gateway uses the same directory, so it finds the certificate that is generated here.
    autoTlsDirectory: autoTlsDirectoryOf(options),
    listenClientUrls: [...options.listenClientUrls, url],
    advertiseClientUrls: options.advertiseClientUrls ?? [],
  });
  if (tls === undefined) throw new TypeError("the checks of the options demand a certificate for tls://");
  return new NatsProxy({ ...proxyOptions, tls }, { logger, revoked });
}

/**
 * Replaces port 0 in the peer URLs with a free port. Test tools start a single etcd with peer port 0, and
 * expect the system to choose a port. But nats-server treats 0 as no port at all.
 *
 * The member list keeps port 0, so that the member's id doesn't depend on the chosen port.
 */
async function withChosenPeerPorts(options: MemberOptions): Promise<MemberOptions> {
  const urlsWithChosenPort = new Map<string, string>();
  for (const url of options.listenPeerUrls) {
    const host = /^https?:\/\/\[?(.+?)\]?:0$/.exec(url)?.[1];
    if (host !== undefined) urlsWithChosenPort.set(url, url.replace(/0$/, `${await freePort(host)}`));
  }
  if (urlsWithChosenPort.size === 0) return options;
  const listenPeerUrls = options.listenPeerUrls.map((url) => urlsWithChosenPort.get(url) ?? url);
  const advertisedUrls = advertisedPeerUrls(options);
  const initialAdvertisePeerUrls = advertisedUrls.some((url) => url.endsWith(":0"))
    ? listenPeerUrls
    : advertisedUrls;
  return { ...options, listenPeerUrls, initialAdvertisePeerUrls };
}

async function createRoutes(
  options: MemberOptions,
  { settings, peers, blockedUrls = [], logger, revoked }: MemberBrokerDependencies,
): Promise<BrokerRoutes> {
  const advertised = advertisedPeerUrls(options);
  const knownPeerUrls = [...new Set([...settings.givenPeers, ...peers])].filter(
    (url) => !advertised.includes(url),
  );
  const urlsToDial = knownPeerUrls.filter((url) => !blockedUrls.includes(url));
  for (const { url, text, remedy } of peerWeaknesses(options))
    logger.warn(`INSECURE: ${text}`, { urls: [url], remedy });
  const relayReason = reasonForRelay(options, knownPeerUrls) ?? reasonForRelayInFiles(options);
  if (relayReason === undefined) return directRoutes(options, { advertised, others: urlsToDial }, { logger });
  logger.info("this process connects the members' brokers, which costs more processor time", {
    reason: relayReason,
  });
  const directory = join(settings.dataDir, "broker");
  await mkdir(directory, { recursive: true, mode: 0o700 });
  return relayedRoutes(
    options,
    { advertised, others: urlsToDial, laterPeerUrls: blockedUrls, directory },
    { logger, revoked },
  );
}
