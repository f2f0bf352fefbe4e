/**
 * Decides which cluster a command connects to, and how the command logs in. The first of these sources that
 * is present wins:
 *
 * 1. `--endpoints`
 * 2. the broker flags, such as `--nats-url`, or `--data-dir`
 * 3. the broker variables, such as `QUORATE_NATS_URL`
 * 4. a development cluster that runs in the current directory
 * 5. the variables from the `admin/env.sh` that `quorate init` wrote, or `ETCDCTL_ENDPOINTS` alone
 * 6. the member that `quorate init` has set up on this machine
 * 7. a stopped development cluster, and then any broker on this machine
 *
 * Commands that work only through a broker ignore gRPC endpoints that come from an environment variable.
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
import {
  findClusterNameAt,
  isBrokerListening,
  discoverLocalCluster,
  type DiscoveredCluster,
} from "./local-cluster";

const DEFAULT_TIMEOUT_SECONDS = 5;

/**
 * Returns the flags for connecting to etcd-style gRPC endpoints, with missing flags filled in from etcdctl's
 * environment variables. Returns `undefined` if the command connects through a NATS broker instead.
 *
 * `ETCDCTL_ENDPOINTS` is used only if nothing selects a broker. People set that variable for a whole shell
 * session, often to a more important cluster than the one that they mean now.
 *
 * @throws {CommandError} A flag that needs `--endpoints` is given without it.
 */
export function resolveEndpointFlags(
  givenFlags: ConnectionFlags,
  env: NodeJS.ProcessEnv,
  isDevClusterRunning = isDevClusterRunningHere,
): (ConnectionFlags & { readonly endpoints: string }) | undefined {
  const flags = { ...givenFlags, ...withEtcdctlVariables(givenFlags, env) };
  const { endpoints } = flags;
  const hasBrokerFlag = [...BROKER_FLAGS, "dataDir" as const].some((flag) => givenFlags[flag] !== undefined);
  const usesEndpoints =
    givenFlags.endpoints !== undefined ||
    !(hasBrokerFlag || Object.keys(brokerFlagsFromEnv(env)).length > 0 || isDevClusterRunning());
  if (endpoints !== undefined && usesEndpoints) return { ...flags, endpoints };
  const tlsFlagWithoutEndpoints = (["cacert", "cert", "key", "insecureSkipTlsVerify"] as const).find(
    (flag) => givenFlags[flag] !== undefined,
  );
  if (tlsFlagWithoutEndpoints === undefined) return undefined;
  throw usageError(`${flagOf(tlsFlagWithoutEndpoints)} is for a client address. Give --endpoints, too.`);
}

/**
 * Returns what `quorate init` has set up for the cluster that the flags select. This is either the
 * administrator's directory `admin/`, or the member that is installed on this machine.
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
  const runningDevCluster = isDevClusterRunningHere()
    ? readClusterFile(resolve(DATA_DIR_DEFAULT))
    : undefined;
  if (
    natsUrl !== undefined ||
    (runningDevCluster !== undefined && (cluster ?? runningDevCluster.cluster) === runningDevCluster.cluster)
  )
    return undefined;
  return [adminDirectory(env), readableMember()].find(
    (installation) => installation && installation.cluster === (cluster ?? installation.cluster),
  );
}

/**
 * Returns the address of the cluster's brokers. With `--data-dir`, environment variables are ignored.
 *
 * @param brokerUser The broker user whose secret is read from a member's data directory.
 * @throws {CommandError} `--data-dir` has no development cluster, `--timeout` is invalid, or `--endpoints` is
 *   given.
 */
export async function resolveClusterAddress(
  givenFlags: ConnectionFlags,
  brokerUser: MemberUser = "admin",
): Promise<ClusterAddress> {
  const installation = givenFlags.dataDir === undefined ? findInstallation(givenFlags) : undefined;
  if (givenFlags.endpoints !== undefined && installation === undefined)
    throw usageError(
      "This command reaches the cluster only through a broker. Give --nats-url in place of --endpoints.",
    );
  const applicableEnv = givenFlags.endpoints === undefined ? process.env : {};
  const flags = {
    ...(await installationLogin(installation, brokerUser)),
    ...withBrokerLogin(givenFlags, applicableEnv, brokerUser),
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
  const discoveredCluster = await discoverCluster(flags, devCluster);
  const isDevelopment = flags.natsUrl === undefined && devCluster !== undefined;
  const discoverCredentials = (): string | undefined => {
    const devClusterCredentials =
      discoveredCluster.servers === devCluster?.natsUrl
        ? developmentCredentials(dataDir, brokerUser)
        : undefined;
    if (devClusterCredentials !== undefined || isDevelopment) return devClusterCredentials;
    return localCredentials(
      { natsUrl: discoveredCluster.servers, cluster: discoveredCluster.cluster },
      brokerUser,
    );
  };
  const brokerCredentials = flags.brokerCredentials === undefined ? discoverCredentials() : undefined;
  return {
    ...discoveredCluster,
    timeoutMs,
    isDevelopment,
    flags: { ...flags, ...(brokerCredentials !== undefined && { brokerCredentials }) },
    isLoginDiscovered: brokerCredentials !== undefined,
  };
}

/**
 * Returns true if flags, variables, an installation or a running development cluster determine which brokers
 * to use. Otherwise a command would try any broker on this machine.
 */
export function hasExplicitCluster(flags: ConnectionFlags): boolean {
  const { natsUrl, dataDir } = { ...brokerFlagsFromEnv(process.env), ...flags };
  return (natsUrl ?? dataDir ?? findInstallation(flags)) !== undefined || isDevClusterRunningHere();
}

function isDevClusterRunningHere(): boolean {
  return readClusterFile(resolve(DATA_DIR_DEFAULT))?.supervisor !== undefined;
}

/**
 * Returns the broker login that `quorate init` has set up. The login of an installed member is used only
 * while that member's broker is listening, because another cluster may run on this machine while the member
 * is stopped.
 */
async function installationLogin(
  installation: AdminDirectory | InstalledMember | undefined,
  brokerUser: MemberUser,
): Promise<ConnectionFlags | undefined> {
  if (installation === undefined || "login" in installation) return installation?.login;
  const login = memberLogin(installation.dataDir, brokerUser);
  return login && (await isBrokerListening(login.natsUrl)) ? login : undefined;
}

/**
 * Returns the path of the secret with which a broker user logs in to a development cluster. Only the backup
 * user needs a secret there, because it reads the members' state.
 */
function developmentCredentials(dataDir: string, brokerUser: MemberUser): string | undefined {
  const path = serviceCredentialsPath(dataDir);
  return brokerUser === "backup" && existsSync(path) ? path : undefined;
}

async function discoverCluster(
  flags: ConnectionFlags,
  devCluster: ClusterFile | undefined,
): Promise<DiscoveredCluster> {
  const { natsUrl: servers = devCluster?.natsUrl, cluster = devCluster?.cluster } = flags;
  if (servers === undefined) return await discoverLocalCluster(cluster, flags);
  return { servers, cluster: cluster ?? (await findClusterNameAt(servers, flags)) };
}

/**
 * Adds the broker login to the flags. With `--data-dir`, the login comes from that member's data directory.
 * Otherwise it comes from environment variables.
 */
function withBrokerLogin(
  flags: ConnectionFlags,
  env: NodeJS.ProcessEnv,
  brokerUser: MemberUser,
): ConnectionFlags {
  const { dataDir, ...otherFlags } = flags;
  if (dataDir === undefined) return { ...brokerFlagsFromEnv(env), ...flags };
  const memberLoginFlags = memberLogin(resolve(dataDir), brokerUser);
  return memberLoginFlags === undefined ? flags : { ...memberLoginFlags, ...otherFlags };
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

/**
 * Reads the broker connection flags from environment variables. Quorate's services use the same variables.
 */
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
