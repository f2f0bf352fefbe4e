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

interface BrokerProbe {
  readonly url: string;
  /**
   * The name that the broker gives its cluster. The broker of a `quorate member` has the name of the member's
   * cluster.
   */
  readonly name: string | undefined;
}

/**
 * Finds a cluster on this machine. Each member has a broker, at different ports if there are several members
 * or other brokers.
 *
 * @param requestedName The name of the cluster. Default: the one that runs here.
 * @param urls Where brokers may listen.
 * @returns The first port's address if no broker reports that it belongs to the cluster. Standalone brokers
 *   may have any name.
 * @throws {CommandError} No broker runs here, or brokers of several clusters do.
 */
export async function localCluster(
  requestedName: string | undefined,
  flags: ConnectionFlags,
  urls: readonly string[] = NATS_PORTS.map(localNatsUrl),
): Promise<DiscoveredCluster> {
  const brokers = await probeBrokers(urls);
  if (brokers.length === 0)
    throw new CommandError(
      `No cluster runs on this machine: no broker listens on 127.0.0.1, ports ${NATS_PORTS[0]} to ${NATS_PORTS.at(-1)}. ` +
        `${triedText()} ` +
        `Start one with \`${commandName()} dev\`, or name another: --endpoints HOST:2379, or --nats-url.`,
    );
  const cluster = requestedName ?? (await identifyCluster(brokers, flags));
  const matchingBroker = brokers.find(({ name }) => name === cluster);
  return { cluster, servers: matchingBroker?.url ?? urls[0]! };
}

/** Returns a sentence that lists what `cluster-resolver.ts` has tried before this machine's ports. */
function triedText(): string {
  const endpointsHint = process.env["ETCDCTL_ENDPOINTS"]
    ? " ETCDCTL_ENDPOINTS is set, but this command needs a broker."
    : "";
  const tried = `No flag, QUORATE_NATS_URL, development cluster or admin/env.sh names one.${endpointsHint}`;
  try {
    const member = installedMember();
    return member === undefined
      ? `${tried} quorate init has set up no member here.`
      : `${tried} The member ${member.name} in ${member.dataDir} is stopped, or still starts.`;
  } catch (error) {
    return `${tried} ${messageOf(error)}`;
  }
}

export async function isListening(url: string): Promise<boolean> {
  return (await probeBrokers([url])).length > 0;
}

/** Returns the cluster of the brokers at `servers`. */
export async function clusterAt(servers: string, flags: ConnectionFlags): Promise<string> {
  return await identifyCluster(await probeBrokers(servers.split(","), flags), flags);
}

/**
 * Returns the name of the only cluster at these brokers. A broker's cluster name isn't proof, because a
 * standalone broker may have any. So a gateway must confirm it.
 *
 * @throws {CommandError} There are several clusters.
 */
async function identifyCluster(brokers: readonly BrokerProbe[], flags: ConnectionFlags): Promise<string> {
  const urlByName = new Map(brokers.map(({ url, name = CLUSTER_DEFAULT }) => [name, url]));
  const [first = CLUSTER_DEFAULT] = urlByName.keys();
  if (first === CLUSTER_DEFAULT && urlByName.size <= 1) return first;
  if (brokers.some(({ name }) => name === CLUSTER_DEFAULT)) return CLUSTER_DEFAULT;
  const confirmed = await Promise.all(
    [...urlByName].map(([cluster, servers]) =>
      findRespondingClusters({ servers, cluster, flags }, cluster).catch((): string[] => []),
    ),
  );
  const clusters = [...new Set(confirmed.flat())].sort();
  if (clusters.includes(CLUSTER_DEFAULT)) return CLUSTER_DEFAULT;
  const [only = first, ...others] = clusters;
  if (others.length === 0) return only;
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
        ({ cluster }) => [{ url, name: cluster && (parseBrokerName(cluster)?.cluster ?? cluster) }],
        (error: unknown) => (isRefused((error as Error).cause) ? [] : [{ url, name: undefined }]),
      ),
    ),
  );
  return probes.flat();
}

function isRefused(cause: unknown): boolean {
  return (cause as NodeJS.ErrnoException | undefined)?.code === "ECONNREFUSED";
}

/**
 * Returns the addresses at which applications reach `servers` and the brokers that are connected to them,
 * separated by commas.
 */
export async function allBrokerAddresses(
  servers: readonly string[],
  tls?: BrokerTlsSettings,
): Promise<string> {
  const infos = await Promise.all(
    servers.map((url) => fetchBrokerInfo(url, PROBE_TIMEOUT_MS, tls).catch(() => undefined)),
  );
  const addresses = servers.map((url) => splitLogin(url).address.replace(/^[a-z]+:\/\//, ""));
  return [...new Set([...addresses, ...infos.flatMap((info) => info?.others ?? [])])].sort().join();
}
