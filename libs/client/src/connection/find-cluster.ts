import { EMPTY_BYTES, type Clock } from "@quorate/base";
import { parseClusterName, PublicSubjects, SERVICE_NAME } from "@quorate/protocol";
import { IGNORED_HEADERS } from "@quorate/transport";
import { invalidArgument, QuorateError } from "../errors";
import { discoverClusterNames, infoSubject } from "./discover-cluster-names";
import { openConnection, type AnyConnectOptions, type OpenConnection } from "./connect";

/**
 * `connect` can't tell which cluster is meant. The code is NOT_FOUND for a wrong name, and INVALID_ARGUMENT
 * for a missing one.
 */
export class UnknownClusterError extends QuorateError {
  constructor(
    code: "NOT_FOUND" | "INVALID_ARGUMENT",
    message: string,
    /** The clusters that answer on the broker. */
    readonly clusters: readonly string[],
  ) {
    super(code, message, "definite");
  }
}

/** The timeout of a probe for subscribers. After it, the cluster is assumed to exist. */
const PROBE_TIMEOUT_MS = 1000;
/** How long one round of service discovery collects responses. The number of responders is unknown. */
const LISTEN_MS = 250;
/**
 * How many discovery rounds to try while nothing responds. Without a cluster name the client can't continue,
 * so it waits longer for a busy gateway.
 */
const DISCOVERY_ROUNDS = { named: 2, nameless: 12 };
/** A fan-out shows that its cluster exists, also before a gateway is up. */
const SERVICES = [SERVICE_NAME.gateway, SERVICE_NAME.fanout];

/**
 * Connects to the broker, and finds the cluster's name or checks it. Any name passes unless `checkCluster` is
 * true, because its cluster may start later. Calls that fail until then tell which clusters there are.
 *
 * @throws {UnknownClusterError}
 */
export async function connectToCluster(
  options: AnyConnectOptions,
  clock: Clock,
): Promise<OpenConnection & { readonly cluster: string }> {
  const { cluster, checkCluster } = options;
  const connected = await openConnection(options, clock);
  if (cluster !== undefined && checkCluster === false) return { ...connected, cluster };
  let clusterName: string;
  try {
    const search = new ClusterSearch(connected, clock);
    clusterName = await (cluster === undefined
      ? search.findOnlyCluster()
      : search.confirmCluster(cluster, options));
    if (
      connected.inboxPrefixForCluster(clusterName) === connected.inboxPrefix &&
      (cluster !== undefined || !search.isInboxDenied)
    ) {
      connected.denials.deniedDuringDiscovery = undefined;
      return { ...connected, cluster: clusterName };
    }
  } catch (error) {
    await connected.transport[Symbol.asyncDispose]();
    throw error;
  }
  // The inbox of a user has the cluster's name in it.
  await connected.transport[Symbol.asyncDispose]();
  return connectToCluster({ ...options, cluster: clusterName }, clock);
}

class ClusterSearch {
  readonly #denied = new Set<string>();
  /** True if the broker has a gateway, whether or not its response arrives. */
  #hasGateway = false;

  constructor(
    private readonly connected: OpenConnection,
    private readonly clock: Clock,
  ) {
    connected.denials.deniedDuringDiscovery = this.#denied;
  }

  /** True if the broker has refused the subscription for responses. */
  get isInboxDenied(): boolean {
    const start = `${this.connected.inboxPrefix}.`;
    return [...this.#denied].some((subject) => subject.startsWith(start) && subject.endsWith(".*.*"));
  }

  /** Returns the name of the only cluster. */
  async findOnlyCluster(): Promise<string> {
    const clusters = await this.#discoverWithoutName();
    if (clusters.length === 1) return clusters[0]!;
    throw new UnknownClusterError(
      "INVALID_ARGUMENT",
      `connect needs the option cluster, because ${this.#explainNoSingleCluster(clusters)}`,
      clusters,
    );
  }

  #explainNoSingleCluster(clusters: readonly string[]): string {
    const { brokerError } = this.connected.denials;
    if (clusters.length > 1) return `the broker has several: ${clusters.join(", ")}`;
    if (brokerError !== undefined)
      return `the search for clusters has failed with the broker's error "${brokerError}"`;
    if (this.#denied.size > 0) return "the broker doesn't let this connection ask for its clusters";
    if (this.#hasGateway)
      return "answers from another account of the broker arrive only with the cluster's name";
    return "no cluster answers on the broker";
  }

  /**
   * Checks a configured cluster name, and returns it. Throws if the name is wrong, or if the cluster's
   * responses could not reach this connection.
   */
  async confirmCluster(cluster: string, { credentials, checkCluster }: AnyConnectOptions): Promise<string> {
    const batchSubject = new PublicSubjects(parseClusterName(cluster)).api("kv", "batch");
    if ((await this.#mayHaveSubscriber(batchSubject)) && !this.isInboxDenied) return cluster;
    const clusters = await this.#discover(DISCOVERY_ROUNDS.named, cluster);
    const reportMissing = (others: string): void => {
      const message = `There was no cluster "${cluster}" on the broker when this client connected. ${others}`;
      if (checkCluster === true) throw new UnknownClusterError("NOT_FOUND", message, clusters);
      this.connected.denials.missingClusterMessage = message;
    };
    if (clusters.length > 0 && !clusters.includes(cluster))
      reportMissing(`There were: ${clusters.join(", ")}`);
    // Another account sends its responses only to inboxes with the right name, so the other clusters can't be
    // listed.
    const mayBeInOtherAccount = clusters.length === 0 && this.#hasGateway && this.#denied.size === 0;
    if (mayBeInOtherAccount && (await this.#hasOnlyOtherGateways(batchSubject)))
      reportMissing("There was another, whose name this account can't ask for");
    const { inboxPrefix, secrecy, denials } = this.connected;
    // A client that may not send its password learns that, and what to do, from its first call.
    if (!this.isInboxDenied || (credentials !== undefined && secrecy() !== undefined)) return cluster;
    throw invalidArgument(
      `The broker doesn't let this connection receive answers at ${inboxPrefix}.>. Is "${cluster}" the cluster's name? ` +
        `A connection of your own that logs in needs the inboxPrefix of its user: quorate.${cluster}.inbox.USER. ${denials.missingClusterMessage ?? ""}`.trim(),
    );
  }

  /** Asks again, because the cluster's own gateway may have started or stopped in the meantime. */
  async #hasOnlyOtherGateways(batchSubject: string): Promise<boolean> {
    const subjects = [batchSubject, infoSubject(SERVICE_NAME.gateway)];
    const [own, any] = await Promise.all(subjects.map((subject) => this.#mayHaveSubscriber(subject)));
    return any === true && own === false;
  }

  /**
   * Discovers clusters when no name is configured. A logged-in client may have guessed its inbox wrongly from
   * the server info, at a broker that only looks like a member's. So the default inbox is tried too.
   */
  async #discoverWithoutName(): Promise<string[]> {
    const defaultInbox = this.connected.inboxPrefixForCluster(undefined);
    if (defaultInbox !== this.connected.inboxPrefix) {
      const viaGuessedInbox = await this.#discover(DISCOVERY_ROUNDS.named);
      if (viaGuessedInbox.length > 0) return viaGuessedInbox;
      const viaDefaultInbox = await this.#discover(DISCOVERY_ROUNDS.nameless, undefined, defaultInbox);
      if (viaDefaultInbox.length > 0) return viaDefaultInbox;
    }
    return await this.#discover(DISCOVERY_ROUNDS.nameless);
  }

  async #discover(rounds: number, expected?: string, otherInbox?: string): Promise<string[]> {
    const { transport, brokerCluster, inboxPrefixForCluster: inboxPrefixIn } = this.connected;
    const mayRespond = await Promise.all(
      SERVICES.map((service) => this.#mayHaveSubscriber(infoSubject(service))),
    );
    const services = SERVICES.filter((_, index) => mayRespond[index]);
    this.#hasGateway = services.includes(SERVICE_NAME.gateway);
    let inboxPrefix = otherInbox ?? this.connected.inboxPrefix;
    if (otherInbox === undefined && this.isInboxDenied) {
      // The brokers of members have the name of their cluster, and let a user receive only there.
      const other = inboxPrefixIn(brokerCluster());
      if (other === inboxPrefix) return [];
      inboxPrefix = other;
    }
    const options = { inboxPrefix, services, listenMs: LISTEN_MS, expected };
    for (let round = 0; round < rounds && services.length > 0; round += 1) {
      const denials = this.#denied.size;
      const clusters = await discoverClusterNames(options, { transport, clock: this.clock });
      if (clusters.length > 0 || this.#denied.size > denials) return clusters;
    }
    return [];
  }

  /**
   * Returns false if the broker refuses the subject or has no subscriber for it. Only the broker is waited
   * for, and no service sees a request: a cluster that is busy, has no majority or wants a user makes no
   * difference.
   */
  async #mayHaveSubscriber(subject: string): Promise<boolean> {
    const { transport } = this.connected;
    const result = Promise.withResolvers<string>();
    const options = { timeoutMs: PROBE_TIMEOUT_MS, headers: IGNORED_HEADERS };
    transport.request(subject, EMPTY_BYTES, options, ({ kind }) => result.resolve(kind));
    // The broker's refusal comes before the end of the first flush, but the connection reports it some turns
    // later.
    const flushed = transport.flush().then(() => transport.flush());
    const kind = await Promise.race([result.promise, flushed.catch(() => undefined)]);
    return kind !== "no-responders" && !this.#denied.has(subject);
  }
}
