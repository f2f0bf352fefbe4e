import { mkdirSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { hexId, parseHexId, messageOf } from "@quorate/base";
import { BrokerAccessError, loginOf } from "@quorate/transport-nats";
import { parseClusterName, Subjects, type BrokerRole, type ClusterName } from "@quorate/wire";
import { Command } from "commander";
import { CommandError, usageError } from "../../terminal/command-error";
import { brokerUsersText, type BrokerLogin, keepOrWriteCredentials } from "@quorate/broker";

interface Flags extends Partial<Record<UserKind["flag"], string>> {
  readonly cluster: string;
  readonly out: string;
  readonly anyClient?: boolean;
}

/** The kind of users that a flag names. */
interface UserKind {
  readonly flag: "nodes" | "members" | "gateways" | "fanouts" | "clients" | "admins" | "backups";
  readonly roles: readonly BrokerRole[];
  readonly hasMember?: boolean;
}

const KINDS: readonly UserKind[] = [
  { flag: "nodes", roles: ["node"], hasMember: true },
  { flag: "members", roles: ["node", "gateway", "fanout", "client"], hasMember: true },
  { flag: "gateways", roles: ["gateway"] },
  { flag: "fanouts", roles: ["fanout"] },
  { flag: "clients", roles: ["client"] },
  { flag: "admins", roles: ["admin"] },
  { flag: "backups", roles: ["backup"] },
];

type PlannedLogin = Omit<BrokerLogin, "publicKey">;

/** `quorate broker-config`: writes users and permissions for brokers, and a secret for each user. */
export function brokerConfigCommand(): Command {
  return new Command("broker-config")
    .description("write users and permissions for the brokers of a cluster, and the secrets of its processes")
    .requiredOption("--cluster <name>", "the cluster's name")
    .requiredOption(
      "--out <dir>",
      "directory for permissions.conf and for the secrets (credentials/); existing secrets are kept",
    )
    .option(
      "--nodes <list>",
      "raft-nodes: NAME=ID,NAME=ID with their --member-id; NAME=* for --auto-heal, which draws new ids",
    )
    .option(
      "--members <list>",
      "quorate member processes that use these brokers: NAME=ID,... as member list shows",
    )
    .option("--gateways <names>", "kv-gateways: NAME,NAME")
    .option("--fanouts <names>", "watch-fanouts")
    .option("--clients <names>", "applications")
    .option("--admins <names>", "operators: they may change members and alarms as well")
    .option("--backups <names>", "backup agents")
    .option("--any-client", "accept clients without credentials as applications")
    .action((flags: Flags) => {
      process.stdout.write(writeBrokerConfig(flags));
    });
}

/** Writes the files. @returns The text to print. @throws {CommandError} A flag is invalid, or a file can't be used. */
function writeBrokerConfig(flags: Flags): string {
  const cluster = clusterNameOf(flags.cluster);
  const out = resolve(flags.out);
  const planned = plannedLogins(flags);
  mkdirSync(out, { recursive: true });
  let logins: readonly BrokerLogin[];
  try {
    logins = planned.map((login) => ({
      ...login,
      publicKey: keepOrWriteCredentials(join(out, "credentials", `${login.name}.nkey`)),
    }));
    const text = permissionsFileText({ cluster, logins, allowsAnonymous: flags.anyClient ?? false });
    writeFileSync(join(out, "permissions.conf"), text);
  } catch (cause) {
    if (cause instanceof BrokerAccessError) throw new CommandError(`${cause.message}.`, 1, { cause });
    throw cause;
  }
  const secrets = logins.map(
    (login) =>
      `${join(out, "credentials", login.name)}.nkey: --broker-credentials of ${login.name}${inboxNote(login, cluster)}\n`,
  );
  return `${join(out, "permissions.conf")}: include it in the configuration of every broker, then reload (nats-server --signal reload)\n${secrets.join("")}`;
}

/** Our own programs find their inbox by themselves. */
function inboxNote({ roles, publicKey }: BrokerLogin, cluster: ClusterName): string {
  if (!roles.every((role) => role === "client" || role === "admin")) return "";
  return `; other NATS clients need the inbox prefix ${new Subjects(cluster).inbox(loginOf(publicKey))}`;
}

export function permissionsFileText(users: Parameters<typeof brokerUsersText>[0]): string {
  return (
    "# Who may do what on the brokers of a cluster, for nats-server 2.9 and newer. Written by `quorate broker-config`: to change it,\n" +
    "# run that again. Keys are public ones; the secrets belong to the processes. Everything that is not allowed here is denied.\n" +
    brokerUsersText(users)
  );
}

/** Returns the users that the flags name. @throws {CommandError} A name is invalid or given twice. */
export function plannedLogins(flags: Partial<Flags>): PlannedLogin[] {
  const planned = KINDS.flatMap(({ flag, roles, hasMember }) => {
    const list = flags[flag];
    if (list === undefined) return [];
    return list.split(",").map((given) => {
      const [, name = "", id = ""] = /^([A-Za-z0-9_.-]{1,64})(?:=([0-9a-fA-F]{1,16}|\*))?$/.exec(given) ?? [];
      if (name === "" || (id !== "") !== (hasMember === true))
        throw usageError(
          `--${flag} "${given}" is not ${hasMember === true ? "NAME=ID with a hexadecimal id or *" : "a name"}.`,
        );
      // The kind is part of the name, because a node and a gateway may both be called n1.
      const login = { name: `${flag.slice(0, -1)}-${name}`, roles };
      return id === "" ? login : { ...login, member: id === "*" ? id : hexId(parseHexId(id)) };
    });
  });
  if (planned.length === 0)
    throw usageError("No users are named. Give --nodes, --gateways, --fanouts and so on.");
  const doubled = planned.find(({ name }, at) => planned.findIndex((other) => other.name === name) < at);
  if (doubled !== undefined) throw usageError(`${doubled.name} is named twice.`);
  return planned;
}

function clusterNameOf(text: string): ReturnType<typeof parseClusterName> {
  try {
    return parseClusterName(text);
  } catch (cause) {
    throw new CommandError(messageOf(cause), 2, { cause });
  }
}
