import { existsSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { hexId, parseHexId, messageOf } from "@quorate/base";
import { BrokerAccessError, readBrokerIdentity, type BrokerIdentity } from "@quorate/transport-nats";
import { Subjects, type BrokerRole } from "@quorate/wire";
import { Command } from "commander";
import { CommandError, usageError } from "../../terminal/command-error";
import {
  formatBrokerUsers,
  type BrokerLogin,
  inboxTokenOf,
  writeSecretList,
  readEventPrefixes,
  writeEventPrefixes,
  type ImportingAccount,
  type PlannedLogin,
  findSecretPath,
  formatExportsAndImports,
  writeNewCredentials,
} from "@quorate/broker";
import {
  type ClusterName,
  EVENT_PREFIX_FORM,
  eventPrefixBytes,
  hasAnyPrefix,
  isEventPrefix,
  parseClusterName,
} from "@quorate/protocol";
import { parseRepeatedListFlag } from "../../terminal/repeated-list";
import {
  accountFiles,
  importingAccounts,
  servesApplications,
  streamsFile,
  type AccountFlags,
  type WrittenFile,
} from "./account-files";
import { jwtUsers, nscScript, usersFile } from "./operator-files";
import { hasOwnOperator, signUsers } from "./own-operator";
import {
  eventPrefixesByName,
  narrowedUsers,
  removedPrincipals,
  replacedSecrets,
  describeWidenedRights,
  readWrittenRights,
  type Rights,
} from "./written-rights";

interface BrokerConfigFlags extends Partial<Record<UserKind["flag"], string>>, AccountFlags {
  readonly cluster: string;
  /** The output directory. */
  readonly out: string;
  /** Which user receives the events of which keys, as a list of `NAME=PREFIX`. */
  readonly events?: string;
  readonly operatorMode?: boolean;
  readonly ownOperator?: boolean;
  /**
   * If true, members with `--nats-clients` accept the administrators as well as the applications. Only
   * `quorate init` sets this.
   */
  readonly admitsAdmins?: boolean;
}

interface BrokerUser extends PlannedLogin {
  /** The path of the user's credentials file. */
  readonly secret: string;
  /** The subject token in the names of this user's inboxes. */
  readonly inbox: string;
}

/** All users and accounts that get access to the cluster. */
interface BrokerAccessPlan {
  readonly cluster: ClusterName;
  readonly users: readonly BrokerUser[];
  readonly accounts: readonly ImportingAccount[];
  /** The key prefixes whose events clients without credentials may receive. `undefined` means all events. */
  readonly anonymousEventPrefixes: readonly Uint8Array[] | undefined;
}

/**
 * The NATS operator that signs the users' JWTs in operator mode: one that `nsc` manages, or one that this
 * command creates.
 */
interface Operator {
  readonly kind: "nsc" | "own";
  readonly account: string;
}

/** A kind of broker user, with the flag that lists such users. */
interface UserKind {
  readonly flag: "nodes" | "members" | "gateways" | "fanouts" | "clients" | "admins" | "backups";
  readonly roles: readonly BrokerRole[];
  /** True if such a user acts as a cluster member, and so can be limited to one member id. */
  readonly hasMember?: boolean;
}

const USER_KINDS: readonly UserKind[] = [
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
      "raft-nodes: NAME,NAME. NAME=ID limits a user to one --member-id, which rules out --auto-heal",
      parseRepeatedListFlag,
    )
    .option(
      "--members <list>",
      "quorate member processes that use these brokers: NAME,NAME, where members may share a name. NAME=ID limits a user to one member id",
      parseRepeatedListFlag,
    )
    .option("--gateways <names>", "kv-gateways: NAME,NAME", parseRepeatedListFlag)
    .option("--fanouts <names>", "watch-fanouts", parseRepeatedListFlag)
    .option("--clients <names>", "applications", parseRepeatedListFlag)
    .option(
      "--admins <names>",
      "operators: they may change members and alarms as well",
      parseRepeatedListFlag,
    )
    .option("--backups <names>", "backup agents", parseRepeatedListFlag)
    .option("--any-client", "accept clients without credentials as applications")
    .option("--account <name>", "write the users for this account of the brokers")
    .option(
      "--operator-mode",
      "for brokers with an operator: write the permissions for each user's JWT, and a script for nsc",
    )
    .option(
      "--own-operator",
      "operator mode without nsc, for new brokers: make an operator and the account, and sign the users",
    )
    .option(
      "--importers <list>",
      "applications in other accounts: ACCOUNT=USER,... with a user's name or public key",
      parseRepeatedListFlag,
    )
    .option(
      "--events <list>",
      "who hears which changes: NAME=PREFIX,... with a client, admin or account. Users who are not named hear no changes. Later runs keep the list, until you give --events all",
      (value: string, earlier: string | undefined) =>
        value === "all" || earlier === "all" ? value : parseRepeatedListFlag(value, earlier),
    )
    .action((flags: BrokerConfigFlags) => {
      process.stdout.write(writeBrokerConfig(flags, (line) => void process.stderr.write(`${line}\n`)));
    });
}

/**
 * Writes the broker configuration and the users' secrets.
 *
 * @param warn Receives warnings, such as which settings were kept from the last run, and which users gained
 *   permissions.
 * @returns The text to print.
 * @throws {CommandError} A flag is invalid, or a file can't be used.
 */
export function writeBrokerConfig(flags: BrokerConfigFlags, warn: (line: string) => void): string {
  const cluster = parseClusterFlag(flags.cluster);
  const outDir = resolve(flags.out);
  const credentialsDir = join(outDir, "credentials");
  const logins = plannedLogins(flags);
  const accounts = importingAccounts(flags);
  const operator = chooseOperator(flags, outDir);
  const applications = logins.filter(isApplication);
  const previousRunRights = readWrittenRights(outDir, flags.account);
  const previousEventPrefixesOf =
    flags.events === undefined
      ? prefixesOfLastRun(previousRunRights, credentialsDir, applications)
      : undefined;
  const eventReceiverNames = [...applications.map(nameWithoutKind), ...accounts.map(({ name }) => name)];
  const eventPrefixesOf =
    previousEventPrefixesOf ??
    parseEventsFlag(flags.events === "all" ? undefined : flags.events, eventReceiverNames);
  const eventPrefixBytesOf = (name: string): Uint8Array[] | undefined =>
    eventPrefixesOf(name)?.map(eventPrefixBytes);
  // Whether an earlier run has probably created a secret for this user. That is so if the last run's files
  // list the user. If those files are missing, an existing credentials directory is the only sign of an
  // earlier run. Users of `nsc` are excluded, because `nsc` stores their keys itself.
  const mayHaveSecret = (name: string): boolean =>
    operator?.kind !== "nsc" && (previousRunRights?.has(name) ?? existsSync(credentialsDir));
  const secretPath = (name: string): string =>
    operator === undefined ? findSecretPath(credentialsDir, name) : join(credentialsDir, `${name}.creds`);
  const usersWithMissingSecret = logins
    .map(({ name }) => name)
    .filter((name) => mayHaveSecret(name) && !existsSync(secretPath(name)));
  mkdirSync(credentialsDir, { recursive: true, mode: 0o700 });
  const users = logins.map((login): BrokerUser => ({
    ...login,
    ...(operator === undefined
      ? readOrCreateSecret(credentialsDir, login.name)
      : plannedCreds(credentialsDir, login.name)),
    ...(isApplication(login) && { eventPrefixes: eventPrefixBytesOf(nameWithoutKind(login)) }),
  }));
  const inboxTokens = [
    ...users.map(({ inbox }) => inbox),
    ...accounts.flatMap((account) => account.inboxTokens),
  ];
  const duplicateToken = inboxTokens.find((token, index) => inboxTokens.indexOf(token) < index);
  if (duplicateToken !== undefined)
    throw usageError(`The user ${duplicateToken} is given twice. Each needs an inbox of its own.`);
  for (const login of applications)
    writeEventPrefixes(credentialsDir, login.name, eventPrefixesOf(nameWithoutKind(login)));
  const accessPlan: BrokerAccessPlan = {
    cluster,
    users,
    accounts: accounts.map((account) => ({ ...account, eventPrefixes: eventPrefixBytesOf(account.name) })),
    anonymousEventPrefixes: eventPrefixBytesOf(""),
  };
  const files =
    operator === undefined
      ? configurationFiles(accessPlan, flags)
      : operatorFiles(accessPlan, operator, outDir, warn);
  for (const { name, text, isSecret } of files) {
    const path = join(outDir, name);
    if (isSecret === true) rmSync(path, { force: true }); // overwriting would keep the old file's permissions
    writeFileSync(path, text, isSecret === true ? { mode: 0o600 } : {});
  }
  if (previousEventPrefixesOf !== undefined)
    warn("Kept --events of the last run. --events all lets everybody hear all changes.");
  const newRights = readWrittenRights(outDir, flags.account)!;
  const usersWithNewSecret =
    previousRunRights === undefined
      ? []
      : replacedSecrets(previousRunRights, newRights).map(({ principal }) => principal);
  for (const user of new Set([...usersWithMissingSecret, ...usersWithNewSecret]))
    warn(
      `New secret for ${user}. Copy ${secretPath(user)} to its process before you reload the brokers, because the old one stops working then.`,
    );
  if (previousRunRights !== undefined) {
    for (const line of describeWidenedRights(previousRunRights, newRights)) warn(line);
    for (const user of operator?.kind === "nsc" ? narrowedUsers(previousRunRights, newRights) : [])
      warn(
        `The old JWT of ${user} keeps its permissions. Before you run nsc-users.sh, revoke it: nsc delete user --account ${flags.account} --name ${cluster}-${user} --revoke && nsc push --account ${flags.account}`,
      );
    for (const principal of removedPrincipals(previousRunRights, newRights)) {
      warn(`No longer admitted: ${principal}.`);
      // Empty the configuration file of a removed account. If that file still had imports, the broker would
      // reject the reload, and all removed users would keep their access.
      const accountFilePath = join(outDir, `${principal}.conf`);
      if (principal.startsWith("account-") && existsSync(accountFilePath))
        writeFileSync(accountFilePath, formatExportsAndImports(principal, []));
    }
  }
  const userNames = logins.map(({ name }) => name);
  for (const path of writeSecretList(
    credentialsDir,
    userNames,
    [...(previousRunRights?.keys() ?? [])],
    flags.admitsAdmins,
  ))
    warn(`${path} is now listed as removed. Copy all of credentials/ to each member with --nats-clients.`);
  const inboxHint = (token: string): string =>
    `other NATS clients need the inbox prefix ${new Subjects(cluster).inbox(token)}`;
  return [
    ...files.map(({ name, instruction }) => `${join(outDir, name)}: ${instruction}`),
    ...users.map(
      (login) =>
        `${login.secret}: --broker-credentials of ${login.name}${isApplication(login) ? `; ${inboxHint(login.inbox)}` : ""}`,
    ),
    ...accounts.flatMap(({ name, inboxTokens: accountInboxTokens }) =>
      accountInboxTokens.map((token) => `${token} of ${name} keeps its secret; ${inboxHint(token)}`),
    ),
    "",
  ].join("\n");
}

/**
 * Returns the NATS operator, or `undefined` outside operator mode. If an earlier run created an operator,
 * that operator is used even without `--own-operator`. Otherwise a run without the flag could report a user
 * as removed, while the user's JWT stayed valid.
 */
function chooseOperator(
  { operatorMode, ownOperator, account, importers }: BrokerConfigFlags,
  outDir: string,
): Operator | undefined {
  const usesOwnOperator = ownOperator === true || hasOwnOperator(outDir);
  if (!usesOwnOperator && operatorMode !== true) return undefined;
  if (account === undefined) throw usageError("Operator mode needs --account, the account of the cluster.");
  if (usesOwnOperator && importers !== undefined)
    throw usageError(
      "--own-operator makes no other accounts. Name the applications in --clients, not in --importers.",
    );
  return { kind: usesOwnOperator ? "own" : "nsc", account };
}

/** Returns the files for brokers whose configuration lists the users. */
function configurationFiles(
  { cluster, users, accounts, anonymousEventPrefixes }: BrokerAccessPlan,
  flags: BrokerConfigFlags,
): WrittenFile[] {
  const logins = users.map((user): BrokerLogin => ({ ...user, ...readOrCreateIdentity(user.secret) }));
  const files =
    flags.account === undefined
      ? [
          {
            name: "permissions.conf",
            text: permissionsFileText({
              cluster,
              logins,
              allowsAnonymous: flags.anyClient ?? false,
              anonymousEventPrefixes,
            }),
            instruction:
              "include it in the configuration of every broker, then reload (nats-server --signal reload)",
          },
        ]
      : accountFiles({ cluster, name: flags.account, logins }, accounts);
  const hasPasswords = logins.some((login) => "password" in login);
  return files.map((file) => ({ ...file, isSecret: hasPasswords && file.name === "permissions.conf" }));
}

/**
 * Returns the files for brokers in operator mode. The file with the users' permissions must be written last,
 * because the next run reads the previous permissions from the newest file.
 */
function operatorFiles(
  { cluster, users, accounts }: BrokerAccessPlan,
  { kind, account }: Operator,
  outDir: string,
  warn: (line: string) => void,
): WrittenFile[] {
  const permissions = jwtUsers(cluster, users);
  if (kind === "own") return [signUsers(outDir, account, permissions, warn), usersFile(permissions)];
  const serverInboxTokens = users.filter(servesApplications).map(({ inbox }) => inbox);
  return [
    nscScript(cluster, account, permissions),
    streamsFile({ cluster, name: account, serverInboxTokens }, accounts),
    usersFile(permissions),
  ];
}

function readOrCreateSecret(directory: string, name: string): Pick<BrokerUser, "secret" | "inbox"> {
  const secretPath = findSecretPath(directory, name);
  return { secret: secretPath, inbox: inboxTokenOf(readOrCreateIdentity(secretPath)) };
}

/**
 * Returns a user's `.creds` path and inbox token. A new user has no key yet, so the inbox is named after the
 * user. An existing user keeps the same inbox, because a running process may be subscribed to it.
 */
function plannedCreds(directory: string, name: string): Pick<BrokerUser, "secret" | "inbox"> {
  const credsPath = join(directory, `${name}.creds`);
  return {
    secret: credsPath,
    inbox: existsSync(credsPath) ? inboxTokenOf(readOrCreateIdentity(credsPath)) : name.replaceAll(".", "_"),
  };
}

/** Returns the identity in a secret file. Writes a new secret if the file doesn't exist. */
function readOrCreateIdentity(path: string): BrokerIdentity {
  try {
    return existsSync(path) ? readBrokerIdentity(path) : { publicKey: writeNewCredentials(path) };
  } catch (cause) {
    if (cause instanceof BrokerAccessError) throw new CommandError(`${cause.message}.`, 1, { cause });
    throw cause;
  }
}

function isApplication({ roles }: PlannedLogin): boolean {
  return roles.every((role) => role === "client" || role === "admin");
}

/** Returns a user's name as it was given in the flag: `app` for `client-app`. */
function nameWithoutKind({ name }: PlannedLogin): string {
  return name.slice(name.indexOf("-") + 1);
}

/**
 * Recovers the `--events` setting of the last run. Returns a function that maps a user or account name to the
 * key prefixes whose events it may receive; a new name gets no prefixes. Returns `undefined` if the last run
 * had no `--events`.
 */
function prefixesOfLastRun(
  previousRights: Rights | undefined,
  directory: string,
  applications: readonly PlannedLogin[],
): ((name: string) => string[] | undefined) | undefined {
  const prefixesByName = eventPrefixesByName(previousRights);
  // The prefixes are also recorded in the credentials directory, so they are found even if permissions.conf
  // was moved to the brokers.
  for (const login of applications) {
    const recordedPrefixes = readEventPrefixes(directory, login.name);
    if (recordedPrefixes !== undefined) prefixesByName.set(nameWithoutKind(login), recordedPrefixes);
  }
  if ([...prefixesByName.values()].every((prefixes) => prefixes === undefined)) return undefined;
  return (name) => (prefixesByName.has(name) ? prefixesByName.get(name) : []);
}

/**
 * Parses `--events`.
 *
 * @returns A function that maps a user or account name to the key prefixes whose events it may receive. A
 *   prefix that is covered by a shorter prefix is dropped, because an account would otherwise get those
 *   events twice.
 */
function parseEventsFlag(
  list: string | undefined,
  names: readonly string[],
): (name: string) => string[] | undefined {
  const namePrefixPairs = list?.split(",").map((entry) => {
    const [, name = "", prefix = ""] = /^([^=]*)=(.*)$/s.exec(entry) ?? [];
    if (!isEventPrefix(prefix))
      throw usageError(`--events "${entry}" is not NAME=PREFIX with ${EVENT_PREFIX_FORM}.`);
    if (!names.includes(name))
      throw usageError(`--events: ${name} is none of --clients and --admins, and no account of --importers.`);
    return { name, prefix, bytes: eventPrefixBytes(prefix) };
  });
  return (name) =>
    namePrefixPairs
      ?.filter((pair) => pair.name === name)
      .sort((a, b) => a.bytes.length - b.bytes.length)
      .filter(
        ({ bytes }, index, all) =>
          !hasAnyPrefix(
            all.slice(0, index).map((shorter) => shorter.bytes),
            bytes,
          ),
      )
      .map(({ prefix }) => prefix);
}

export function permissionsFileText(users: Parameters<typeof formatBrokerUsers>[0]): string {
  return (
    "# Who may do what on the brokers of a cluster, for nats-server 2.9 and newer. Written by `quorate broker-config`: to change it,\n" +
    "# run that again. Keys are public ones; the secrets belong to the processes. Everything that is not allowed here is denied.\n" +
    formatBrokerUsers(users)
  );
}

/**
 * Returns the users that the flags name.
 *
 * @throws {CommandError} A name is invalid or given twice.
 */
export function plannedLogins(flags: Partial<BrokerConfigFlags>): PlannedLogin[] {
  const logins = USER_KINDS.flatMap(({ flag, roles, hasMember }) => {
    const list = flags[flag];
    if (list === undefined) return [];
    return list.split(",").map((entry) => {
      const [, name = "", memberId = hasMember === true ? "*" : ""] =
        /^([A-Za-z0-9_.-]{1,64})(?:=([0-9a-fA-F]{1,16}|\*))?$/.exec(entry) ?? [];
      if (name === "" || (memberId !== "") !== (hasMember === true))
        throw usageError(
          `--${flag} "${entry}" is not ${hasMember === true ? "a name, or NAME=ID with a hexadecimal id" : "a name"}.`,
        );
      // The user name starts with the kind of process, because a raft-node and a gateway may both be called
      // n1.
      const login = { name: `${flag.slice(0, -1)}-${name}`, roles };
      return memberId === ""
        ? login
        : { ...login, member: memberId === "*" ? memberId : hexId(parseHexId(memberId)) };
    });
  });
  if (logins.length === 0)
    throw usageError("No users are named. Give --nodes, --gateways, --fanouts and so on.");
  const duplicate = logins.find(
    ({ name }, index) => logins.findIndex((other) => other.name === name) < index,
  );
  if (duplicate !== undefined) throw usageError(`${duplicate.name} is named twice.`);
  return logins;
}

export function parseClusterFlag(text: string): ClusterName {
  try {
    return parseClusterName(text);
  } catch (cause) {
    throw new CommandError(messageOf(cause), 2, { cause });
  }
}
