import {
  accountStreams,
  formatAccountUsers,
  inboxTokenOf,
  formatExportsAndImports,
  type BrokerLogin,
  type ClusterAccount,
  type ImportingAccount,
  type PlannedLogin,
} from "@quorate/broker";
import type { ClusterName } from "@quorate/protocol";
import { inboxTokenForKey, inboxTokenForUser } from "@quorate/transport-nats";
import { usageError } from "../../terminal/command-error";

export interface AccountFlags {
  readonly account?: string;
  readonly importers?: string;
  readonly anyClient?: boolean;
}

export interface WrittenFile {
  readonly name: string;
  readonly text: string;
  /** The instruction that tells the operator what to do with the file. */
  readonly instruction: string;
  readonly isSecret?: boolean;
}

const ACCOUNT = /^[A-Za-z0-9_-]{1,64}$/;
const PUBLIC_KEY = /^U[A-Z2-7]{55}$/;

/**
 * Returns the accounts that `--importers` names.
 *
 * @throws {CommandError} The flags are invalid.
 */
export function importingAccounts({ account, importers, anyClient }: AccountFlags): ImportingAccount[] {
  if (account === undefined) {
    if (importers === undefined) return [];
    throw usageError("--importers needs --account, the account of the cluster.");
  }
  if (!ACCOUNT.test(account))
    throw usageError(`--account "${account}" is not 1 to 64 letters, digits, _ and -.`);
  if (anyClient === true) throw usageError("--any-client is for brokers without accounts.");
  const users = (importers?.split(",") ?? []).map((entry) => {
    const [, name = "", user = ""] = /^([^=]*)=([^\s:]{1,64})$/.exec(entry) ?? [];
    if (!ACCOUNT.test(name)) throw usageError(`--importers "${entry}" is not ACCOUNT=USER.`);
    if (name === account)
      throw usageError(`--importers: ${name} is the cluster's own account. Its applications are --clients.`);
    return { name, login: PUBLIC_KEY.test(user) ? inboxTokenForKey(user) : inboxTokenForUser(user) };
  });
  return [...Map.groupBy(users, ({ name }) => name)].map(([name, accountUsers]) => ({
    name,
    inboxTokens: accountUsers.map(({ login }) => login),
  }));
}

/**
 * Returns one file for the configuration block of each account. If `nsc` manages the accounts, returns one
 * list of streams instead.
 *
 * @throws {CommandError} Only some of the users are managed by `nsc`.
 */
export function accountFiles(
  clusterAccount: {
    readonly cluster: ClusterName;
    readonly name: string;
    readonly logins: readonly BrokerLogin[];
  },
  others: readonly ImportingAccount[],
): WrittenFile[] {
  const servers = clusterAccount.logins.filter(servesApplications).map(inboxTokenOf);
  const streams = others.flatMap((other) =>
    accountStreams({ ...clusterAccount, serverInboxTokens: servers }, other),
  );
  const unsigned = clusterAccount.logins.filter((login) => !("isSigned" in login && login.isSigned));
  if (unsigned.length === 0) return [streamsFile({ ...clusterAccount, serverInboxTokens: servers }, others)];
  if (unsigned.length < clusterAccount.logins.length)
    throw usageError(
      `Other users are of nsc, so ${unsigned.map(({ name }) => `${name}.creds`).join(", ")} must be in credentials/, too.`,
    );
  const accountFile = (name: string, account: string, users: string): WrittenFile => ({
    name,
    text: `# Part of the account ${account}, for the cluster ${clusterAccount.cluster}. Written by \`quorate broker-config\`: to change it, run that again.\n${users}${formatExportsAndImports(account, streams)}`,
    instruction: `include it in the account ${account} of every broker, then reload (nats-server --signal reload)`,
  });
  return [
    accountFile(
      "permissions.conf",
      clusterAccount.name,
      formatAccountUsers(clusterAccount.cluster, clusterAccount.logins),
    ),
    ...others.map(({ name }) => accountFile(`account-${name}.conf`, name, "")),
  ];
}

export function servesApplications({ roles }: PlannedLogin): boolean {
  return roles.includes("gateway") || roles.includes("fanout");
}

/** Returns the list of the exports and imports, for accounts that `nsc` keeps. */
export function streamsFile(
  clusterAccount: ClusterAccount,
  others: readonly ImportingAccount[],
): WrittenFile {
  const streams = others.flatMap((other) => accountStreams(clusterAccount, other));
  return {
    name: "streams.txt",
    text: streams.map(({ from, to, subject }) => `${from} ${to} ${subject}\n`).join(""),
    instruction:
      "each line is FROM TO SUBJECT: with nsc, let FROM export this stream privately, and TO import it",
  };
}
