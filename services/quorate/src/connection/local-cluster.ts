import { messageOf, splitLogin } from "@quorate/base";
import { askBroker, type BrokerTlsSettings } from "@quorate/transport-nats";
import { CommandError, usageError } from "../terminal/command-error";
import { commandName } from "../terminal/command-name";
import { brokerNameOf, localNatsUrl, NATS_PORTS } from "@quorate/member";
import { clustersHeard } from "./clusters-heard";
import type { ConnectionFlags } from "./cluster-address";
import { CLUSTER_DEFAULT } from "./cluster-file";
import { installedMember } from "./installation";

const ANSWER_MS = 500;

export interface FoundCluster {
  /** Address of a broker. */
  readonly servers: string;
  readonly cluster: string;
}

interface Answer {
  readonly url: string;
  /** The name that the broker gives its cluster. The broker of a `quorate member` has the name of the member's cluster. */
  readonly name: string | undefined;
}

/**
 * Finds a cluster on this machine. Each member has a broker, at different ports if there are several members or other brokers.
 *
 * @param wanted The name of the cluster. Without it, the one that runs here.
 * @param urls Where brokers may listen.
 * @returns The first port's address if no broker says that it belongs to the cluster. Brokers that run apart may have any name.
 * @throws {CommandError} No broker runs here, or brokers of several clusters do.
 */
export async function localCluster(
  wanted: string | undefined,
  flags: ConnectionFlags,
  urls: readonly string[] = NATS_PORTS.map(localNatsUrl),
): Promise<FoundCluster> {
  const answers = await answersOf(urls);
  if (answers.length === 0)
    throw new CommandError(
      `No cluster runs on this machine: no broker listens on 127.0.0.1, ports ${NATS_PORTS[0]} to ${NATS_PORTS.at(-1)}. ` +
        `${triedText()} ` +
        `Start one with \`${commandName()} dev\`, or name another: --endpoints HOST:2379, or --nats-url.`,
    );
  const cluster = wanted ?? (await clusterOf(answers, flags));
  const own = answers.find(({ name }) => name === cluster);
  return { cluster, servers: own?.url ?? urls[0]! };
}

/** Names the places that come before this machine's ports in `cluster-resolver.ts`. */
function triedText(): string {
  const passed = process.env["ETCDCTL_ENDPOINTS"]
    ? " ETCDCTL_ENDPOINTS is set, but this command needs a broker."
    : "";
  const tried = `No flag, QUORATE_NATS_URL, development cluster or admin/env.sh names one.${passed}`;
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
  return (await answersOf([url])).length > 0;
}

/** Returns the cluster of the brokers at `servers`. */
export async function clusterAt(servers: string, flags: ConnectionFlags): Promise<string> {
  return await clusterOf(await answersOf(servers.split(","), flags), flags);
}

/**
 * Returns the only cluster at these brokers. A name alone doesn't tell, because a broker that runs apart may have any. So a gateway must confirm it.
 *
 * @throws {CommandError} There are several.
 */
async function clusterOf(answers: readonly Answer[], flags: ConnectionFlags): Promise<string> {
  const named = new Map(answers.map(({ url, name = CLUSTER_DEFAULT }) => [name, url]));
  const [first = CLUSTER_DEFAULT] = named.keys();
  if (first === CLUSTER_DEFAULT && named.size <= 1) return first;
  if (answers.some(({ name }) => name === CLUSTER_DEFAULT)) return CLUSTER_DEFAULT;
  const heard = await Promise.all(
    [...named].map(([cluster, servers]) =>
      clustersHeard({ servers, cluster, flags }, cluster).catch((): string[] => []),
    ),
  );
  const clusters = [...new Set(heard.flat())].sort();
  if (clusters.includes(CLUSTER_DEFAULT)) return CLUSTER_DEFAULT;
  const [only = first, ...others] = clusters;
  if (others.length === 0) return only;
  throw usageError(`Several clusters run here: ${clusters.join(", ")}. Choose one with --cluster.`);
}

/** Asks brokers for their names. One that is too busy to answer has none. */
async function answersOf(urls: readonly string[], tls?: BrokerTlsSettings): Promise<Answer[]> {
  const answers = await Promise.all(
    urls.map((url) =>
      askBroker(url, ANSWER_MS, tls).then(
        ({ cluster }) => [{ url, name: cluster && (brokerNameOf(cluster)?.cluster ?? cluster) }],
        (error: unknown) => (isRefused((error as Error).cause) ? [] : [{ url, name: undefined }]),
      ),
    ),
  );
  return answers.flat();
}

function isRefused(cause: unknown): boolean {
  return (cause as NodeJS.ErrnoException | undefined)?.code === "ECONNREFUSED";
}

/** Returns where applications reach `servers` and the brokers that are connected to them, with commas. */
export async function brokersAround(servers: readonly string[], tls?: BrokerTlsSettings): Promise<string> {
  const infos = await Promise.all(
    servers.map((url) => askBroker(url, ANSWER_MS, tls).catch(() => undefined)),
  );
  const known = servers.map((url) => splitLogin(url).address.replace(/^[a-z]+:\/\//, ""));
  return [...new Set([...known, ...infos.flatMap((info) => info?.others ?? [])])].sort().join();
}
