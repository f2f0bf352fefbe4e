/**
 * Decides which cluster a command connects to, and how it logs in. The first of these that is present wins:
 *
 * 1. `--endpoints`
 * 2. the flags for a broker, or `--data-dir`
 * 3. the variables `QUORATE_*` for a broker
 * 4. a development cluster that runs here
 * 5. `admin/env.sh` of `quorate init`, or `ETCDCTL_ENDPOINTS` alone
 * 6. the member that `quorate init` has set up on this machine
 * 7. a stopped development cluster, and then any broker on this machine
 *
 * Some commands need a broker. They ignore client addresses that come from a variable.
 */
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { localCredentials, memberLogin, type MemberUser } from "@quorate/member";
import { parseDurationFlag, withEtcdctlVariables } from "../endpoints/endpoint-settings";
import { CommandError, usageError } from "../terminal/command-error";
import { flagOf } from "../terminal/command-name";
import type { ClusterAddress, ConnectionFlags } from "./cluster-address";
import { DATA_DIR_DEFAULT, readClusterFile, serviceCredentialsPath, type ClusterFile } from "./cluster-file";
import { adminDirectory, readableMember, type AdminDirectory, type InstalledMember } from "./installation";
import { clusterAt, isListening, localCluster, type DiscoveredCluster } from "./local-cluster";

const DEFAULT_TIMEOUT_SECONDS = 5;

/**
 * Returns the flags for a client address, completed by etcdctl's variables, or `undefined` if the cluster is
 * reached through a broker. `ETCDCTL_ENDPOINTS` has low precedence, because people set it for a whole shell
 * session, often to a more important cluster.
 *
 * @throws {CommandError} A flag that needs `--endpoints` is given without it.
 */
export function resolveEndpointFlags(
  givenFlags: ConnectionFlags,
  env: NodeJS.ProcessEnv,
  isDevelopmentRunning = runsDevelopmentCluster,
): (ConnectionFlags & { readonly endpoints: string }) | undefined {
  const flags = { ...givenFlags, ...withEtcdctlVariables(givenFlags, env) };
  const { endpoints } = flags;
  const namesBroker = [...BROKER_FLAGS, "dataDir" as const].some((flag) => givenFlags[flag] !== undefined);
  const usesEndpoints =
    givenFlags.endpoints !== undefined ||
    !(namesBroker || Object.keys(brokerFlagsFromEnv(env)).length > 0 || isDevelopmentRunning());
  if (endpoints !== undefined && usesEndpoints) return { ...flags, endpoints };
  const strayTlsFlag = (["cacert", "cert", "key", "insecureSkipTlsVerify"] as const).find(
    (flag) => givenFlags[flag] !== undefined,
  );
  if (strayTlsFlag === undefined) return undefined;
  throw usageError(`${flagOf(strayTlsFlag)} is for a client address. Give --endpoints, too.`);
}

/**
 * Returns what `quorate init` has set up for the cluster that the flags select.
 *
 * @throws {CommandError} `admin/` is missing or corrupt.
 */
export function findInstallation(
  flags: ConnectionFlags,
  env = process.env,
): AdminDirectory | InstalledMember | undefined {
  if (flags.endpoints !== undefined) return adminDirectory(env, flags.endpoints);
  if (flags.dataDir !== undefined) {
    const member = readableMember();
    return member?.dataDir === resolve(flags.dataDir) ? member : undefined;
  }
  const { natsUrl, cluster } = { ...brokerFlagsFromEnv(env), ...flags };
  const development = runsDevelopmentCluster() ? readClusterFile(resolve(DATA_DIR_DEFAULT)) : undefined;
  if (
    natsUrl !== undefined ||
    (development !== undefined && (cluster ?? development.cluster) === development.cluster)
  )
    return undefined;
  return [adminDirectory(env), readableMember()].find(
    (installation) => installation && installation.cluster === (cluster ?? installation.cluster),
  );
}

/**
 * Returns the address of the cluster's brokers. With `--data-dir`, environment variables are ignored.
 *
 * @param user Whose secret is taken from a member's data directory.
 * @throws {CommandError} `--data-dir` has no development cluster, `--timeout` is invalid, or `--endpoints` is
 *   given.
 */
export async function resolveClusterAddress(
  givenFlags: ConnectionFlags,
  user: MemberUser = "admin",
): Promise<ClusterAddress> {
  const installation = givenFlags.dataDir === undefined ? findInstallation(givenFlags) : undefined;
  if (givenFlags.endpoints !== undefined && installation === undefined)
    throw usageError(
      "This command reaches the cluster only through a broker. Give --nats-url in place of --endpoints.",
    );
  const variables = givenFlags.endpoints === undefined ? process.env : {};
  const flags = {
    ...(await installationLogin(installation, user)),
    ...withBrokerLogin(givenFlags, variables, user),
  };
  const timeoutMs = parseRequestTimeoutMs(flags);
  const dataDir = resolve(flags.dataDir ?? DATA_DIR_DEFAULT);
  const clusterFile = readClusterFile(dataDir);
  const devCluster =
    flags.cluster === undefined || flags.cluster === clusterFile?.cluster ? clusterFile : undefined;
  if (flags.dataDir !== undefined && devCluster === undefined && flags.natsUrl === undefined) {
    throw new CommandError(
      `No development cluster has run in ${dataDir}. Give another --data-dir, or --nats-url.`,
    );
  }
  const discovered = await discoverCluster(flags, devCluster);
  const isDevelopment = flags.natsUrl === undefined && devCluster !== undefined;
  const discoverCredentials = (): string | undefined => {
    const ofDevCluster =
      discovered.servers === devCluster?.natsUrl ? developmentCredentials(dataDir, user) : undefined;
    if (ofDevCluster !== undefined || isDevelopment) return ofDevCluster;
    return localCredentials({ natsUrl: discovered.servers, cluster: discovered.cluster }, user);
  };
  const brokerCredentials = flags.brokerCredentials === undefined ? discoverCredentials() : undefined;
  return {
    ...discovered,
    timeoutMs,
    isDevelopment,
    flags: { ...flags, ...(brokerCredentials !== undefined && { brokerCredentials }) },
    isLoginDiscovered: brokerCredentials !== undefined,
  };
}

/**
 * Returns true if the user has chosen a cluster's brokers in some way. Otherwise a command would try any
 * broker on this machine.
 */
export function choosesCluster(flags: ConnectionFlags): boolean {
  const { natsUrl, dataDir } = { ...brokerFlagsFromEnv(process.env), ...flags };
  return (natsUrl ?? dataDir ?? findInstallation(flags)) !== undefined || runsDevelopmentCluster();
}

function runsDevelopmentCluster(): boolean {
  return readClusterFile(resolve(DATA_DIR_DEFAULT))?.supervisor !== undefined;
}

/**
 * Returns the broker login of an installation. That of an installed member is used only while its broker
 * listens, because another cluster may run on the machine while it is stopped.
 */
async function installationLogin(
  installation: AdminDirectory | InstalledMember | undefined,
  user: MemberUser,
): Promise<ConnectionFlags | undefined> {
  if (installation === undefined || "login" in installation) return installation?.login;
  const login = memberLogin(installation.dataDir, user);
  return login && (await isListening(login.natsUrl)) ? login : undefined;
}

/**
 * Returns the secret for a development cluster's broker, which requires one only for reading the state of
 * members.
 */
function developmentCredentials(dataDir: string, user: MemberUser): string | undefined {
  const path = serviceCredentialsPath(dataDir);
  return user === "backup" && existsSync(path) ? path : undefined;
}

async function discoverCluster(
  flags: ConnectionFlags,
  devCluster: ClusterFile | undefined,
): Promise<DiscoveredCluster> {
  const { natsUrl: servers = devCluster?.natsUrl, cluster = devCluster?.cluster } = flags;
  if (servers === undefined) return await localCluster(cluster, flags);
  return { servers, cluster: cluster ?? (await clusterAt(servers, flags)) };
}

/**
 * Completes the flags with the login in a member's data directory or, without `--data-dir`, with the
 * environment variables.
 */
function withBrokerLogin(flags: ConnectionFlags, env: NodeJS.ProcessEnv, user: MemberUser): ConnectionFlags {
  const { dataDir, ...others } = flags;
  if (dataDir === undefined) return { ...brokerFlagsFromEnv(env), ...flags };
  const member = memberLogin(resolve(dataDir), user);
  return member === undefined ? flags : { ...member, ...others };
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
function brokerFlagsFromEnv(env: NodeJS.ProcessEnv): ConnectionFlags {
  return Object.fromEntries(
    Object.entries(BROKER_VARIABLES).flatMap(([flag, variable]) =>
      env[variable] ? [[flag, env[variable]]] : [],
    ),
  );
}

/**
 * Returns the request timeout in milliseconds.
 *
 * @throws {CommandError} The flag is invalid.
 */
export function parseRequestTimeoutMs({ timeout, commandTimeout }: ConnectionFlags): number {
  if (timeout === undefined && commandTimeout !== undefined)
    return parseDurationFlag("--command-timeout", commandTimeout);
  const seconds = timeout === undefined ? DEFAULT_TIMEOUT_SECONDS : Number(timeout.replace(/s$/, ""));
  if (!(seconds > 0)) throw usageError(`--timeout "${timeout ?? ""}" is not a number of seconds.`);
  return seconds * 1000;
}
