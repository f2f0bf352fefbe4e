/**
 * Decides which cluster a command means, and how it logs in. The first of these that is there wins:
 *
 * 1. `--endpoints`
 * 2. the flags for a broker, or `--data-dir`
 * 3. the variables `QUORATE_*` for a broker
 * 4. a development cluster that runs here
 * 5. `admin/env.sh` of `quorate init`, or `ETCDCTL_ENDPOINTS` alone
 * 6. the member that `quorate init` has set up on this machine
 * 7. a stopped development cluster, and then any broker on this machine
 *
 * Some commands need a broker. They pass over client addresses that come from a variable.
 */
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { localCredentials, memberLogin, type MemberUser } from "@quorate/member";
import { durationMsOf, withEtcdctlVariables } from "../endpoints/endpoint-settings";
import { CommandError, usageError } from "../terminal/command-error";
import { flagOf } from "../terminal/command-name";
import type { ClusterAddress, ConnectionFlags } from "./cluster-address";
import { DATA_DIR_DEFAULT, readClusterFile, serviceCredentialsPath, type ClusterFile } from "./cluster-file";
import { adminDirectory, readableMember, type AdminDirectory, type InstalledMember } from "./installation";
import { clusterAt, isListening, localCluster, type FoundCluster } from "./local-cluster";

const TIMEOUT_SECONDS = 5;

/**
 * Returns the flags for a client address, completed by etcdctl's variables, or `undefined` if the cluster is reached through a broker.
 * `ETCDCTL_ENDPOINTS` comes late, because people set it for a whole session, often to a cluster that matters more.
 *
 * @throws {CommandError} A flag that needs `--endpoints` stands without it.
 */
export function endpointFlagsOf(
  given: ConnectionFlags,
  env: NodeJS.ProcessEnv,
  isDevelopmentRunning = runsDevelopmentCluster,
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

/** Returns what `quorate init` has set up for the cluster that the flags mean. @throws {CommandError} `admin/` is gone or corrupt. */
export function installationOf(
  given: ConnectionFlags,
  env = process.env,
): AdminDirectory | InstalledMember | undefined {
  if (given.endpoints !== undefined) return adminDirectory(env, given.endpoints);
  if (given.dataDir !== undefined) {
    const member = readableMember();
    return member?.dataDir === resolve(given.dataDir) ? member : undefined;
  }
  const { natsUrl, cluster } = { ...brokerFlagsOf(env), ...given };
  const development = runsDevelopmentCluster() ? readClusterFile(resolve(DATA_DIR_DEFAULT)) : undefined;
  if (
    natsUrl !== undefined ||
    (development !== undefined && (cluster ?? development.cluster) === development.cluster)
  )
    return undefined;
  return [adminDirectory(env), readableMember()].find(
    (one) => one && one.cluster === (cluster ?? one.cluster),
  );
}

/**
 * Returns the address of the cluster's brokers. With `--data-dir`, variables don't count.
 *
 * @param user Whose secret is taken from a member's data directory.
 * @throws {CommandError} `--data-dir` has no development cluster, `--timeout` is invalid, or `--endpoints` is given.
 */
export async function clusterAddressOf(
  given: ConnectionFlags,
  user: MemberUser = "admin",
): Promise<ClusterAddress> {
  const installation = given.dataDir === undefined ? installationOf(given) : undefined;
  if (given.endpoints !== undefined && installation === undefined)
    throw usageError(
      "This command reaches the cluster only through a broker. Give --nats-url in place of --endpoints.",
    );
  const variables = given.endpoints === undefined ? process.env : {};
  const flags = { ...(await loginAt(installation, user)), ...brokerLoginOf(given, variables, user) };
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

/** Returns true if the user has chosen a cluster's brokers in some way. Otherwise a command would try any broker on this machine. */
export function choosesCluster(given: ConnectionFlags): boolean {
  const { natsUrl, dataDir } = { ...brokerFlagsOf(process.env), ...given };
  return (natsUrl ?? dataDir ?? installationOf(given)) !== undefined || runsDevelopmentCluster();
}

function runsDevelopmentCluster(): boolean {
  return readClusterFile(resolve(DATA_DIR_DEFAULT))?.supervisor !== undefined;
}

/** While the installed member is stopped, another cluster may run on its machine. */
async function loginAt(
  installation: AdminDirectory | InstalledMember | undefined,
  user: MemberUser,
): Promise<ConnectionFlags | undefined> {
  if (installation === undefined || "login" in installation) return installation?.login;
  const login = memberLogin(installation.dataDir, user);
  return login && (await isListening(login.natsUrl)) ? login : undefined;
}

/** The broker of a development cluster wants a secret only for reading the state of members. */
function developmentCredentials(dataDir: string, user: MemberUser): string | undefined {
  const path = serviceCredentialsPath(dataDir);
  return user === "backup" && existsSync(path) ? path : undefined;
}

async function foundCluster(flags: ConnectionFlags, running: ClusterFile | undefined): Promise<FoundCluster> {
  const { natsUrl: servers = running?.natsUrl, cluster = running?.cluster } = flags;
  if (servers === undefined) return await localCluster(cluster, flags);
  return { servers, cluster: cluster ?? (await clusterAt(servers, flags)) };
}

/** Completes the flags by the login that a member's directory holds, or without `--data-dir` by the variables. */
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

/** Returns the longest wait for a response, in milliseconds. @throws {CommandError} */
export function timeoutOf({ timeout, commandTimeout }: ConnectionFlags): number {
  if (timeout === undefined && commandTimeout !== undefined)
    return durationMsOf("--command-timeout", commandTimeout);
  const seconds = timeout === undefined ? TIMEOUT_SECONDS : Number(timeout.replace(/s$/, ""));
  if (!(seconds > 0)) throw usageError(`--timeout "${timeout ?? ""}" is not a number of seconds.`);
  return seconds * 1000;
}
