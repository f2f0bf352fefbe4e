import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { QuorateClient, type Credentials } from "@quorate/client";
import type { BrokerTlsSettings } from "@quorate/transport-nats";
import { CommandError, usageError } from "../terminal/command-error";
import { DATA_DIR_DEFAULT, readClusterFile, serviceCredentialsPath, type ClusterFile } from "./cluster-file";
import { EndpointPool } from "../endpoints/endpoint-pool";
import { durationMsOf, endpointSettings, withEtcdctlVariables } from "../endpoints/endpoint-settings";
import { EndpointTransport } from "../endpoints/endpoint-transport";
import { localCredentials, memberLogin, type MemberUser } from "@quorate/member";
import type { ClusterAddress, ConnectionFlags } from "./cluster-address";
import { credentialsOf } from "./credentials";
import { DeniedRequest } from "./denied-request";
import { clusterAt, localCluster, type FoundCluster } from "./local-cluster";
import { brokerError } from "./unreachable-broker";
import { flagOf } from "../terminal/command-name";

export interface ReachedCluster {
  /** The brokers' addresses. None if the cluster was reached at a client address. */
  readonly servers: readonly string[];
  readonly tls?: BrokerTlsSettings;
  /** Whether it is the cluster of `quorate dev`. */
  readonly isDevelopment: boolean;
  /** The cluster's name. Client addresses don't tell it. */
  readonly cluster?: string;
  /** Only at a client address. */
  readonly transport?: EndpointTransport;
}

const TIMEOUT_SECONDS = 5;

/**
 * Connects to the cluster that the flags choose, and runs `work` with the client.
 *
 * @throws {CommandError} The cluster can't be reached.
 * @throws As `work` does.
 */
export async function withClient<T>(
  given: ConnectionFlags,
  work: (client: QuorateClient, reached: ReachedCluster) => Promise<T>,
): Promise<T> {
  const endpoints = endpointFlagsOf(given, process.env);
  if (endpoints !== undefined) return await withEndpoints(endpoints, work);
  const credentials = await loginOf(given);
  const address = await clusterAddressOf(given);
  const { servers, cluster, isDevelopment } = address;
  const denied = new DeniedRequest();
  await using client = await connect(address, { denied, credentials });
  return await denied.orResultOf(
    work(client, { servers: servers.split(","), tls: address.flags, isDevelopment, cluster }),
  );
}

async function loginOf(
  flags: ConnectionFlags,
  env: NodeJS.ProcessEnv = process.env,
): Promise<Credentials | undefined> {
  const credentials = await credentialsOf(flags, env);
  return credentials && flags.healthIsEnough === true
    ? { ...credentials, healthIsEnough: true }
    : credentials;
}

/** Runs `work` with a client of the cluster at `--endpoints`. @param env May have the user and the password. */
export async function withEndpoints<T>(
  flags: ConnectionFlags & { readonly endpoints: string },
  work: (client: QuorateClient, reached: ReachedCluster) => Promise<T>,
  env: NodeJS.ProcessEnv = process.env,
): Promise<T> {
  using pool = new EndpointPool(endpointSettings(flags));
  const timeoutMs = timeoutOf(flags);
  const credentials = await loginOf(flags, env);
  await pool.connection();
  const transport = new EndpointTransport(pool);
  // Requests to a client address have no use for the cluster's name.
  await using client = new QuorateClient({ cluster: "endpoints", timeoutMs, credentials }, { transport });
  return await work(client, { servers: [], isDevelopment: false, transport });
}

/**
 * Returns the flags for a client address, completed by etcdctl's variables, or `undefined` if the cluster is reached through a broker.
 * `--endpoints` comes first, then the flags and variables for a broker, then a development cluster that runs here, then
 * `ETCDCTL_ENDPOINTS`. People set that variable for a whole session, often to a cluster that matters more.
 *
 * @throws {CommandError} A flag that needs `--endpoints` stands without it.
 */
export function endpointFlagsOf(
  given: ConnectionFlags,
  env: NodeJS.ProcessEnv,
  isDevelopmentRunning = () => readClusterFile(resolve(DATA_DIR_DEFAULT))?.supervisor !== undefined,
): (ConnectionFlags & { readonly endpoints: string }) | undefined {
  const flags = { ...given, ...withEtcdctlVariables(given, env) };
  const { endpoints } = flags;
  const namesBroker = [...BROKER_FLAGS, "dataDir" as const].some((flag) => given[flag] !== undefined);
  const isChosen =
    given.endpoints !== undefined ||
    !(namesBroker || Object.keys(brokerFlagsOf(env)).length > 0 || isDevelopmentRunning());
  if (endpoints !== undefined && isChosen) return { ...flags, endpoints };
  const lonely = (["cacert", "cert", "key", "insecureSkipTlsVerify"] as const).find(
    (flag) => given[flag] !== undefined,
  );
  if (lonely === undefined) return undefined;
  throw usageError(`${flagOf(lonely)} is for a client address. Give --endpoints, too.`);
}

/**
 * Returns the address of the cluster. `--nats-url` and `--cluster` come first, then their variables, then the member or the
 * development cluster of `--data-dir`, then a broker on this machine. With `--data-dir`, variables don't count.
 *
 * @param user Whose secret is taken from a member's data directory.
 * @throws {CommandError} `--data-dir` has no development cluster, `--timeout` is invalid, or `--endpoints` is given.
 */
export async function clusterAddressOf(
  given: ConnectionFlags,
  user: MemberUser = "admin",
): Promise<ClusterAddress> {
  if (given.endpoints !== undefined)
    throw usageError(
      "This command reaches the cluster only through a broker. Give --nats-url in place of --endpoints.",
    );
  const flags = brokerLoginOf(given, process.env, user);
  const timeoutMs = timeoutOf(flags);
  const dataDir = resolve(flags.dataDir ?? DATA_DIR_DEFAULT);
  const last = readClusterFile(dataDir);
  const running = flags.cluster === undefined || flags.cluster === last?.cluster ? last : undefined;
  if (flags.dataDir !== undefined && running === undefined && flags.natsUrl === undefined) {
    throw new CommandError(
      `No development cluster has run in ${dataDir}. Give another --data-dir, or --nats-url.`,
    );
  }
  const found = await foundCluster(flags, running);
  const isDevelopment = flags.natsUrl === undefined && running !== undefined;
  const brokerCredentials =
    flags.brokerCredentials !== undefined
      ? undefined
      : ((found.servers === running?.natsUrl ? developmentCredentials(dataDir, user) : undefined) ??
        (isDevelopment
          ? undefined
          : localCredentials({ natsUrl: found.servers, cluster: found.cluster }, user)));
  return {
    ...found,
    timeoutMs,
    isDevelopment,
    flags: { ...flags, ...(brokerCredentials !== undefined && { brokerCredentials }) },
    isLoginFound: brokerCredentials !== undefined,
  };
}

/** The broker of a development cluster wants a secret only for reading the state of members. */
function developmentCredentials(dataDir: string, user: MemberUser): string | undefined {
  const path = serviceCredentialsPath(dataDir);
  return user === "backup" && existsSync(path) ? path : undefined;
}

/** Connects with the login that was found on this machine. If the broker refuses that one, connects without any. */
export async function withFoundLogin<T>(
  address: ClusterAddress,
  connect: (address: ClusterAddress) => Promise<T>,
): Promise<T> {
  try {
    return await connect(address);
  } catch (error) {
    if (!address.isLoginFound || (error as { code?: unknown }).code !== "broker-refused") throw error;
    const { brokerCredentials: _refused, ...flags } = address.flags;
    return await connect({ ...address, flags, isLoginFound: false });
  }
}

async function foundCluster(flags: ConnectionFlags, running: ClusterFile | undefined): Promise<FoundCluster> {
  const { natsUrl: servers = running?.natsUrl, cluster = running?.cluster } = flags;
  if (servers === undefined) return await localCluster(cluster, flags);
  return { servers, cluster: cluster ?? (await clusterAt(servers, flags)) };
}

/** Completes the flags by the login that a member's folder holds, or without `--data-dir` by the variables. */
function brokerLoginOf(given: ConnectionFlags, env: NodeJS.ProcessEnv, user: MemberUser): ConnectionFlags {
  const { dataDir, ...others } = given;
  if (dataDir === undefined) return { ...brokerFlagsOf(env), ...given };
  const member = memberLogin(resolve(dataDir), user);
  return member === undefined ? given : { ...member, ...others };
}

const BROKER_VARIABLES = {
  natsUrl: "QUORATE_NATS_URL",
  cluster: "QUORATE_CLUSTER",
  brokerCredentials: "QUORATE_BROKER_CREDENTIALS",
  brokerTrustedCaFile: "QUORATE_BROKER_TRUSTED_CA_FILE",
  brokerCertFile: "QUORATE_BROKER_CERT_FILE",
  brokerKeyFile: "QUORATE_BROKER_KEY_FILE",
} as const satisfies Partial<Record<keyof ConnectionFlags, string>>;
const BROKER_FLAGS = Object.keys(BROKER_VARIABLES) as (keyof typeof BROKER_VARIABLES)[];

/** Reads the variables for the connection to a broker. The services use the same ones. */
function brokerFlagsOf(env: NodeJS.ProcessEnv): ConnectionFlags {
  return Object.fromEntries(
    Object.entries(BROKER_VARIABLES).flatMap(([flag, variable]) =>
      env[variable] ? [[flag, env[variable]]] : [],
    ),
  );
}

async function connect(
  address: ClusterAddress,
  { denied, credentials }: { readonly denied: DeniedRequest; readonly credentials: Credentials | undefined },
): Promise<QuorateClient> {
  try {
    return await withFoundLogin(address, ({ servers, cluster, timeoutMs, flags }) => {
      const { brokerCredentials, brokerTrustedCaFile, brokerCertFile, brokerKeyFile } = flags;
      return QuorateClient.connect(
        {
          servers: servers.split(","),
          cluster,
          checkCluster: false, // a command that gets no answer looks for the reason itself
          name: "quorate-cli",
          timeoutMs,
          credentials,
          credentialsFile: brokerCredentials,
          tls: { trustedCaFile: brokerTrustedCaFile, certFile: brokerCertFile, keyFile: brokerKeyFile },
          onDenied: (subject) => {
            const isOptional = flags.isOverviewOptional === true && subject.endsWith(".maintenance.overview");
            if (!isOptional) denied.notice(subject);
          },
        },
        { staysWithoutLeader: flags.followsQuorum !== true },
      );
    });
  } catch (cause) {
    throw brokerError(address, cause);
  }
}

/** Returns the longest wait for an answer, in milliseconds. @throws {CommandError} */
export function timeoutOf({ timeout, commandTimeout }: ConnectionFlags): number {
  if (timeout === undefined && commandTimeout !== undefined)
    return durationMsOf("--command-timeout", commandTimeout);
  const seconds = timeout === undefined ? TIMEOUT_SECONDS : Number(timeout.replace(/s$/, ""));
  if (!(seconds > 0)) throw usageError(`--timeout "${timeout ?? ""}" is not a number of seconds.`);
  return seconds * 1000;
}
