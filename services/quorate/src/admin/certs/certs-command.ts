import { isIP } from "node:net";
import { resolve, join } from "node:path";
import { Command } from "commander";
import { CommandError, usageError } from "../../terminal/command-error";
import { parseRepeatedListFlag } from "../../terminal/repeated-list";
import { CertificateDirectory, type CertificateOwner } from "./certificate-directory";
import { shellQuote } from "../../terminal/command-name";
import { parseWholeNumber } from "../../terminal/whole-number";

interface DirectoryFlags {
  readonly dir: string;
}

interface CreateFlags extends DirectoryFlags {
  /** One `NAME=HOST,HOST` for each member. */
  readonly member: readonly string[];
  readonly clients?: string;
  /** How many days the new certificates are valid. */
  readonly days: string;
  /** How many days the new CAs are valid. */
  readonly caDays: string;
}

export const DEFAULT_CERTIFICATE_DAYS = "365";
export const DEFAULT_CA_DAYS = "3650";
const VALIDITY_DAYS_RANGE = { min: 1, max: 36_500 };
const MEMBER_OR_CLIENT_NAME_PATTERN = /^[A-Za-z0-9_][A-Za-z0-9_.@-]{0,63}$/;
const HOST_PATTERN = /^(?:\*\.)?[A-Za-z0-9_]([A-Za-z0-9_.-]{0,251}[A-Za-z0-9])?$/;
const INIT_CLUSTER_HINT =
  "If quorate init made the cluster, run it again, and then each machine's install.sh.";
const CA_KEYS_NOTICE =
  "For development and small clusters: the keys of the CAs are in DIR/authorities, without a password. Keep them off the members.";

/** `quorate certs`: makes CAs, and certificates for members and clients. */
export function certsCommand(): Command {
  return new Command("certs")
    .description("make and renew certificates for a development or small cluster")
    .addHelpText("after", `\n${CA_KEYS_NOTICE}`)
    .addCommand(createCommand())
    .addCommand(renewCommand())
    .addCommand(renewAuthorityCommand())
    .addCommand(revokeCommand());
}

function createCommand(): Command {
  return withDirOption(new Command("create"))
    .description("make certificates, and the CAs that sign them; existing ones are kept")
    .option(
      "--member <name=hosts>",
      "a member with its host names and addresses: NAME=HOST,HOST; repeat it for each member",
      (value: string, others: readonly string[]) => [...others, value],
      [],
    )
    .option(
      "--clients <names>",
      "clients: NAME,NAME. A name is also that of the user in etcd",
      parseRepeatedListFlag,
    )
    .option("--days <days>", "how long new certificates are valid", DEFAULT_CERTIFICATE_DAYS)
    .option("--ca-days <days>", "how long a new CA is valid", DEFAULT_CA_DAYS)
    .action((flags: CreateFlags) => {
      const validityDays = parseWholeNumber("--days", flags.days, VALIDITY_DAYS_RANGE);
      const caValidityDays = parseWholeNumber("--ca-days", flags.caDays, VALIDITY_DAYS_RANGE);
      const owners = plannedOwners(flags);
      const directory = new CertificateDirectory(flags.dir);
      for (const owner of owners) checkHosts(owner, directory);
      if (directory.createAuthorities(caValidityDays))
        print(`${flags.dir}/authorities: new CAs. ${CA_KEYS_NOTICE}`);
      for (const owner of owners) {
        const alreadyExists = directory.has(owner);
        if (!alreadyExists) directory.issue(owner, validityDays);
        print(
          `\n# ${directory.directoryOf(owner)}: ${alreadyExists ? "kept; quorate certs renew replaces it" : "new"}`,
        );
        print(optionsText(owner, directory.directoryOf(owner)).trimEnd());
      }
    });
}

function renewCommand(): Command {
  return withDirOption(new Command("renew"))
    .description("replace the certificates and keys of members and clients, by new ones for the same hosts")
    .argument("[names...]", "names of members and clients; default: all")
    .option("--days <days>", "how long the new certificates are valid", DEFAULT_CERTIFICATE_DAYS)
    .action((names: readonly string[], flags: DirectoryFlags & { readonly days: string }) => {
      const validityDays = parseWholeNumber("--days", flags.days, VALIDITY_DAYS_RANGE);
      const directory = openExistingDirectory(flags);
      for (const name of names) requireOwnersNamed(name, directory.owners);
      for (const owner of directory.owners.filter(({ name }) => names.length === 0 || names.includes(name))) {
        directory.issue(owner, validityDays);
        print(`${directory.directoryOf(owner)}: renewed`);
      }
      print(
        `Copy the directories to their machines. Members use replaced files without a restart. ${INIT_CLUSTER_HINT}`,
      );
    });
}

function renewAuthorityCommand(): Command {
  return withDirOption(new Command("renew-ca"))
    .description(
      "replace the CAs in three steps: this command, `quorate certs renew`, and this command with --finish. Copy all directories to their machines after each step",
    )
    .option("--finish", "stop trusting the old CAs")
    .option("--ca-days <days>", "how long the new CAs are valid", DEFAULT_CA_DAYS)
    .action((flags: DirectoryFlags & { readonly finish?: boolean; readonly caDays: string }) => {
      const directory = openExistingDirectory(flags);
      if (flags.finish === true) {
        directory.finishCaRotation();
        return print("Only the new CAs are trusted. Copy the directories to their machines.");
      }
      directory.beginCaRotation(parseWholeNumber("--ca-days", flags.caDays, VALIDITY_DAYS_RANGE));
      print(
        "Old and new CAs are trusted. Copy the directories to their machines, then run quorate certs renew, copy them again, and end with " +
          "quorate certs renew-ca --finish.",
      );
    });
}

function revokeCommand(): Command {
  return withDirOption(new Command("revoke"))
    .description("revoke all certificates that clients have got so far, and remove their directories")
    .argument("<clients...>")
    .action((names: readonly string[], flags: DirectoryFlags) => {
      const directory = openExistingDirectory(flags);
      for (const name of names)
        if (requireOwnersNamed(name, directory.owners).every(({ kind }) => kind === "members"))
          throw new CommandError(
            `${name} is a member. To shut out a member, remove it from the cluster and replace the CAs: quorate certs renew-ca.`,
          );
      for (const name of names) directory.revoke(name);
      print(
        `Copy revoked.crl to the members. It takes effect without a restart, if their --client-crl-file names it. ${INIT_CLUSTER_HINT}`,
      );
    });
}

function withDirOption(command: Command): Command {
  return command.option("--dir <dir>", "directory of the certificates", "certs");
}

function openExistingDirectory({ dir }: DirectoryFlags): CertificateDirectory {
  const directory = new CertificateDirectory(dir);
  directory.ensureExists();
  return directory;
}

/**
 * Returns the member and the client that have this name. A member and a client may share a name.
 *
 * @throws {CommandError} There is neither.
 */
function requireOwnersNamed(name: string, owners: readonly CertificateOwner[]): readonly CertificateOwner[] {
  const matches = owners.filter((owner) => owner.name === name);
  if (matches.length > 0) return matches;
  throw usageError(`No member and no client is called ${name}.`);
}

/**
 * Returns the members and clients that the flags name.
 *
 * @throws {CommandError} A flag is invalid.
 */
export function plannedOwners(flags: Pick<CreateFlags, "member" | "clients">): readonly CertificateOwner[] {
  const members = flags.member.map((entry) => {
    const [, name = "", hostList = ""] = /^([^=]*)=(.*)$/.exec(entry) ?? [];
    const hosts = hostList.split(",").map((host) => host.replace(/^\[(.*)\]$/, "$1"));
    if (
      !MEMBER_OR_CLIENT_NAME_PATTERN.test(name) ||
      !hosts.every((host) => isIP(host) > 0 || HOST_PATTERN.test(host))
    )
      throw usageError(`--member "${entry}" is not NAME=HOST,HOST with host names or IP addresses.`);
    return { kind: "members" as const, name, hosts };
  });
  const clients = (flags.clients?.split(",") ?? []).map((name) => {
    if (!MEMBER_OR_CLIENT_NAME_PATTERN.test(name))
      throw usageError(`--clients "${name}" is not a name of letters, digits, _ . @ and -.`);
    return { kind: "clients" as const, name };
  });
  const owners = [...members, ...clients];
  if (owners.length === 0) throw usageError("Nobody is named. Give --member or --clients.");
  const ownerIds = owners.map(({ kind, name }) => `${kind}/${name}`);
  const duplicate = ownerIds.find((key, index) => ownerIds.indexOf(key) < index);
  if (duplicate !== undefined) throw usageError(`${duplicate} is named twice.`);
  return owners;
}

/**
 * Checks that a member's existing certificate covers its hosts.
 *
 * @throws {CommandError} The certificate lacks a host. It is never replaced automatically.
 */
export function checkHosts(owner: CertificateOwner, directory: CertificateDirectory): void {
  const missingHosts = directory.missingHosts(owner);
  if (missingHosts.length === 0) return;
  throw new CommandError(
    `${owner.name} has a certificate already, without ${missingHosts.join(", ")}. To replace it, first move ${directory.directoryOf(owner)} away.`,
  );
}

function print(text: string): void {
  process.stdout.write(`${text}\n`);
}

/**
 * The TLS flags of a member, each with the name of the matching file in the member's certificate directory.
 */
export const MEMBER_TLS_FILES: readonly (readonly [flag: string, file: string])[] = [
  ["--cert-file", "server.crt"],
  ["--key-file", "server.key"],
  ["--trusted-ca-file", "ca.crt"],
  ["--client-crl-file", "revoked.crl"],
  ["--peer-cert-file", "peer.crt"],
  ["--peer-key-file", "peer.key"],
  ["--peer-trusted-ca-file", "peer-ca.crt"],
];
const CLIENT_TLS_FILES: readonly (readonly [flag: string, file: string])[] = [
  ["--cacert", "ca.crt"],
  ["--cert", "client.crt"],
  ["--key", "client.key"],
];

/**
 * Returns an example command line with the TLS flags for a member's or client's certificates.
 *
 * @param directory The directory with these certificates.
 */
function optionsText({ kind, name }: Pick<CertificateOwner, "kind" | "name">, directory: string): string {
  const isMember = kind === "members";
  const command = isMember ? `quorate member --name ${shellQuote(name)}` : "etcdctl";
  const files = isMember ? MEMBER_TLS_FILES : CLIENT_TLS_FILES;
  const options = files.map(([flag, file]) => `${flag} ${shellQuote(join(resolve(directory), file))}`);
  // `--client-cert-auth` makes the member use the common name of a client certificate as the user name.
  if (isMember) options.push("--client-cert-auth");
  return `${[command, ...options].join(" \\\n  ")}\n`;
}
