import { pushAll } from "@quorate/base";
import {
  BROKER_OPTIONS,
  checkLogOutputs,
  clusterNameFromToken,
  ConfigurationError,
  defineOptions,
  flagName,
  isEncryptedUrl,
  unknownVariables,
  pickOptions,
  variableWarnings,
  type Environment,
  type OptionDefinition,
} from "@quorate/options";
import { checkGatewaySettings, ETCD_COMPATIBLE_VERSION } from "@quorate/kv-gateway";
import type { RequestedRole } from "@quorate/lifecycle";
import { checkNodeSettings, checkStartSettings, requestedRoleOf } from "@quorate/raft-node";
import { encryptsPlainUrls, reachableUrls } from "@quorate/broker";
import { hasMemberData, storedCluster, etcdDefaultDirectory } from "@quorate/member-directory";
import { withoutClientVariables } from "./client-variables";
import { readConfigFile } from "./config-file";
import { discoverInitialCluster } from "./dns-discovery";
import { etcdFlag } from "./etcd-flag-table";
import { flagsOfArguments, flagsOfEnvironment, parseEtcdFlags, type GivenFlag } from "./etcd-flags";
import { checkInitialMembers, initialPeerUrls } from "./initial-member-check";
import { unmetSettings, type IgnoredSetting } from "./ignored-settings";
import { checkPeerAccess } from "./peer-access";
import { checkPeerTls } from "./option-checks";
import { MEMBER_OPTIONS } from "./member-option-definitions";
import { natsAccessOf, type NatsAccess } from "./nats-access";

/**
 * The minimum ratio of the election timeout to the heartbeat interval, as in etcd. A single late heartbeat
 * must not cause an election.
 */
const HEARTBEATS_PER_ELECTION_MIN = 5;

const parseOptionValues = defineOptions({
  name: "quorate member",
  description:
    "Runs one member of a cluster as one process: raft-node, gateway and watch-fanout, and a broker of its own. It takes etcd's flags, " +
    "ETCD_* and QUORATE_* variables, or a file (--config-file), which then is all that counts.",
  version: ETCD_COMPATIBLE_VERSION,
  options: MEMBER_OPTIONS,
  check: (options) => {
    const { natsUrl, listenNatsUrl = "off", electionTimeout, heartbeatInterval } = options;
    const problems = checkGatewaySettings(
      options,
      natsUrl === undefined && listenNatsUrl !== "off" ? [listenNatsUrl] : [],
    );
    const duplicateUrls = options.listenClientUrls.filter((url) =>
      options.listenClientHttpUrls?.includes(url),
    );
    if (duplicateUrls.length > 0)
      problems.push(
        `${duplicateUrls.join()} can't be in --listen-client-urls and in --listen-client-http-urls`,
      );
    pushAll(problems, checkNodeSettings(options));
    pushAll(problems, checkPeerTls(options));
    pushAll(problems, checkInitialMembers(options, hasMemberData(options)));
    // The broker would refuse a peer URL with a user and password as a route, and would log that URL,
    // including the password.
    if (natsUrl === undefined && initialPeerUrls(options)?.some((url) => /^https?:.*:.*@/.test(url)))
      problems.push("this member's peer URL can't have a user and a password");
    if (electionTimeout < heartbeatInterval * HEARTBEATS_PER_ELECTION_MIN)
      problems.push(
        `--election-timeout must be at least ${HEARTBEATS_PER_ELECTION_MIN} times --heartbeat-interval`,
      );
    const brokerLoginValues = Object.values(pickOptions(BROKER_OPTIONS, options));
    if (natsUrl === undefined && brokerLoginValues.some((value) => value !== undefined))
      problems.push(
        "--broker-credentials and the other --broker-* flags need --nats-url: a member creates the login for its own broker itself",
      );
    if (natsUrl !== undefined && options.natsClients !== undefined)
      problems.push(
        "--nats-clients is for a member's own broker: the brokers of --nats-url have their own users",
      );
    if (options.listenNatsUrl === "off" && options.natsClients !== undefined)
      problems.push("--nats-clients needs an address for applications, but --listen-nats-url is off");
    pushAll(problems, checkStartSettings(options));
    pushAll(problems, checkLogOutputs(options.logOutputs));
    return problems;
  },
});

export type MemberOptions = ReturnType<typeof parseOptionValues> &
  NatsAccess & {
    /**
     * The cluster's name in NATS subjects and on the brokers. It is the name stored in the data directory. If
     * none is stored, it is derived from `initialClusterToken`.
     */
    readonly cluster: string;
    /**
     * The cluster name that is derived from `--initial-cluster-token`. Only set if the operator gave that
     * flag.
     */
    readonly givenCluster: string | undefined;
    /** `--listen-nats-url`, if it was given. */
    readonly givenNatsUrl: string | undefined;
    /** Whether the operator gave `--listen-peer-urls`. */
    readonly namesPeerUrls: boolean;
    /** The role with which this member asks to join, if the cluster has no member of its name. */
    readonly requestedRole: RequestedRole;
  };

export interface ParsedMemberOptions {
  readonly options: MemberOptions;
  readonly warnings: readonly string[];
  /**
   * True if the operator has not set the broker's own listen address, so that the member may choose a free
   * port.
   */
  readonly choosesNatsPort: boolean;
}

const MEMBER_FLAG_NAMES = new Set(
  Object.entries<OptionDefinition>(MEMBER_OPTIONS).map(([name, { flag }]) => flag ?? flagName(name)),
);
/** The names of the boolean flags, which take no value. */
const SWITCHES = new Set(
  Object.entries(MEMBER_OPTIONS)
    .filter(([, option]) => "default" in option && typeof option.default === "boolean")
    .map(([name]) => flagName(name)),
);

/**
 * The environment variables that still apply when a configuration file is used, unless the file sets the same
 * option.
 *
 * During a rolling upgrade, pods of two Quorate versions share one file. So an option that only one version
 * knows must come from each pod's own variables.
 */
const VARIABLES_KEPT_WITH_FILE = [
  "QUORATE_AUTO_HEAL",
  "QUORATE_BROKER_WAIT_MS",
  "QUORATE_SITE",
  "QUORATE_WITNESS",
  "QUORATE_BACKUP_TARGET",
  "QUORATE_MEMBER_FILES",
  "QUORATE_KUBERNETES_ACCOUNT",
  "QUORATE_DEFAULT_AUTO_COMPACTION_MODE",
];

function isFlag(name: string): boolean {
  return MEMBER_FLAG_NAMES.has(name) || etcdFlag(name) !== undefined || name === "feature-gates";
}

/**
 * Reads the options of a member. If a configuration file is given, they come from that file. Otherwise they
 * come from flags, `QUORATE_*` variables and `ETCD_*` variables, in this order of precedence.
 *
 * @param keepFlag Returns false for a flag to drop. A check can use it to continue without the flags that are
 *   refused.
 * @throws {ConfigurationError} Options are invalid.
 * @throws {InformationRequest} `--help` or `--version` was given.
 */
export function parseMemberOptions(
  argv: readonly string[],
  environment: Environment,
  keepFlag: (flag: GivenFlag) => boolean = () => true,
): ParsedMemberOptions {
  const { env, warnings: clientVariableWarnings } = withoutClientVariables(argv, environment);
  const commandLine = flagsOfArguments(argv, SWITCHES);
  const [positionalArg] = commandLine.rest.filter((arg) => !arg.startsWith("-"));
  if (positionalArg !== undefined)
    throw new ConfigurationError([
      {
        source: "",
        given: positionalArg,
        allowed: "is no flag. Give a switch its value with =, as in --switch=false",
      },
    ]);
  // The separate services call the cluster's name `--cluster`, so that flag is accepted as an alias of
  // `--initial-cluster-token`. The variable QUORATE_CLUSTER is not accepted, because it may be meant for the
  // client commands.
  const commandLineFlags = commandLine.given
    .filter(({ name }) => name !== "config-file")
    .map((flag) => (flag.name === "cluster" ? { ...flag, name: "initial-cluster-token" } : flag));
  const allEtcdVariables = flagsOfEnvironment(env, isFlag);
  const configFile =
    commandLine.given.findLast(({ name }) => name === "config-file")?.value ||
    env["ETCD_CONFIG_FILE"] ||
    env["QUORATE_CONFIG_FILE"];
  const unknownQuorateVariables = unknownVariables(env, [
    ...parseOptionValues.variables,
    "QUORATE_CONFIG_FILE",
  ]);
  const warnings = variableWarnings(
    configFile ? unknownQuorateVariables : [...allEtcdVariables.unknown, ...unknownQuorateVariables],
  );
  const obsoleteCaFlags = flagsOfEnvironment(
    env,
    (name) => name.endsWith("ca-file") && !isFlag(name),
  ).given.map((flag) => ({ ...flag, why: "a member has no such variable. Correct its name, or remove it" }));
  const quorateVariables = quorateVariablesAsFlags(env);
  if (!configFile) {
    const overridingNames = new Set([...commandLineFlags, ...quorateVariables].map(({ name }) => name));
    const etcdVariables = allEtcdVariables.given.filter(({ name }) => !overridingNames.has(name));
    pushAll(warnings, clientVariableWarnings);
    refuseIgnoredSecuritySettings(obsoleteCaFlags.filter(keepFlag), [
      ...etcdVariables,
      ...quorateVariables,
      ...commandLineFlags,
    ]);
    return resolveOptions(
      [...etcdVariables, ...commandLineFlags].filter(keepFlag),
      commandLine.rest,
      env,
      warnings,
    );
  }
  const { flags: fileFlags, ignored: ignoredFileSettings } = readConfigFile(configFile, isFlag);
  const flagsOverriddenByFile = [...commandLineFlags, ...allEtcdVariables.given, ...quorateVariables]
    .filter(({ source }) => !VARIABLES_KEPT_WITH_FILE.includes(source))
    .map((flag) => ({
      ...flag,
      why: `only the configuration file counts. Move the setting into ${configFile}, or remove it`,
    }));
  refuseIgnoredSecuritySettings(
    [...ignoredFileSettings, ...flagsOverriddenByFile, ...obsoleteCaFlags].filter(keepFlag),
    fileFlags,
  );
  if (ignoredFileSettings.length > 0)
    warnings.push(`${configFile} has unknown settings without an effect: ${sourcesOf(ignoredFileSettings)}`);
  if (flagsOverriddenByFile.length > 0)
    warnings.push(
      `only the configuration file ${configFile} counts, so these have no effect: ${sourcesOf(flagsOverriddenByFile)}`,
    );
  const keptVariables = Object.fromEntries(
    VARIABLES_KEPT_WITH_FILE.map((variable) => [variable, env[variable]]),
  );
  return resolveOptions(fileFlags.filter(keepFlag), commandLine.rest, keptVariables, warnings);
}

function refuseIgnoredSecuritySettings(
  ignored: readonly IgnoredSetting[],
  effectiveFlags: readonly GivenFlag[],
): void {
  const problems = unmetSettings(ignored, effectiveFlags);
  if (problems.length > 0) throw new ConfigurationError(problems);
}

function sourcesOf(flags: readonly GivenFlag[]): string {
  return flags.map(({ source }) => source).join(", ");
}

function resolveOptions(
  flags: readonly GivenFlag[],
  otherArgs: readonly string[],
  env: Environment,
  warnings: readonly string[],
): ParsedMemberOptions {
  const valueOf = (name: string): string | undefined => flags.findLast((flag) => flag.name === name)?.value;
  const name = valueOf("name") || env["QUORATE_NAME"];
  const dataDir = valueOf("data-dir") || env["QUORATE_DATA_DIR"];
  const hasToken = Boolean(valueOf("initial-cluster-token") || env["QUORATE_INITIAL_CLUSTER_TOKEN"]);
  const translatedFlags = parseEtcdFlags(flags, {
    switches: SWITCHES,
    hasData: hasMemberData({ name: name || MEMBER_OPTIONS.name.default, dataDir: dataDir || undefined }),
  });
  const parsedOptions = parseOptionValues([...translatedFlags.args, ...otherArgs], env);
  const options = {
    ...parsedOptions,
    ...(parsedOptions.join !== undefined && ({ initialClusterState: "existing", autoHeal: true } as const)),
    initialCluster: parsedOptions.initialCluster ?? discoveredInitialMembers(parsedOptions),
    namesPeerUrls: Boolean(valueOf("listen-peer-urls") || env["QUORATE_LISTEN_PEER_URLS"]),
  };
  const accessProblems = options.natsUrl === undefined ? checkPeerAccess(options) : [];
  if (accessProblems.length > 0)
    throw new ConfigurationError(
      accessProblems.map((problemText) => ({ source: "", given: undefined, allowed: problemText })),
    );
  return {
    options: {
      ...options,
      initialAdvertisePeerUrls:
        (hasMemberData(options) ? undefined : initialPeerUrls(options)) ??
        options.initialAdvertisePeerUrls ??
        reachableUrls(options.listenPeerUrls),
      advertiseClientUrls: options.advertiseClientUrls ?? reachableUrls(options.listenClientUrls),
      dataDir: options.dataDir ?? etcdDefaultDirectory(options.name),
      requestedRole: requestedRoleOf(options),
      ...natsAccessOf(options),
      givenNatsUrl: options.listenNatsUrl,
      cluster: storedCluster(options) ?? clusterNameFromToken(options.initialClusterToken),
      givenCluster: hasToken ? clusterNameFromToken(options.initialClusterToken) : undefined,
    },
    choosesNatsPort: !options.listenNatsUrl?.startsWith("nats:") && options.natsUrl === undefined,
    warnings: [...warnings, ...translatedFlags.warnings, ...peerCertificateWarnings(options)],
  };
}

/** Looks up the initial members in DNS, if `--discovery-srv` is given and the member has no data yet. */
function discoveredInitialMembers(options: ReturnType<typeof parseOptionValues>): string | undefined {
  const { name, discoverySrv: domain, discoverySrvName: service } = options;
  if (domain === undefined || hasMemberData(options)) return undefined;
  const advertisedPeerUrls = options.initialAdvertisePeerUrls ?? reachableUrls(options.listenPeerUrls);
  return discoverInitialCluster({ domain, service, name, advertisedPeerUrls });
}

/**
 * Returns a warning for each peer certificate flag that has no effect. The flags for client-facing
 * certificates are checked by the gateway.
 */
function peerCertificateWarnings(options: ReturnType<typeof parseOptionValues>): string[] {
  const warnings: string[] = [];
  if (options.peerAutoTls && options.peerCertFile !== undefined)
    warnings.push("--peer-auto-tls has no effect: --peer-cert-file is given");
  if (options.peerCertFile !== undefined && !options.listenPeerUrls.some(isEncryptedUrl))
    warnings.push(
      encryptsPlainUrls(options)
        ? "--listen-peer-urls are http://, but connections between members are encrypted, since --peer-cert-file, --peer-key-file and --peer-trusted-ca-file are given"
        : "--peer-cert-file has no effect: all --listen-peer-urls are without TLS",
    );
  return warnings;
}

/** Returns the `QUORATE_*` variables that set an option of a member. */
function quorateVariablesAsFlags(env: Environment): GivenFlag[] {
  return Object.entries(env).flatMap(([source, value]) => {
    const name = /^QUORATE_(.+)$/.exec(source)?.[1]?.toLowerCase().replaceAll("_", "-");
    return value && name !== undefined && MEMBER_FLAG_NAMES.has(name) ? [{ source, name, value }] : [];
  });
}
