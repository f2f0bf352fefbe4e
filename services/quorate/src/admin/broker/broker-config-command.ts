import { existsSync, rmSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { hexId, parseHexId, messageOf } from "@quorate/base";
import { BrokerAccessError, identityIn, type BrokerIdentity } from "@quorate/transport-nats";
import { Subjects, type BrokerRole } from "@quorate/wire";
import { Command } from "commander";
import { CommandError, usageError } from "../../terminal/command-error";
import {
  brokerUsersText,
  type BrokerLogin,
  inboxTokenOf,
  listApplications,
  notedPrefixes,
  noteHeardPrefixes,
  type PlannedLogin,
  secretPathOf,
  streamsText,
  writeNewCredentials,
} from "@quorate/broker";
import {
  EVENT_PREFIX_FORM,
  eventPrefixBytes,
  isBelowAny,
  isEventPrefix,
  parseClusterName,
} from "@quorate/protocol";
import { accountFiles, importingAccounts, type AccountFlags } from "./account-files";
import { heardIn, removals, replacedSecrets, widenings, writtenRights, type Rights } from "./written-rights";

interface Flags extends Partial<Record<UserKind["flag"], string>>, AccountFlags {
  readonly cluster: string;
  readonly out: string;
  readonly events?: string;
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

/** `quorate broker-config`: writes users and permissions for brokers, and a secret for each user. */
export function brokerConfigCommand(): Command {
  return new Command("broker-config")
    .description("write users and permissions for the brokers of a cluster, and the secrets of its processes")
    .requiredOption("--cluster <name>", "the cluster's name")
    .requiredOption(
      "--out <dir>",
      "directory for permissions.conf and for the secrets (credentials/); existing secrets are kept, also as NAME.creds or NAME.password",
    )
    .option(
      "--nodes <list>",
      "raft-nodes: NAME=ID,NAME=ID with their --member-id; NAME=* for --auto-heal, which draws new ids",
    )
    .option(
      "--members <list>",
      "quorate member processes that use these brokers: NAME=ID,... as member list shows, or NAME=* for any number of them, also with --auto-heal",
    )
    .option("--gateways <names>", "kv-gateways: NAME,NAME")
    .option("--fanouts <names>", "watch-fanouts")
    .option("--clients <names>", "applications")
    .option("--admins <names>", "operators: they may change members and alarms as well")
    .option("--backups <names>", "backup agents")
    .option("--any-client", "accept clients without credentials as applications")
    .option("--account <name>", "write the users for this account of the brokers")
    .option(
      "--importers <list>",
      "applications in other accounts: ACCOUNT=USER,... with a user's name or public key",
    )
    .option(
      "--events <list>",
      "who hears which changes: NAME=PREFIX,... with a client, admin or account. Users who are not named hear no changes. Later runs keep the list, until you give --events all",
    )
    .action((flags: Flags) => {
      process.stdout.write(writeBrokerConfig(flags, (line) => void process.stderr.write(`${line}\n`)));
    });
}

/**
 * Writes the files.
 *
 * @param warn Hears what is kept of the last run, and who may do more than before.
 * @returns The text to print.
 * @throws {CommandError} A flag is invalid, or a file can't be used.
 */
export function writeBrokerConfig(flags: Flags, warn: (line: string) => void): string {
  const cluster = clusterNameOf(flags.cluster);
  const out = resolve(flags.out);
  const folder = join(out, "credentials");
  const planned = plannedLogins(flags);
  const accounts = importingAccounts(flags);
  const applications = planned.filter(isApplication);
  const before = writtenRights(out, flags.account);
  const kept = flags.events === undefined ? keptPrefixes(before, folder, applications) : undefined;
  const names = [...applications.map(givenName), ...accounts.map(({ name }) => name)];
  const heardBy = kept ?? heardPrefixes(flags.events === "all" ? undefined : flags.events, names);
  const hears = (name: string): Uint8Array[] | undefined => heardBy(name)?.map(eventPrefixBytes);
  const logins = planned.map((login): BrokerLogin => ({
    ...login,
    ...identityOf(secretPathOf(folder, login.name)),
    ...(isApplication(login) && { hears: hears(givenName(login)) }),
  }));
  const tokens = [...logins.map(inboxTokenOf), ...accounts.flatMap((account) => account.logins)];
  const shared = tokens.find((token, at) => tokens.indexOf(token) < at);
  if (shared !== undefined)
    throw usageError(`The user ${shared} is given twice. Each needs an inbox of its own.`);
  for (const login of applications) noteHeardPrefixes(folder, login.name, heardBy(givenName(login)));
  const files =
    flags.account === undefined
      ? [
          {
            name: "permissions.conf",
            text: permissionsFileText({
              cluster,
              logins,
              allowsAnonymous: flags.anyClient ?? false,
              anonymousHears: hears(""),
            }),
            use: "include it in the configuration of every broker, then reload (nats-server --signal reload)",
          },
        ]
      : accountFiles(
          { cluster, name: flags.account, logins },
          accounts.map((account) => ({ ...account, hears: hears(account.name) })),
        );
  for (const { name, text } of files) {
    const path = join(out, name);
    const hasPasswords = name === "permissions.conf" && logins.some((login) => "password" in login);
    if (hasPasswords) rmSync(path, { force: true }); // an existing file would keep its mode
    writeFileSync(path, text, hasPasswords ? { mode: 0o600 } : {});
  }
  if (kept !== undefined)
    warn("Kept --events of the last run. --events all lets everybody hear all changes.");
  if (before !== undefined) {
    const after = writtenRights(out, flags.account)!;
    for (const { who } of replacedSecrets(before, after))
      warn(
        `New secret for ${who}. The old one works until the files are copied and the brokers are reloaded.`,
      );
    for (const line of widenings(before, after)) warn(line);
    for (const who of removals(before, after)) {
      warn(`No longer admitted: ${who}.`);
      // With a removed account's old imports, a broker refuses the reload, and everybody keeps their access.
      const imports = join(out, `${who}.conf`);
      if (who.startsWith("account-") && existsSync(imports)) writeFileSync(imports, streamsText(who, []));
    }
  }
  const users = planned.map(({ name }) => name);
  for (const path of listApplications(folder, users, [...(before?.keys() ?? [])]))
    warn(
      `${path} is now listed as removed. Copy all of credentials/ to each member with --nats-clients. At a member of an earlier release, delete this secret and restart the member.`,
    );
  const inbox = (token: string): string =>
    `other NATS clients need the inbox prefix ${new Subjects(cluster).inbox(token)}`;
  return [
    ...files.map(({ name, use }) => `${join(out, name)}: ${use}`),
    ...logins.map(
      (login) =>
        `${secretPathOf(folder, login.name)}: --broker-credentials of ${login.name}${isApplication(login) ? `; ${inbox(inboxTokenOf(login))}` : ""}`,
    ),
    ...accounts.flatMap(({ name, logins }) =>
      logins.map((token) => `${token} of ${name} keeps its secret; ${inbox(token)}`),
    ),
    "",
  ].join("\n");
}

/** Writes a new secret if there is none. */
function identityOf(path: string): BrokerIdentity {
  try {
    return existsSync(path) ? identityIn(path) : { publicKey: writeNewCredentials(path) };
  } catch (cause) {
    if (cause instanceof BrokerAccessError) throw new CommandError(`${cause.message}.`, 1, { cause });
    throw cause;
  }
}

function isApplication({ roles }: PlannedLogin): boolean {
  return roles.every((role) => role === "client" || role === "admin");
}

/** The name without its kind. */
function givenName({ name }: PlannedLogin): string {
  return name.slice(name.indexOf("-") + 1);
}

/** Returns the prefixes that the last run let a name hear, and none for a new name. `undefined`: that run had no `--events`. */
function keptPrefixes(
  before: Rights | undefined,
  folder: string,
  applications: readonly PlannedLogin[],
): ((name: string) => string[] | undefined) | undefined {
  const heard = heardIn(before);
  // The notes stay with the secrets, also if permissions.conf was moved to the brokers.
  for (const login of applications) {
    const noted = notedPrefixes(folder, login.name);
    if (noted !== undefined) heard.set(givenName(login), noted);
  }
  if ([...heard.values()].every((prefixes) => prefixes === undefined)) return undefined;
  return (name) => (heard.has(name) ? heard.get(name) : []);
}

/** @returns The prefixes that a name may hear. None lies below another, because an account would get such a change twice. */
function heardPrefixes(
  list: string | undefined,
  names: readonly string[],
): (name: string) => string[] | undefined {
  const pairs = list?.split(",").map((given) => {
    const [, name = "", prefix = ""] = /^([^=]*)=(.*)$/s.exec(given) ?? [];
    if (!isEventPrefix(prefix))
      throw usageError(`--events "${given}" is not NAME=PREFIX with ${EVENT_PREFIX_FORM}.`);
    if (!names.includes(name))
      throw usageError(`--events: ${name} is none of --clients and --admins, and no account of --importers.`);
    return { name, prefix, bytes: eventPrefixBytes(prefix) };
  });
  return (name) =>
    pairs
      ?.filter((pair) => pair.name === name)
      .sort((one, other) => one.bytes.length - other.bytes.length)
      .filter(
        ({ bytes }, at, all) =>
          !isBelowAny(
            all.slice(0, at).map((shorter) => shorter.bytes),
            bytes,
          ),
      )
      .map(({ prefix }) => prefix);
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
