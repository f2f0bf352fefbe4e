import { EMPTY_BYTES, type Clock } from "@quorate/base";
import { parseClusterName, PublicSubjects, SERVICE_NAME } from "@quorate/protocol";
import { IGNORED_HEADERS } from "@quorate/transport";
import { invalidArgument, QuorateError } from "../errors";
import { discoverClusterNames, infoSubject } from "./discover-cluster-names";
import { openConnection, type AnyConnectOptions, type OpenConnection } from "./connect";

/**
 * Thrown when `connect` can't determine which cluster to use. The code is NOT_FOUND for a wrong cluster name,
 * and INVALID_ARGUMENT for a missing name.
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

/**
 * The timeout of a probe that checks whether a subject has subscribers. If the probe times out, the cluster
 * is assumed to exist.
 */
const PROBE_TIMEOUT_MS = 1000;
/**
 * How long one round of service discovery collects responses. The round can't end sooner, because the number
 * of responders is unknown.
 */
const DISCOVERY_LISTEN_MS = 250;
/**
 * How many discovery rounds to try while nothing responds: `named` if a cluster name is configured,
 * `nameless` if not. Without a name the client can't continue, so it waits longer for a busy gateway.
 */
const DISCOVERY_ROUNDS = { named: 2, nameless: 12 };
/**
 * The services whose responses reveal a cluster. Fan-outs are included, because a fan-out may be up before
 * any gateway is.
 */
const DISCOVERY_SERVICES = [SERVICE_NAME.gateway, SERVICE_NAME.fanout];

/**
 * Connects to the broker, and discovers the cluster's name or checks the configured name. Any name is
 * accepted unless `checkCluster` is true, because the cluster may start later. Until it starts, the errors of
 * failing calls list the clusters that exist.
 *
 * @throws {UnknownClusterError}
 */
export async function connectToCluster(
  options: AnyConnectOptions,
  clock: Clock,
): Promise<OpenConnection & { readonly cluster: string }> {
  const { cluster, checkCluster } = options;
  const connection = await openConnection(options, clock);
  if (cluster !== undefined && checkCluster === false) return { ...connection, cluster };
  let clusterName: string;
  try {
    const search = new ClusterSearch(connection, clock);
    clusterName = await (cluster === undefined
      ? search.findOnlyCluster()
      : search.confirmCluster(cluster, options));
    if (
      connection.inboxPrefixForCluster(clusterName) === connection.inboxPrefix &&
      (cluster !== undefined || !search.isInboxDenied)
    ) {
      connection.denials.deniedDuringDiscovery = undefined;
      return { ...connection, cluster: clusterName };
    }
  } catch (error) {
    await connection.transport[Symbol.asyncDispose]();
    throw error;
  }
  // A user's inbox prefix contains the cluster's name, so reconnect now that the name is known.
  await connection.transport[Symbol.asyncDispose]();
  return connectToCluster({ ...options, cluster: clusterName }, clock);
}

class ClusterSearch {
  readonly #deniedSubjects = new Set<string>();
  /** True if the broker has a gateway, whether or not its response arrives. */
  #hasGateway = false;

  constructor(
    /** The open connection to the broker. */
    private readonly connected: OpenConnection,
    private readonly clock: Clock,
  ) {
    connected.denials.deniedDuringDiscovery = this.#deniedSubjects;
  }

  /** True if the broker has refused the subscription for responses. */
  get isInboxDenied(): boolean {
    const inboxSubjectPrefix = `${this.connected.inboxPrefix}.`;
    return [...this.#deniedSubjects].some(
      (subject) => subject.startsWith(inboxSubjectPrefix) && subject.endsWith(".*.*"),
    );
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
    if (this.#deniedSubjects.size > 0) return "the broker doesn't let this connection ask for its clusters";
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
    const reportMissing = (otherClustersText: string): void => {
      const message = `There was no cluster "${cluster}" on the broker when this client connected. ${otherClustersText}`;
      if (checkCluster === true) throw new UnknownClusterError("NOT_FOUND", message, clusters);
      this.connected.denials.missingClusterMessage = message;
    };
    if (clusters.length > 0 && !clusters.includes(cluster))
      reportMissing(`There were: ${clusters.join(", ")}`);
    // A cluster in another NATS account sends its responses only to inboxes that contain its name, so such
    // clusters can't be discovered.
    const mayBeInOtherAccount = clusters.length === 0 && this.#hasGateway && this.#deniedSubjects.size === 0;
    if (mayBeInOtherAccount && (await this.#hasOnlyOtherGateways(batchSubject)))
      reportMissing("There was another, whose name this account can't ask for");
    const { inboxPrefix, secrecy, denials } = this.connected;
    // If the broker isn't private enough for the client's password, the client's first call reports that
    // problem and its remedy.
    if (!this.isInboxDenied || (credentials !== undefined && secrecy() !== undefined)) return cluster;
    throw invalidArgument(
      `The broker doesn't let this connection receive answers at ${inboxPrefix}.>. Is "${cluster}" the cluster's name? ` +
        `A connection of your own that logs in needs the inboxPrefix of its user: quorate.${cluster}.inbox.USER. ${denials.missingClusterMessage ?? ""}`.trim(),
    );
  }

  /**
   * Returns true if the broker has gateways, but none of this cluster. Both subjects are probed again,
   * because the cluster's own gateway may have started or stopped in the meantime.
   */
  async #hasOnlyOtherGateways(batchSubject: string): Promise<boolean> {
    const subjects = [batchSubject, infoSubject(SERVICE_NAME.gateway)];
    const [hasOwnGateway, hasAnyGateway] = await Promise.all(
      subjects.map((subject) => this.#mayHaveSubscriber(subject)),
    );
    return hasAnyGateway === true && hasOwnGateway === false;
  }

  /**
   * Discovers clusters when no cluster name is configured. A logged-in client has guessed its inbox prefix,
   * assuming that a member runs the broker. That guess may be wrong, so the default inbox is tried too.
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

  async #discover(rounds: number, expectedCluster?: string, inboxPrefixOverride?: string): Promise<string[]> {
    const { transport, brokerCluster, inboxPrefixForCluster } = this.connected;
    const mayRespondByService = await Promise.all(
      DISCOVERY_SERVICES.map((service) => this.#mayHaveSubscriber(infoSubject(service))),
    );
    const services = DISCOVERY_SERVICES.filter((_, index) => mayRespondByService[index]);
    this.#hasGateway = services.includes(SERVICE_NAME.gateway);
    let inboxPrefix = inboxPrefixOverride ?? this.connected.inboxPrefix;
    if (inboxPrefixOverride === undefined && this.isInboxDenied) {
      // The inbox was denied, so guess another. If a member runs this broker, its NATS cluster has the name
      // of the Quorate cluster. Such a broker lets a user receive only at an inbox that contains this name.
      const guessedInboxPrefix = inboxPrefixForCluster(brokerCluster());
      if (guessedInboxPrefix === inboxPrefix) return [];
      inboxPrefix = guessedInboxPrefix;
    }
    const options = { inboxPrefix, services, listenMs: DISCOVERY_LISTEN_MS, expected: expectedCluster };
    for (let round = 0; round < rounds && services.length > 0; round += 1) {
      const deniedCountBefore = this.#deniedSubjects.size;
      const clusters = await discoverClusterNames(options, { transport, clock: this.clock });
      if (clusters.length > 0 || this.#deniedSubjects.size > deniedCountBefore) return clusters;
    }
    return [];
  }

  /**
   * Returns false if the broker denies the subject or has no subscriber for it. This probe waits only for the
   * broker, and services ignore it. So the result is the same if the cluster is busy, has no majority or
   * requires authentication.
   */
  async #mayHaveSubscriber(subject: string): Promise<boolean> {
    const { transport } = this.connected;
    const probeResultKind = Promise.withResolvers<string>();
    const options = { timeoutMs: PROBE_TIMEOUT_MS, headers: IGNORED_HEADERS };
    transport.request(subject, EMPTY_BYTES, options, ({ kind }) => probeResultKind.resolve(kind));
    // The broker sends its denial before it confirms the first flush. But the NATS client reports the denial
    // only some event loop turns later, so a second flush waits for that.
    const flushed = transport.flush().then(() => transport.flush());
    const resultKind = await Promise.race([probeResultKind.promise, flushed.catch(() => undefined)]);
    return resultKind !== "no-responders" && !this.#deniedSubjects.has(subject);
  }
}
