import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { copyFileSync, mkdirSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";

import { succeed } from "../../harness/child-process";
import { IssuedCertificates } from "../../harness/issued-certificates";
import { SMALL_BALLAST } from "../../harness/member-cluster";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import type { Machine } from "./unit";

/** The address of this process, which is the application, the operator and the collector of traces. */
export const OWN_IP = "10.9.0.100";
export const QUORATE = [nodeExecutable, "--max-semi-space-size=8", serviceMain("quorate")] as const;
export const MEMORY_LIMIT = "--memory-limit=512MiB";

/** Compactions and backups are far more frequent than in production, so that every event meets some. */
export const NODE_FLAGS = [
  ...["--auto-heal", "--auto-compaction-mode=periodic", "--auto-compaction-retention=20s"],
  ...SMALL_BALLAST,
];
const CONTINUOUS_BACKUPS = ["--continuous", "--full-schedule=@every 2m"];

const COLLECTOR_PORT = 4318;
export const TRACING = [
  `OTEL_EXPORTER_OTLP_ENDPOINT=http://${OWN_IP}:${COLLECTOR_PORT}`,
  "OTEL_TRACES_SAMPLER=parentbased_traceidratio",
  "OTEL_TRACES_SAMPLER_ARG=0.1",
];

/** The owners of NATS secrets, by the flag of `broker-config` without its plural. */
export type SecretKind = "client" | "node" | "gateway" | "fanout" | "backup";

/**
 * The production-like configuration: the files and flags that turn all features on. The product's own
 * commands make the certificates and secrets.
 */
export class Profile {
  readonly certificates: IssuedCertificates;
  /** The number of batches of spans that the collector has received. */
  traceBatches = 0;

  constructor(private readonly directory: string) {
    this.certificates = new IssuedCertificates(directory);
    for (const name of ["backups", "witness", "secrets"]) mkdirSync(this.path(name));
    writeFileSync(this.backupKey, randomBytes(32).toString("hex"), { mode: 0o600 });
  }

  get backupKey(): string {
    return this.path("secrets", "backup.key");
  }

  /** The flags with which `quorate restore` reads the backups. */
  get backupFlags(): string[] {
    return [`--from=${this.path("backups")}`, `--encryption-key-file=${this.backupKey}`];
  }

  path(...names: readonly string[]): string {
    return join(this.directory, ...names);
  }

  async setUp(machines: readonly Machine[]): Promise<void> {
    const members = machines.map(({ name, ip }) => `--member=${name}=${ip},127.0.0.1`);
    await this.certificates.certs("create", ...members, "--clients=client,app,services");
    const collector = createServer((request, response) => {
      if (request.url === "/v1/traces") this.traceBatches += 1;
      request.resume().once("end", () => response.end());
    });
    await once(collector.listen(COLLECTOR_PORT, OWN_IP), "listening");
  }

  /** The directory with a client's certificate. `client` is the operator. */
  certificateOf(client: "client" | "app" | "services"): string {
    return this.path("certs", "clients", client);
  }

  serverTlsFlags({ name }: Machine): string[] {
    const files = {
      cert: "server.crt",
      key: "server.key",
      "trusted-ca": "ca.crt",
      "client-crl": "revoked.crl",
    };
    return [...this.#fileFlags(name, files), "--client-cert-auth"];
  }

  peerTlsFlags({ name }: Machine): string[] {
    return this.#fileFlags(name, {
      "peer-cert": "peer.crt",
      "peer-key": "peer.key",
      "peer-trusted-ca": "peer-ca.crt",
    });
  }

  auditLogOf({ disk }: Machine): string {
    return `${disk}.audit.jsonl`;
  }

  gatewayFlags(machine: Machine): string[] {
    return [...this.serverTlsFlags(machine), `--audit-log=${this.auditLogOf(machine)}`];
  }

  agentFlags(): string[] {
    return [
      `--target=${this.path("backups")}`,
      `--encryption-key-file=${this.backupKey}`,
      `--scratch-directory=${this.directory}`,
      ...CONTINUOUS_BACKUPS,
      "--verify-schedule=@every 1m",
    ];
  }

  /** The file from which a process reads its NATS secret. */
  secretOf(kind: SecretKind): string {
    return this.path("secrets", `${kind}.nkey`);
  }

  /** Writes the brokers' permissions. Each kind gets one user for each generation of secrets. */
  async allowSecrets(
    cluster: string,
    kinds: readonly SecretKind[],
    generations: readonly number[],
  ): Promise<void> {
    const users = kinds.map(
      (kind) =>
        `--${kind}s=${generations.map((generation) => `g${generation}${kind === "node" ? "=*" : ""}`).join()}`,
    );
    const args = ["broker-config", `--cluster=${cluster}`, `--out=${this.path("broker")}`, ...users];
    await succeed(nodeExecutable, [serviceMain("quorate"), ...args]);
  }

  distributeSecrets(kinds: readonly SecretKind[], generation: number): void {
    for (const kind of kinds)
      copyFileSync(this.path("broker", "credentials", `${kind}-g${generation}.nkey`), this.secretOf(kind));
  }

  #fileFlags(member: string, files: Readonly<Record<string, string>>): string[] {
    return Object.entries(files).map(
      ([flag, file]) => `--${flag}-file=${this.certificates.memberFile(member, file)}`,
    );
  }
}
