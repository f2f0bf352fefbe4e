import { randomBytes } from "node:crypto";
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { join, resolve } from "node:path";
import { messageOf } from "@quorate/base";
import { secretPathOf } from "@quorate/broker";
import { replaceFile } from "@quorate/files";
import { CommandError } from "../../terminal/command-error";
import { shellWord } from "../../terminal/command-name";
import { writeBrokerConfig } from "../broker/broker-config-command";
import { CertificateFolder, type Owner } from "../certs/certificate-folder";
import { AUTHORITY_DAYS, checkHosts, DAYS } from "../certs/certs-command";
import { CLUSTER_PLAN, type ClusterPlan } from "./cluster-plan";
import { machineFiles, PORTS, SECRETS, urlOf } from "./machine-files";

/** A certificate's name is that of its user. So this one also works once RBAC is turned on. */
export const ADMINISTRATOR = "root";
const PLAN_FILE = "cluster.json";
const ENVIRONMENT_FILE = "env.sh";

/**
 * The files of `quorate init`. `admin/` has the original of every secret, in the formats of `quorate certs` and `quorate broker-config`, so
 * those commands can renew and revoke them. `machines/` and `applications/` have only copies and settings, which each run writes again.
 */
export class ClusterDirectory {
  readonly #admin: string;
  readonly #natsSecrets: string;
  readonly #certificates: CertificateFolder;

  constructor(private readonly path: string) {
    this.#admin = join(path, "admin");
    this.#natsSecrets = join(this.#admin, "broker", "credentials");
    this.#certificates = new CertificateFolder(join(this.#admin, "certs"));
  }

  /** @returns `undefined` before the first run. @throws {CommandError} The directory has other files, or a damaged plan. */
  readPlan(): ClusterPlan | undefined {
    const file = join(this.#admin, PLAN_FILE);
    if (!existsSync(file)) {
      // An interrupted first run may have left `admin/`, with half a plan.
      const others = [...namesIn(this.path), ...namesIn(this.#admin)];
      if (others.every((name) => name === "admin" || name === `${PLAN_FILE}.new`)) return undefined;
      throw new CommandError(`${this.path} is not empty, and has no admin/${PLAN_FILE}. Give another --out.`);
    }
    try {
      return CLUSTER_PLAN.parse(JSON.parse(readFileSync(file, "utf8")));
    } catch (cause) {
      throw new CommandError(`Can't read ${file}: ${messageOf(cause)}`, 1, { cause });
    }
  }

  /** The applications that have a certificate. `quorate certs revoke` takes one out. */
  get applications(): string[] {
    return this.#certificates.owners.flatMap(({ kind, name }) =>
      kind === "clients" && name !== ADMINISTRATOR ? name : [],
    );
  }

  /** True once machines may have got the secrets. The user may have kept only `admin/`, in which a run writes `env.sh` last. */
  get hasHandedOutSecrets(): boolean {
    return existsSync(join(this.path, "machines")) || existsSync(join(this.#admin, ENVIRONMENT_FILE));
  }

  get hasS3Credentials(): boolean {
    return existsSync(join(this.#admin, SECRETS.s3));
  }

  /**
   * Makes the secrets that are missing, and writes all copies and settings. A run that was interrupted can be repeated.
   *
   * @param s3Credentials The text of a credentials file of the AWS tools.
   */
  write(plan: ClusterPlan, newApplications: readonly string[], s3Credentials: string | undefined): void {
    this.#expectOriginals(s3Credentials);
    for (const member of plan.members) checkHosts({ kind: "members", ...member }, this.#certificates);
    // An application that was revoked must not get its former secret back.
    for (const name of newApplications)
      if (!this.applications.includes(name))
        rmSync(secretPathOf(this.#natsSecrets, `client-${name}`), { force: true });
    writeFiles(this.#admin, { [PLAN_FILE]: `${JSON.stringify(plan, undefined, 2)}\n` });
    this.#makeSecrets(plan, [...new Set([ADMINISTRATOR, ...this.applications, ...newApplications])]);
    if (s3Credentials !== undefined) writeFiles(this.#admin, { [SECRETS.s3]: s3Credentials });
    const credentials = this.#natsSecrets;
    for (const member of plan.members) {
      const machine = join(this.path, "machines", member.name);
      writeFiles(
        join(machine, SECRETS.tls),
        filesIn(this.#certificates.folderOf({ kind: "members", ...member })),
      );
      writeFiles(join(machine, SECRETS.applications), filesIn(credentials));
      writeFiles(machine, {
        ...filesIn(this.#admin, [SECRETS.backupKey, SECRETS.s3]),
        ...machineFiles(plan, member, this.hasS3Credentials),
      });
    }
    for (const name of this.applications)
      writeFiles(join(this.path, "applications", name), {
        ...filesIn(this.#certificates.folderOf({ kind: "clients", name })),
        "nats.nkey": readFileSync(secretPathOf(credentials, `client-${name}`), "utf8"),
      });
    writeFiles(this.#admin, { [ENVIRONMENT_FILE]: this.#environment(plan) });
  }

  /** A new CA would lock the cluster out, and new NATS secrets its applications. A new key couldn't read its backups. */
  #expectOriginals(s3Credentials: string | undefined): void {
    const s3 = join(this.#admin, SECRETS.s3);
    if (s3Credentials !== undefined && this.hasS3Credentials && readFileSync(s3, "utf8") !== s3Credentials)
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
    if (!/^[\da-f]{64}$/i.test(readFileSync(key, "utf8").trim()))
      throw new CommandError(
        `${key} holds no key of 64 hexadecimal digits. Put back the original, or a machine's copy.`,
      );
  }

  #makeSecrets({ cluster, members }: ClusterPlan, clients: readonly string[]): void {
    const owners = [
      ...members.map(({ name, hosts }): Owner => ({ kind: "members", name, hosts })),
      ...clients.map((name): Owner => ({ kind: "clients", name })),
    ];
    this.#certificates.createAuthorities(Number(AUTHORITY_DAYS));
    for (const owner of owners)
      if (!this.#certificates.has(owner)) this.#certificates.issue(owner, Number(DAYS));
    // Its remarks are about brokers that the user configures, but a member configures its own.
    writeBrokerConfig(
      { cluster, out: join(this.#admin, "broker"), clients: clients.join() },
      () => undefined,
    );
    if (!existsSync(join(this.#admin, SECRETS.backupKey)))
      writeFiles(this.#admin, { [SECRETS.backupKey]: `${randomBytes(32).toString("hex")}\n` });
  }

  #environment({ members }: ClusterPlan): string {
    const own = resolve(this.#certificates.folderOf({ kind: "clients", name: ADMINISTRATOR }));
    const variables = {
      ENDPOINTS: members.map(({ hosts }) => urlOf("https", hosts, PORTS.clients)).join(),
      CACERT: join(own, "ca.crt"),
      CERT: join(own, "client.crt"),
      KEY: join(own, "client.key"),
    };
    const lines = Object.entries(variables).map(
      ([name, value]) => `export ETCDCTL_${name}=${shellWord(value)}\n`,
    );
    return `# For quorate and etcdctl. After you move this directory, run quorate init again.\n${lines.join("")}`;
  }
}

function namesIn(directory: string): string[] {
  return existsSync(directory) ? readdirSync(directory) : [];
}

function filesIn(directory: string, wanted?: readonly string[]): Record<string, string> {
  const names = namesIn(directory).filter((name) => wanted?.includes(name) ?? !name.endsWith(".new"));
  return Object.fromEntries(names.map((name) => [name, readFileSync(join(directory, name), "utf8")]));
}

function writeFiles(directory: string, files: Readonly<Record<string, string>>): void {
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  for (const [name, text] of Object.entries(files)) replaceFile(join(directory, name), text);
}
