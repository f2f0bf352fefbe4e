import { randomBytes } from "node:crypto";
import { existsSync, mkdirSync, readdirSync, rmSync } from "node:fs";
import { join, resolve } from "node:path";
import { BackupKey } from "@quorate/backup";
import { findSecretPath } from "@quorate/broker";
import { replaceFile, readSmallFile } from "@quorate/files";
import { AdminFiles, ADMINISTRATOR, PLAN_FILE, type ClusterPlan } from "../../installation/admin-files";
import { PORTS, SECRETS, urlOf } from "../../installation/layout";
import { CommandError } from "../../terminal/command-error";
import { shellQuote } from "../../terminal/command-name";
import { writeBrokerConfig } from "../broker/broker-config-command";
import { CertificateDirectory, type CertificateOwner } from "../certs/certificate-directory";
import { DEFAULT_CA_DAYS, checkHosts, DEFAULT_CERTIFICATE_DAYS } from "../certs/certs-command";
import { machineFiles } from "./machine-files";

const ENVIRONMENT_FILE = "env.sh";

/** What a run of `quorate init` changes apart from the plan. */
interface ExtraChanges {
  readonly applications: readonly string[];
  /** The names of the decommissioned machines whose files are to be deleted. */
  readonly forget: readonly string[];
  /** The text of a credentials file of the AWS tools. */
  readonly s3Credentials: string | undefined;
}

/**
 * The files of `quorate init`. `admin/` has the original of every secret, in the formats of `quorate certs`
 * and `quorate broker-config`, so those commands can renew and revoke them. `machines/` and `applications/`
 * have only copies and settings, which each run writes again.
 */
export class ClusterDirectory {
  readonly #admin: string;
  readonly #natsSecrets: string;
  readonly #certificates: CertificateDirectory;

  constructor(private readonly path: string) {
    this.#admin = join(path, "admin");
    this.#natsSecrets = join(this.#admin, "broker", "credentials");
    this.#certificates = new CertificateDirectory(join(this.#admin, "certs"));
  }

  /**
   * Reads the plan of the earlier runs.
   *
   * @returns `undefined` before the first run.
   * @throws {CommandError} The directory has other files, or a corrupt plan.
   */
  readPlan(): ClusterPlan | undefined {
    const plan = new AdminFiles(this.#admin).readPlan();
    // An interrupted first run may have left `admin/`, with half a plan.
    const fileNames = [...listFileNames(this.path), ...listFileNames(this.#admin)];
    if (plan !== undefined || fileNames.every((name) => name === "admin" || name === `${PLAN_FILE}.new`))
      return plan;
    throw new CommandError(`${this.path} is not empty, and has no admin/${PLAN_FILE}. Give another --out.`);
  }

  /** The applications that have a certificate. `quorate certs revoke` removes one. */
  get applications(): string[] {
    return this.#certificates.owners.flatMap(({ kind, name }) =>
      kind === "clients" && name !== ADMINISTRATOR ? name : [],
    );
  }

  /**
   * True once the secrets may have been copied to machines. The user may have kept only `admin/`, so its
   * `env.sh`, which a run writes last, counts too.
   */
  get hasHandedOutSecrets(): boolean {
    return existsSync(join(this.path, "machines")) || existsSync(join(this.#admin, ENVIRONMENT_FILE));
  }

  get hasS3Credentials(): boolean {
    return existsSync(join(this.#admin, SECRETS.s3));
  }

  /**
   * Makes the secrets that are missing, and writes all copies and settings. A run that was interrupted can be
   * repeated.
   *
   * @returns The applications whose NATS secret was missing, and is new.
   */
  write(plan: ClusterPlan, { applications: newApplications, forget, s3Credentials }: ExtraChanges): string[] {
    this.#requireOriginalSecrets(s3Credentials);
    // This deletes only copies, and certificates that can be issued again.
    for (const name of forget)
      for (const path of [
        join(this.path, "machines", name),
        this.#certificates.directoryOf({ kind: "members", name }),
      ])
        rmSync(path, { recursive: true, force: true });
    const replaced = this.applications.filter(
      (name) => this.hasHandedOutSecrets && !existsSync(findSecretPath(this.#natsSecrets, `client-${name}`)),
    );
    for (const member of plan.members) checkHosts({ kind: "members", ...member }, this.#certificates);
    // An application that was revoked must not get its former secret back.
    for (const name of newApplications)
      if (!this.applications.includes(name))
        rmSync(findSecretPath(this.#natsSecrets, `client-${name}`), { force: true });
    writeFiles(this.#admin, { [PLAN_FILE]: `${JSON.stringify(plan, undefined, 2)}\n` });
    this.#makeSecrets(plan, [...new Set([ADMINISTRATOR, ...this.applications, ...newApplications])]);
    if (s3Credentials !== undefined) writeFiles(this.#admin, { [SECRETS.s3]: s3Credentials });
    const credentials = this.#natsSecrets;
    for (const member of plan.members) {
      const machine = join(this.path, "machines", member.name);
      writeFiles(
        join(machine, SECRETS.tls),
        readFiles(this.#certificates.directoryOf({ kind: "members", ...member })),
      );
      writeFiles(join(machine, SECRETS.applications), readFiles(credentials));
      writeFiles(machine, {
        ...readFiles(this.#admin, [SECRETS.backupKey, SECRETS.s3]),
        ...machineFiles(plan, member, this.hasS3Credentials),
      });
    }
    for (const name of this.applications)
      writeFiles(join(this.path, "applications", name), {
        ...readFiles(this.#certificates.directoryOf({ kind: "clients", name })),
        "nats.nkey": readSmallFile(findSecretPath(credentials, `client-${name}`)).toString(),
      });
    writeFiles(this.#admin, { [ENVIRONMENT_FILE]: this.#environmentScript(plan) });
    return replaced;
  }

  /**
   * Checks that the original secrets still exist, and never replaces them. A new CA would lock the members
   * out, new NATS secrets would lock the applications out, and a new key couldn't decrypt the backups.
   */
  #requireOriginalSecrets(s3Credentials: string | undefined): void {
    const s3 = join(this.#admin, SECRETS.s3);
    if (
      s3Credentials !== undefined &&
      this.hasS3Credentials &&
      readSmallFile(s3).toString() !== s3Credentials
    )
      throw new CommandError(`${s3} has other credentials. To replace them, delete that file first.`);
    if (!this.hasHandedOutSecrets) return;
    const missing = [
      ...(this.#certificates.hasAuthorities ? [] : [join(this.#admin, "certs", "authorities")]),
      ...[join(this.#admin, SECRETS.backupKey), this.#natsSecrets].filter((path) => !existsSync(path)),
    ];
    if (missing.length > 0)
      throw new CommandError(
        `Put back ${missing.join(" and ")}. The machines can't work with a new secret in its place.`,
      );
    const key = join(this.#admin, SECRETS.backupKey);
    // The agent also takes 32 raw bytes, but the copies are made as text.
    if (!isKeyText(readSmallFile(key).toString()))
      throw new CommandError(
        `${key} holds no key of 64 hexadecimal digits. Put back the original, or a machine's copy.`,
      );
  }

  #makeSecrets({ cluster, members }: ClusterPlan, clients: readonly string[]): void {
    const owners = [
      ...members.map(({ name, hosts }): CertificateOwner => ({ kind: "members", name, hosts })),
      ...clients.map((name): CertificateOwner => ({ kind: "clients", name })),
    ];
    this.#certificates.createAuthorities(Number(DEFAULT_CA_DAYS));
    for (const owner of owners)
      if (!this.#certificates.has(owner)) this.#certificates.issue(owner, Number(DEFAULT_CERTIFICATE_DAYS));
    // Its warnings are ignored: they concern brokers that the user configures, but a member configures its
    // own.
    writeBrokerConfig(
      {
        cluster,
        out: join(this.#admin, "broker"),
        clients: clients.join(),
        admins: ADMINISTRATOR,
        admitsAdmins: true,
      },
      () => undefined,
    );
    if (!existsSync(join(this.#admin, SECRETS.backupKey)))
      writeFiles(this.#admin, { [SECRETS.backupKey]: `${randomBytes(32).toString("hex")}\n` });
  }

  #environmentScript({ members }: ClusterPlan): string {
    const { cacert, cert, key } = new AdminFiles(this.#admin).certificate;
    const variables = {
      ETCDCTL_ENDPOINTS: members.map(({ hosts }) => urlOf("https", hosts, PORTS.clients)).join(),
      ETCDCTL_CACERT: cacert,
      ETCDCTL_CERT: cert,
      ETCDCTL_KEY: key,
      QUORATE_ADMIN_DIR: resolve(this.#admin),
    };
    const lines = Object.entries(variables).map(([name, value]) => `export ${name}=${shellQuote(value)}\n`);
    return `# For quorate and etcdctl. After you move this directory, run quorate init again.\n${lines.join("")}`;
  }
}

function listFileNames(directory: string): string[] {
  return existsSync(directory) ? readdirSync(directory) : [];
}

function readFiles(directory: string, onlyNames?: readonly string[]): Record<string, string> {
  const names = listFileNames(directory).filter(
    (name) => onlyNames?.includes(name) ?? !name.endsWith(".new"),
  );
  return Object.fromEntries(names.map((name) => [name, readSmallFile(join(directory, name)).toString()]));
}

function writeFiles(directory: string, files: Readonly<Record<string, string>>): void {
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  for (const [name, text] of Object.entries(files)) replaceFile(join(directory, name), text);
}

function isKeyText(text: string): boolean {
  try {
    BackupKey.fromContent(Buffer.from(text), "");
    return /[\da-f]{64}/i.test(text);
  } catch {
    return false;
  }
}
