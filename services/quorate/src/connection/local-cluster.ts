import { messageOf, splitLogin } from "@quorate/base";
import { fetchBrokerInfo, type BrokerTlsSettings } from "@quorate/transport-nats";
import { CommandError, usageError } from "../terminal/command-error";
import { commandName } from "../terminal/command-name";
import { parseBrokerName, localNatsUrl, NATS_PORTS } from "@quorate/member";
import { findRespondingClusters } from "./responding-clusters";
import type { ConnectionFlags } from "./cluster-address";
import { CLUSTER_DEFAULT } from "./cluster-file";
import { installedMember } from "./installation";

const PROBE_TIMEOUT_MS = 500;

export interface DiscoveredCluster {
  /** Address of a broker. */
  readonly servers: string;
  readonly cluster: string;
}

/** A broker that was found to be listening. */
interface BrokerProbe {
  readonly url: string;
  /**
   * The NATS cluster name that the broker reports. For the broker that `quorate member` runs, this is the
   * name of the member's Quorate cluster.
   */
  readonly clusterName: string | undefined;
}

/**
 * Finds a cluster on this machine by probing the ports at which brokers may listen. There are several such
 * ports, because each member has its own broker, and takes another port if the first is in use.
 *
 * @param requestedName The name of the cluster. Default: the cluster that runs here.
 * @param urls The addresses at which brokers may listen.
 * @returns The cluster's name and its broker's address. If no broker reports that name, the address is the
 *   first of `urls`, because a standalone broker may have any name.
 * @throws {CommandError} No broker runs here, or brokers of several clusters do.
 */
export async function discoverLocalCluster(
  requestedName: string | undefined,
  flags: ConnectionFlags,
  urls: readonly string[] = NATS_PORTS.map(localNatsUrl),
): Promise<DiscoveredCluster> {
  const brokers = await probeBrokers(urls);
  if (brokers.length === 0)
    throw new CommandError(
      `No cluster runs on this machine: no broker listens on 127.0.0.1, ports ${NATS_PORTS[0]} to ${NATS_PORTS.at(-1)}. ` +
        `${describeTriedSources()} ` +
        `Start one with \`${commandName()} dev\`, or name another: --endpoints HOST:2379, or --nats-url.`,
    );
  const cluster = requestedName ?? (await identifyCluster(brokers, flags));
  const matchingBroker = brokers.find(({ clusterName }) => clusterName === cluster);
  return { cluster, servers: matchingBroker?.url ?? urls[0]! };
}

/**
 * Returns the part of the error message that lists where `cluster-resolver.ts` looked for a cluster before
 * the local ports were probed.
 */
function describeTriedSources(): string {
  const endpointsHint = process.env["ETCDCTL_ENDPOINTS"]
    ? " ETCDCTL_ENDPOINTS is set, but this command needs a broker."
    : "";
  const triedSourcesText = `No flag, QUORATE_NATS_URL, development cluster or admin/env.sh names one.${endpointsHint}`;
  try {
    const member = installedMember();
    return member === undefined
      ? `${triedSourcesText} quorate init has set up no member here.`
      : `${triedSourcesText} The member ${member.name} in ${member.dataDir} is stopped, or still starts.`;
  } catch (error) {
    return `${triedSourcesText} ${messageOf(error)}`;
  }
}

export async function isBrokerListening(url: string): Promise<boolean> {
  return (await probeBrokers([url])).length > 0;
}

/** Returns the name of the Quorate cluster that uses the brokers at `servers`. */
export async function findClusterNameAt(servers: string, flags: ConnectionFlags): Promise<string> {
  return await identifyCluster(await probeBrokers(servers.split(","), flags), flags);
}

/**
 * Returns the name of the only Quorate cluster that uses these brokers. A member's broker reports the name of
 * its cluster, but a standalone broker may report any name. So a name counts as confirmed only if a gateway
 * of that cluster responds.
 *
 * @throws {CommandError} There are several clusters.
 */
async function identifyCluster(brokers: readonly BrokerProbe[], flags: ConnectionFlags): Promise<string> {
  const brokerUrlByClusterName = new Map(
    brokers.map(({ url, clusterName = CLUSTER_DEFAULT }) => [clusterName, url]),
  );
  const [firstName = CLUSTER_DEFAULT] = brokerUrlByClusterName.keys();
  if (firstName === CLUSTER_DEFAULT && brokerUrlByClusterName.size <= 1) return firstName;
  if (brokers.some(({ clusterName }) => clusterName === CLUSTER_DEFAULT)) return CLUSTER_DEFAULT;
  const confirmedNames = await Promise.all(
    [...brokerUrlByClusterName].map(([cluster, servers]) =>
      findRespondingClusters({ servers, cluster, flags }, cluster).catch((): string[] => []),
    ),
  );
  const clusters = [...new Set(confirmedNames.flat())].sort();
  if (clusters.includes(CLUSTER_DEFAULT)) return CLUSTER_DEFAULT;
  const [onlyCluster = firstName, ...otherClusters] = clusters;
  if (otherClusters.length === 0) return onlyCluster;
  throw usageError(`Several clusters run here: ${clusters.join(", ")}. Choose one with --cluster.`);
}

/**
 * Reads the cluster name from each broker that listens. A broker that is too busy to respond is returned
 * without a name.
 */
async function probeBrokers(urls: readonly string[], tls?: BrokerTlsSettings): Promise<BrokerProbe[]> {
  const probes = await Promise.all(
    urls.map((url) =>
      fetchBrokerInfo(url, PROBE_TIMEOUT_MS, tls).then(
        ({ cluster }) => [{ url, clusterName: cluster && (parseBrokerName(cluster)?.cluster ?? cluster) }],
        (error: unknown) =>
          isConnectionRefused((error as Error).cause) ? [] : [{ url, clusterName: undefined }],
      ),
    ),
  );
  return probes.flat();
}

function isConnectionRefused(cause: unknown): boolean {
  return (cause as NodeJS.ErrnoException | undefined)?.code === "ECONNREFUSED";
}

/**
 * Returns a comma-separated list of the addresses at which applications can reach the brokers. The list has
 * the given `servers`, and the other brokers that these servers advertise.
 */
export async function allBrokerAddresses(
  servers: readonly string[],
  tls?: BrokerTlsSettings,
): Promise<string> {
  const brokerInfos = await Promise.all(
    servers.map((url) => fetchBrokerInfo(url, PROBE_TIMEOUT_MS, tls).catch(() => undefined)),
  );
  const addresses = servers.map((url) => splitLogin(url).address.replace(/^[a-z]+:\/\//, ""));
  return [...new Set([...addresses, ...brokerInfos.flatMap((info) => info?.others ?? [])])].sort().join();
}
