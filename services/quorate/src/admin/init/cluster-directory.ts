import { randomBytes } from "node:crypto";
import { existsSync, mkdirSync, readdirSync, rmSync } from "node:fs";
import { join, resolve } from "node:path";
import { BackupKey } from "@quorate/backup";
import { findSecretPath } from "@quorate/broker";
import { replaceFile, readSmallFile } from "@quorate/files";
import { AdminFiles, ADMINISTRATOR_NAME, PLAN_FILE, type ClusterPlan } from "../../installation/admin-files";
import { PORTS, SECRET_FILE_NAMES, urlOf } from "../../installation/layout";
import { CommandError } from "../../terminal/command-error";
import { shellQuote } from "../../terminal/command-name";
import { writeBrokerConfig } from "../broker/broker-config-command";
import { CertificateDirectory, type CertificateOwner } from "../certs/certificate-directory";
import { DEFAULT_CA_DAYS, checkHosts, DEFAULT_CERTIFICATE_DAYS } from "../certs/certs-command";
import { machineFiles } from "./machine-files";

const ENVIRONMENT_FILE = "env.sh";

/**
 * The changes of one `quorate init` run that aren't recorded in the cluster plan (the stored list of machines
 * and settings).
 */
interface ChangesOutsidePlan {
  /** The names of the applications that get a client certificate and a NATS secret. */
  readonly applications: readonly string[];
  /** The names of the decommissioned machines whose files are to be deleted. */
  readonly forget: readonly string[];
  /** The contents of an AWS credentials file. */
  readonly s3Credentials: string | undefined;
}

/**
 * The output directory of `quorate init`. `admin/` has the original of every secret, in the formats of
 * `quorate certs` and `quorate broker-config`, so that those commands can renew and revoke the secrets.
 * `machines/` and `applications/` have only copies and settings, which each run rewrites.
 */
export class ClusterDirectory {
  readonly #adminDir: string;
  readonly #natsSecretsDir: string;
  readonly #certificates: CertificateDirectory;

  constructor(private readonly path: string) {
    this.#adminDir = join(path, "admin");
    this.#natsSecretsDir = join(this.#adminDir, "broker", "credentials");
    this.#certificates = new CertificateDirectory(join(this.#adminDir, "certs"));
  }

  /**
   * Reads the cluster plan: the machines and settings that earlier runs of `quorate init` have stored.
   *
   * @returns `undefined` before the first run.
   * @throws {CommandError} The directory has other files, or a corrupt plan.
   */
  readPlan(): ClusterPlan | undefined {
    const plan = new AdminFiles(this.#adminDir).readPlan();
    // An interrupted first run may have left `admin/` with a partly written plan file. Such a directory
    // counts as empty.
    const fileNames = [...listFileNames(this.path), ...listFileNames(this.#adminDir)];
    if (plan !== undefined || fileNames.every((name) => name === "admin" || name === `${PLAN_FILE}.new`))
      return plan;
    throw new CommandError(`${this.path} is not empty, and has no admin/${PLAN_FILE}. Give another --out.`);
  }

  /**
   * The names of the applications that have a client certificate. `quorate certs revoke` removes an
   * application from this list.
   */
  get applications(): string[] {
    return this.#certificates.owners.flatMap(({ kind, name }) =>
      kind === "clients" && name !== ADMINISTRATOR_NAME ? name : [],
    );
  }

  /**
   * True if an earlier run got far enough that its secrets may have been copied to machines. The directory
   * `machines/` shows that, but the user may have deleted it. So `admin/env.sh`, which each run writes last,
   * counts as evidence too.
   */
  get hasHandedOutSecrets(): boolean {
    return existsSync(join(this.path, "machines")) || existsSync(join(this.#adminDir, ENVIRONMENT_FILE));
  }

  get hasS3Credentials(): boolean {
    return existsSync(join(this.#adminDir, SECRET_FILE_NAMES.s3));
  }

  /**
   * Creates the missing secrets, and writes all copies and settings. An interrupted run can be repeated.
   *
   * @returns The existing applications that got a new NATS secret because theirs was missing.
   */
  write(
    plan: ClusterPlan,
    { applications: newApplications, forget: forgottenMachines, s3Credentials }: ChangesOutsidePlan,
  ): string[] {
    this.#requireOriginalSecrets(s3Credentials);
    // Deleting a decommissioned machine's files is safe: they are only copies, and certificates that can be
    // reissued.
    for (const name of forgottenMachines)
      for (const path of [
        join(this.path, "machines", name),
        this.#certificates.directoryOf({ kind: "members", name }),
      ])
        rmSync(path, { recursive: true, force: true });
    const applicationsWithNewSecret = this.applications.filter(
      (name) =>
        this.hasHandedOutSecrets && !existsSync(findSecretPath(this.#natsSecretsDir, `client-${name}`)),
    );
    for (const member of plan.members) checkHosts({ kind: "members", ...member }, this.#certificates);
    // Delete any leftover NATS secret of a newly added application. If the application was revoked earlier,
    // it must not get its former secret back.
    for (const name of newApplications)
      if (!this.applications.includes(name))
        rmSync(findSecretPath(this.#natsSecretsDir, `client-${name}`), { force: true });
    writeFiles(this.#adminDir, { [PLAN_FILE]: `${JSON.stringify(plan, undefined, 2)}\n` });
    this.#createMissingSecrets(plan, [
      ...new Set([ADMINISTRATOR_NAME, ...this.applications, ...newApplications]),
    ]);
    if (s3Credentials !== undefined) writeFiles(this.#adminDir, { [SECRET_FILE_NAMES.s3]: s3Credentials });
    const credentialsDir = this.#natsSecretsDir;
    for (const member of plan.members) {
      const machineDir = join(this.path, "machines", member.name);
      writeFiles(
        join(machineDir, SECRET_FILE_NAMES.tls),
        readFiles(this.#certificates.directoryOf({ kind: "members", ...member })),
      );
      writeFiles(join(machineDir, SECRET_FILE_NAMES.applications), readFiles(credentialsDir));
      writeFiles(machineDir, {
        ...readFiles(this.#adminDir, [SECRET_FILE_NAMES.backupKey, SECRET_FILE_NAMES.s3]),
        ...machineFiles(plan, member, this.hasS3Credentials),
      });
    }
    for (const name of this.applications)
      writeFiles(join(this.path, "applications", name), {
        ...readFiles(this.#certificates.directoryOf({ kind: "clients", name })),
        "nats.nkey": readSmallFile(findSecretPath(credentialsDir, `client-${name}`)).toString(),
      });
    writeFiles(this.#adminDir, { [ENVIRONMENT_FILE]: this.#environmentScript(plan) });
    return applicationsWithNewSecret;
  }

  /**
   * Throws if an original secret is missing or would be replaced. A new CA would lock out the members, new
   * NATS secrets would lock out the applications, and a new backup key couldn't decrypt the backups.
   */
  #requireOriginalSecrets(s3Credentials: string | undefined): void {
    const s3CredentialsPath = join(this.#adminDir, SECRET_FILE_NAMES.s3);
    if (
      s3Credentials !== undefined &&
      this.hasS3Credentials &&
      readSmallFile(s3CredentialsPath).toString() !== s3Credentials
    )
      throw new CommandError(
        `${s3CredentialsPath} has other credentials. To replace them, delete that file first.`,
      );
    if (!this.hasHandedOutSecrets) return;
    const missingPaths = [
      ...(this.#certificates.hasAuthorities ? [] : [join(this.#adminDir, "certs", "authorities")]),
      ...[join(this.#adminDir, SECRET_FILE_NAMES.backupKey), this.#natsSecretsDir].filter(
        (path) => !existsSync(path),
      ),
    ];
    if (missingPaths.length > 0)
      throw new CommandError(
        `Put back ${missingPaths.join(" and ")}. The machines can't work with a new secret in its place.`,
      );
    const backupKeyPath = join(this.#adminDir, SECRET_FILE_NAMES.backupKey);
    // The backup agent also accepts a key of 32 raw bytes. But this command copies the key file as text, so
    // the key must be hexadecimal.
    if (!isHexBackupKey(readSmallFile(backupKeyPath).toString()))
      throw new CommandError(
        `${backupKeyPath} holds no key of 64 hexadecimal digits. Put back the original, or a machine's copy.`,
      );
  }

  #createMissingSecrets({ cluster, members }: ClusterPlan, clientNames: readonly string[]): void {
    const owners = [
      ...members.map(({ name, hosts }): CertificateOwner => ({ kind: "members", name, hosts })),
      ...clientNames.map((name): CertificateOwner => ({ kind: "clients", name })),
    ];
    this.#certificates.createAuthorities(Number(DEFAULT_CA_DAYS));
    for (const owner of owners)
      if (!this.#certificates.has(owner)) this.#certificates.issue(owner, Number(DEFAULT_CERTIFICATE_DAYS));
    // The warnings of `writeBrokerConfig` are ignored. They concern brokers that the user configures, whereas
    // each member here configures its embedded broker itself.
    writeBrokerConfig(
      {
        cluster,
        out: join(this.#adminDir, "broker"),
        clients: clientNames.join(),
        admins: ADMINISTRATOR_NAME,
        admitsAdmins: true,
      },
      () => undefined,
    );
    if (!existsSync(join(this.#adminDir, SECRET_FILE_NAMES.backupKey)))
      writeFiles(this.#adminDir, { [SECRET_FILE_NAMES.backupKey]: `${randomBytes(32).toString("hex")}\n` });
  }

  #environmentScript({ members }: ClusterPlan): string {
    const { cacert, cert, key } = new AdminFiles(this.#adminDir).certificate;
    const environmentVariables = {
      ETCDCTL_ENDPOINTS: members.map(({ hosts }) => urlOf("https", hosts, PORTS.clients)).join(),
      ETCDCTL_CACERT: cacert,
      ETCDCTL_CERT: cert,
      ETCDCTL_KEY: key,
      QUORATE_ADMIN_DIR: resolve(this.#adminDir),
    };
    const lines = Object.entries(environmentVariables).map(
      ([name, value]) => `export ${name}=${shellQuote(value)}\n`,
    );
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

function isHexBackupKey(text: string): boolean {
  try {
    BackupKey.fromContent(Buffer.from(text), "");
    return /[\da-f]{64}/i.test(text);
  } catch {
    return false;
  }
}
