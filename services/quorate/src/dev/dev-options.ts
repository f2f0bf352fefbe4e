import { isServerAddress } from "@quorate/base";
import { resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { ConfigurationError } from "@quorate/options";
import { EVENT_PREFIX_FORM, isEventPrefix } from "@quorate/protocol";
import { usageError } from "../terminal/command-error";
import { DATA_DIR_DEFAULT } from "../connection/cluster-file";
import { parseNodeOptions } from "@quorate/raft-node";
import { parseWholeNumber } from "../terminal/whole-number";

/** The flags of `quorate dev`, before they are parsed and validated. */
export interface DevFlags {
  /** The number of members. */
  readonly members?: string;
  readonly gateways?: string;
  readonly fanouts?: string;
  /** How many applied log entries a member keeps for members that lag. */
  readonly logKeepEntries?: string;
  readonly eventSubjects?: string;
  readonly eventPrefixes?: string;
  readonly clientUrls?: string;
  readonly dataDir?: string;
  readonly natsUrl?: string;
  readonly brokerPort?: string;
  /** True if every client may use every NATS subject of the broker. */
  readonly openBroker?: boolean;
  readonly cluster?: string;
  readonly quotaBackendBytes?: string;
  /** How the NOSPACE alarm ends: "auto" or "manual". */
  readonly alarmClear?: string;
  readonly autoCompactionMode?: string;
  readonly autoCompactionRetention?: string;
  /**
   * "on" or "off": whether a member with lost or corrupt data replaces itself. `true` if the flag has no
   * value.
   */
  readonly autoHeal?: string | true;
  readonly ballastBytes?: string;
  readonly memoryLimit?: string;
  /** How often the members' hashes are compared. */
  readonly corruptCheckTime?: string;
  /** The time in which a member reads all its data once, to find corruption. */
  readonly scrubInterval?: string;
  /**
   * The address of the witness. `true` if the flag has no value: the witness is then a directory in
   * `--data-dir`.
   */
  readonly witness?: string | true;
  readonly backupTarget?: string;
  readonly backupSchedule?: string;
  /** True to empty the data directory first. */
  readonly fresh?: boolean;
  /** True to run the cluster in the background. */
  readonly detach?: boolean;
  /** True to show the log lines of all processes in the terminal. */
  readonly logs?: boolean;
  /** True if this process is the background supervisor that `--detach` started. */
  readonly supervised?: boolean;
}

/** Whether each change of a key is also published as a plain NATS message. */
export type EventSubjects = "on" | "off";

/** Options of the cluster's backup agent. */
export interface BackupPlan {
  /** Where the backups are stored: an absolute path, or a URL. */
  readonly target: string;
  /** The cron schedule of incremental backups. If it is `undefined`, the backup agent's default applies. */
  readonly schedule: string | undefined;
}

export interface DevOptions {
  /**
   * The number of members. If it is `undefined`, an existing cluster keeps its number, and a new cluster gets 3.
   */
  readonly members: number | undefined;
  /** The client address of each gateway. */
  readonly clientUrls: readonly string[];
  /** The number of `watch-fanout` processes. */
  readonly fanouts: number;
  /** Whether the `watch-fanout` processes also publish each change of a key as a plain NATS message. */
  readonly eventSubjects: EventSubjects;
  /**
   * Comma-separated key prefixes. Only changes of keys with these prefixes are published as plain NATS
   * messages.
   */
  readonly eventPrefixes?: string | undefined;
  /** The absolute path of the cluster's data directory. */
  readonly dataDir: string;
  /**
   * The address of a broker that is already running. If it is `undefined`, `quorate dev` starts its own
   * broker.
   */
  readonly natsUrl: string | undefined;
  /**
   * The port of the broker that `quorate dev` starts. Default: 4222 if that port is free, and otherwise any
   * free port.
   */
  readonly brokerPort: number | undefined;
  /** True if every client may use every subject of the broker that `quorate dev` starts. */
  readonly openBroker: boolean;
  /**
   * The cluster's name. If it is `undefined`, an existing cluster keeps its name, and a new cluster is called
   * "dev".
   */
  readonly cluster: string | undefined;
  /** Whether a member with lost or corrupt data replaces itself. */
  readonly autoHeal: boolean;
  /** Further flags for every raft-node. */
  readonly nodeFlags: Readonly<Record<string, string>>;
  /** The options of the backup agent, or `undefined` if the cluster runs no backup agent. */
  readonly backups: BackupPlan | undefined;
  /** Whether the data directory is emptied first. */
  readonly fresh: boolean;
  /** Whether the cluster runs in the background. */
  readonly detach: boolean;
  /** Whether the terminal shows the log lines of all processes. */
  readonly logs: boolean;
}

const FIRST_CLIENT_PORT = 2379;
const PORT_MAX = 65_535;
const MEMBERS_MAX = 7;
const GATEWAYS_MAX = 16;
const FANOUTS_DEFAULT = 1;
const FANOUTS_MAX = 16;
/**
 * Dummy values for the flags that the raft-node's option parser requires, so that the other flags can be
 * validated early. The real values are chosen later.
 */
const PLACEHOLDER_MEMBER_FLAGS = "--name=n --cluster=c --data-dir=.".split(" ");
/**
 * The default size of each member's ballast file, which reserves disk space. It is an eighth of the
 * raft-node's own default, because all members share the disk of a developer's machine.
 */
const BALLAST_BYTES_DEFAULT = 8 * 1024 * 1024;

/**
 * Parses the flags of `quorate dev`.
 *
 * @throws {CommandError} An option is invalid, or contradicts another.
 */
export function parseDevOptions(flags: DevFlags): DevOptions {
  if (flags.cluster !== undefined && !/^[A-Za-z0-9_-]{1,64}$/.test(flags.cluster)) {
    throw usageError(
      `--cluster "${flags.cluster}" is not a valid name. Use 1 to 64 letters, digits, "_" and "-".`,
    );
  }
  if (flags.natsUrl !== undefined) checkNatsUrl(flags.natsUrl);
  if (flags.natsUrl !== undefined && flags.brokerPort !== undefined)
    throw usageError(
      "--broker-port is for a new broker, and --nats-url for one that runs already. Give only one of them.",
    );
  return {
    members:
      flags.members === undefined
        ? undefined
        : parseWholeNumber("--members", flags.members, { min: 1, max: MEMBERS_MAX }),
    clientUrls: parseClientUrls(flags),
    fanouts:
      flags.fanouts === undefined
        ? FANOUTS_DEFAULT
        : parseWholeNumber("--fanouts", flags.fanouts, { min: 1, max: FANOUTS_MAX }),
    eventSubjects: parseEventSubjects(flags),
    eventPrefixes: parseEventPrefixes(flags),
    dataDir: resolve(flags.dataDir ?? DATA_DIR_DEFAULT),
    natsUrl: flags.natsUrl,
    brokerPort:
      flags.brokerPort === undefined
        ? undefined
        : parseWholeNumber("--broker-port", flags.brokerPort, { min: 1, max: PORT_MAX }),
    openBroker: flags.openBroker ?? false,
    cluster: flags.cluster,
    autoHeal: parseAutoHeal(flags),
    nodeFlags: parseNodeFlags(flags),
    backups: parseBackupPlan(flags),
    fresh: flags.fresh ?? false,
    detach: flags.detach ?? false,
    logs: flags.logs ?? false,
  };
}

/** Returns the directory that stores the witness if `--witness` is given without an address. */
export function localWitnessDirectory(dataDir: string): string {
  return resolve(dataDir, "witness");
}

function parseAutoHeal({ autoHeal = true }: DevFlags): boolean {
  if (autoHeal === true || autoHeal === "on" || autoHeal === "off") return autoHeal !== "off";
  throw usageError(`--auto-heal is on or off, not "${autoHeal}".`);
}

/**
 * Returns the flags for the raft-nodes. They are validated here, so that the user gets one error and not one
 * from each member.
 *
 * @throws {CommandError} A flag is invalid.
 */
function parseNodeFlags(flags: DevFlags): Record<string, string> {
  const { alarmClear, autoCompactionMode, autoCompactionRetention } = flags;
  // `quorate dev` defaults to the compaction mode "space", except in two cases in which etcd's default mode
  // applies:
  // - A retention is given without a mode. That means "periodic", as in etcd.
  // - `--alarm-clear manual` is given. That flag is meant for trying out how etcd behaves with a full store.
  const usesEtcdCompactionDefault = autoCompactionRetention !== undefined || alarmClear === "manual";
  const nodeFlags = Object.entries({
    "quota-backend-bytes": flags.quotaBackendBytes,
    "alarm-clear": alarmClear,
    "auto-compaction-mode": autoCompactionMode ?? (usesEtcdCompactionDefault ? undefined : "space"),
    "auto-compaction-retention": autoCompactionRetention,
    "snapshot-catchup-entries": flags.logKeepEntries,
    "ballast-bytes": flags.ballastBytes ?? `${BALLAST_BYTES_DEFAULT}`,
    "memory-limit": flags.memoryLimit,
    "corrupt-check-time": flags.corruptCheckTime,
    "scrub-interval": flags.scrubInterval,
    witness:
      flags.witness === true
        ? pathToFileURL(localWitnessDirectory(flags.dataDir ?? DATA_DIR_DEFAULT)).href
        : flags.witness,
  }).filter((flag): flag is [string, string] => flag[1] !== undefined);
  try {
    parseNodeOptions(
      [...PLACEHOLDER_MEMBER_FLAGS, ...nodeFlags.map(([flag, value]) => `--${flag}=${value}`)],
      {},
    );
  } catch (error) {
    throw error instanceof ConfigurationError ? usageError(toDevFlagNames(error.message).split("\n")) : error;
  }
  return Object.fromEntries(nodeFlags);
}

/** Replaces raft-node flag names in a text with their names in `quorate dev`. Only one flag differs. */
export function toDevFlagNames(text: string): string {
  return text.replace("--snapshot-catchup-entries", "--log-keep-entries");
}

function parseBackupPlan({ backupTarget, backupSchedule }: DevFlags): BackupPlan | undefined {
  if (backupTarget === undefined) {
    if (backupSchedule === undefined) return undefined;
    throw usageError("--backup-schedule needs --backup-target, the place for the backups.");
  }
  const isUrl = /^[a-z0-9]+:\/\//.test(backupTarget);
  return { target: isUrl ? backupTarget : resolve(backupTarget), schedule: backupSchedule };
}

function parseEventPrefixes({ eventPrefixes, eventSubjects }: DevFlags): string | undefined {
  if (eventPrefixes === undefined) return undefined;
  if (eventSubjects === "off")
    throw usageError("--event-prefixes publishes changes, but --event-subjects is off.");
  const invalidPrefix = eventPrefixes.split(",").find((prefix) => !isEventPrefix(prefix.trim()));
  if (invalidPrefix !== undefined)
    throw usageError(`--event-prefixes "${invalidPrefix}" is not ${EVENT_PREFIX_FORM}.`);
  return eventPrefixes;
}

/**
 * Parses `--event-subjects`. It is on by default, unlike in production: a developer wants to see the events,
 * and the broker's load doesn't matter.
 */
function parseEventSubjects({ eventSubjects = "on" }: DevFlags): EventSubjects {
  if (eventSubjects === "on" || eventSubjects === "off") return eventSubjects;
  throw usageError(`--event-subjects is on or off, not "${eventSubjects}".`);
}

function parseClientUrls(flags: DevFlags): string[] {
  const gatewayCount =
    flags.gateways === undefined
      ? undefined
      : parseWholeNumber("--gateways", flags.gateways, { min: 1, max: GATEWAYS_MAX });
  if (flags.clientUrls === undefined) {
    return Array.from(
      { length: gatewayCount ?? 1 },
      (_, index) => `http://127.0.0.1:${FIRST_CLIENT_PORT + index}`,
    );
  }
  const urls = flags.clientUrls.split(",").map((url) => parseClientUrl(url.trim()));
  if (gatewayCount !== undefined && gatewayCount !== urls.length) {
    throw usageError(
      `--gateways ${gatewayCount} needs as many --client-urls, but ${urls.length} were given.`,
    );
  }
  if (new Set(urls).size < urls.length) throw usageError("--client-urls names an address twice.");
  return urls;
}

function parseClientUrl(text: string): string {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (url?.protocol !== "http:" || url.port === "" || url.pathname !== "/") {
    throw usageError(`--client-urls: "${text}" is not like http://127.0.0.1:2379.`);
  }
  return url.origin;
}

function checkNatsUrl(text: string): void {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (url === undefined || !["nats:", "tls:"].includes(url.protocol) || !isServerAddress(text)) {
    throw usageError("--nats-url is not like nats://127.0.0.1:4222.");
  }
}
