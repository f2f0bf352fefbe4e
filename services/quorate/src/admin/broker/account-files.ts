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
  /** The NATS account of the cluster. */
  readonly account?: string;
  /** Applications in other NATS accounts, as a list of `ACCOUNT=USER`. */
  readonly importers?: string;
  /** If true, clients without credentials are accepted as applications. */
  readonly anyClient?: boolean;
}

/** A file that `quorate broker-config` writes. */
export interface WrittenFile {
  readonly name: string;
  readonly text: string;
  /** The instruction that tells the operator what to do with the file. */
  readonly instruction: string;
  /** If true, only the file's owner may read it. */
  readonly isSecret?: boolean;
}

const ACCOUNT_NAME_PATTERN = /^[A-Za-z0-9_-]{1,64}$/;
const USER_NKEY_PATTERN = /^U[A-Z2-7]{55}$/;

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
  if (!ACCOUNT_NAME_PATTERN.test(account))
    throw usageError(`--account "${account}" is not 1 to 64 letters, digits, _ and -.`);
  if (anyClient === true) throw usageError("--any-client is for brokers without accounts.");
  const importingUsers = (importers?.split(",") ?? []).map((entry) => {
    const [, accountName = "", user = ""] = /^([^=]*)=([^\s:]{1,64})$/.exec(entry) ?? [];
    if (!ACCOUNT_NAME_PATTERN.test(accountName))
      throw usageError(`--importers "${entry}" is not ACCOUNT=USER.`);
    if (accountName === account)
      throw usageError(
        `--importers: ${accountName} is the cluster's own account. Its applications are --clients.`,
      );
    return {
      name: accountName,
      login: USER_NKEY_PATTERN.test(user) ? inboxTokenForKey(user) : inboxTokenForUser(user),
    };
  });
  return [...Map.groupBy(importingUsers, ({ name }) => name)].map(([name, accountUsers]) => ({
    name,
    inboxTokens: accountUsers.map(({ login }) => login),
  }));
}

/**
 * Returns one broker configuration file for each NATS account. If `nsc` manages the accounts, returns a
 * single file that lists the stream exports and imports instead.
 *
 * @throws {CommandError} Only some of the users are managed by `nsc`.
 */
export function accountFiles(
  clusterAccount: {
    readonly cluster: ClusterName;
    readonly name: string;
    readonly logins: readonly BrokerLogin[];
  },
  importers: readonly ImportingAccount[],
): WrittenFile[] {
  const serverInboxTokens = clusterAccount.logins.filter(servesApplications).map(inboxTokenOf);
  const streams = importers.flatMap((importer) =>
    accountStreams({ ...clusterAccount, serverInboxTokens }, importer),
  );
  const loginsWithoutJwt = clusterAccount.logins.filter((login) => !("isSigned" in login && login.isSigned));
  if (loginsWithoutJwt.length === 0)
    return [streamsFile({ ...clusterAccount, serverInboxTokens }, importers)];
  if (loginsWithoutJwt.length < clusterAccount.logins.length)
    throw usageError(
      `Other users are of nsc, so ${loginsWithoutJwt.map(({ name }) => `${name}.creds`).join(", ")} must be in credentials/, too.`,
    );
  const accountFile = (name: string, account: string, usersText: string): WrittenFile => ({
    name,
    text: `# Part of the account ${account}, for the cluster ${clusterAccount.cluster}. Written by \`quorate broker-config\`: to change it, run that again.\n${usersText}${formatExportsAndImports(account, streams)}`,
    instruction: `include it in the account ${account} of every broker, then reload (nats-server --signal reload)`,
  });
  return [
    accountFile(
      "permissions.conf",
      clusterAccount.name,
      formatAccountUsers(clusterAccount.cluster, clusterAccount.logins),
    ),
    ...importers.map(({ name }) => accountFile(`account-${name}.conf`, name, "")),
  ];
}

export function servesApplications({ roles }: PlannedLogin): boolean {
  return roles.includes("gateway") || roles.includes("fanout");
}

/** Returns the file that lists the stream exports and imports, for NATS accounts that `nsc` manages. */
export function streamsFile(
  clusterAccount: ClusterAccount,
  importers: readonly ImportingAccount[],
): WrittenFile {
  const streams = importers.flatMap((importer) => accountStreams(clusterAccount, importer));
  return {
    name: "streams.txt",
    text: streams.map(({ from, to, subject }) => `${from} ${to} ${subject}\n`).join(""),
    instruction:
      "each line is FROM TO SUBJECT: with nsc, let FROM export this stream privately, and TO import it",
  };
}
