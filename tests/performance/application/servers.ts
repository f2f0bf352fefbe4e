// The servers of application.bench.ts. Each keeps three copies and syncs each write, and its clients need TLS
// and a secret.
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { clientPaths } from "../../harness/certificate-directory";
import { succeed } from "../../harness/child-process";
import { eventually } from "../../harness/eventually";
import { JetStreamCluster } from "../../harness/jetstream-cluster";
import { ManagedProcess } from "../../harness/managed-process";
import { certificatesDirectory } from "../../harness/operator";
import { freePorts } from "../../harness/ports";
import { nodeExecutable, repositoryRoot, serviceMain } from "../../harness/repository";
import { NATS_SERVER } from "../../harness/team-brokers";
import { startSecuredMembers } from "../stacked-members";
import type { Address } from "./clients";

export interface Servers {
  readonly address: Address;
  /** By their kind. */
  readonly pids: Readonly<Record<string, readonly number[]>>;
}

const BOOT = { withinMs: 60_000, everyMs: 200 };

export const SERVERS = {
  services: startServices,
  members: startMembers,
  BullMQ: startRedis,
  JetStream: startJetStream,
} satisfies Record<string, (cleanUp: AsyncDisposableStack) => Promise<Servers>>;

function start(cleanUp: AsyncDisposableStack, logPath: string, ...command: string[]): number {
  const started = cleanUp.adopt(new ManagedProcess({ command, logPath }), (one) => one.kill());
  started.start();
  return started.pid!;
}

/**
 * The processes of `quorate dev`: a broker, three raft-nodes, a gateway and a fan-out.
 *
 * @param build The workspace of another build, whose services and client library are used.
 */
async function startServices(cleanUp: AsyncDisposableStack, build?: string): Promise<Servers> {
  const certificates = cleanUp.use(await certificatesDirectory()).path;
  const at = (...names: string[]): string => join(certificates, ...names);
  const cluster = "bench";
  const nodes = ["n1", "n2", "n3"];
  const [port, clientPort, ...healthPorts] = await freePorts(7);
  const users = ["--clients=a", "--nodes=a=*", "--gateways=a", "--fanouts=a"];
  await succeed(nodeExecutable, [
    serviceMain("quorate", build),
    "broker-config",
    `--cluster=${cluster}`,
    `--out=${at("broker")}`,
    ...users,
  ]);
  const config = [
    readFileSync(join(repositoryRoot, "infra/nats/broker.conf"), "utf8"),
    `listen: "127.0.0.1:${port}"`,
    `tls { cert_file: "${at("server.crt")}", key_file: "${at("server.key")}", ca_file: "${at("ca.crt")}", verify: true, timeout: 5 }`,
    'include "permissions.conf"',
  ];
  writeFileSync(at("broker", "bench.conf"), config.join("\n"));
  const servers = `tls://127.0.0.1:${port}`;
  const secretOf = (kind: string): string => at("broker", "credentials", `${kind}-a.nkey`);
  const { trustedCaFile, certFile, keyFile } = clientPaths(certificates);
  const service = (
    program: Parameters<typeof serviceMain>[0],
    kind: string,
    name: string,
    ...flags: string[]
  ): number =>
    start(
      cleanUp,
      at(`${name}.log`),
      ...[nodeExecutable, serviceMain("quorate", build), program, `--name=${name}`, `--cluster=${cluster}`],
      ...[
        `--nats-url=${servers}`,
        `--broker-credentials=${secretOf(kind)}`,
        `--broker-trusted-ca-file=${trustedCaFile}`,
      ],
      ...[`--broker-cert-file=${certFile}`, `--broker-key-file=${keyFile}`],
      ...[`--listen-metrics-urls=http://127.0.0.1:${healthPorts.pop()}`, ...flags],
    );
  const pids = {
    broker: [start(cleanUp, at("broker.log"), NATS_SERVER, "--config", at("broker", "bench.conf"))],
    "raft-nodes": nodes.map((name) =>
      service("raft-node", "node", name, `--data-dir=${at(name)}`, `--initial-cluster=${nodes.join()}`),
    ),
    gateway: [
      service("kv-gateway", "gateway", "gateway", `--listen-client-urls=http://127.0.0.1:${clientPort}`),
    ],
    "fan-out": [service("watch-fanout", "fanout", "fanout")],
  };
  await eventually(
    "the services",
    BOOT,
    async () => (await fetch(`http://127.0.0.1:${clientPort}/readyz`)).ok,
  );
  return {
    pids,
    address: {
      ...{ kind: "quorate", servers, cluster, certificates, credentialsFile: secretOf("client") },
      ...(build !== undefined && { library: join(build, "libs/client/dist/package/index.js") }),
    },
  };
}

async function startMembers(cleanUp: AsyncDisposableStack): Promise<Servers> {
  const { cluster, secrets, pids } = await startSecuredMembers(cleanUp, { members: 3 });
  const servers = cluster.planOf(await cluster.leader()).natsUrl;
  return {
    pids: { members: pids() },
    address: { kind: "quorate", servers, cluster: cluster.name, ...secrets },
  };
}

async function startRedis(cleanUp: AsyncDisposableStack): Promise<Servers> {
  const certificates = cleanUp.use(await certificatesDirectory()).path;
  const at = (name: string): string => join(certificates, name);
  const ports = await freePorts(3);
  const password = "secret";
  const redis = ports.map((port, number) => {
    mkdirSync(at(`${port}`));
    const settings = {
      ...{
        bind: "127.0.0.1",
        port: 0,
        "tls-port": port,
        "tls-replication": "yes",
        requirepass: password,
        masterauth: password,
      },
      ...{
        "tls-cert-file": at("peer.crt"),
        "tls-key-file": at("peer.key"),
        "tls-ca-cert-file": at("ca.crt"),
      },
      ...{
        dir: at(`${port}`),
        save: "",
        appendonly: "yes",
        appendfsync: "always",
        "repl-diskless-sync-delay": 0,
      },
    };
    const flags = Object.entries(settings).flatMap(([name, value]) => [`--${name}`, `${value}`]);
    const primary = number === 0 ? [] : ["--replicaof", "127.0.0.1", `${ports[0]}`];
    return start(cleanUp, at(`${number}.log`), "redis-server", ...flags, ...primary);
  });
  const replicas = (): number =>
    readFileSync(at("0.log"), "utf8").match(/Synchronization with replica .* succeeded/g)?.length ?? 0;
  await eventually("Redis with its replicas", BOOT, () => replicas() >= 2);
  return { pids: { redis }, address: { kind: "bullmq", port: ports[0]!, password, certificates } };
}

async function startJetStream(cleanUp: AsyncDisposableStack): Promise<Servers> {
  const certificates = cleanUp.use(await certificatesDirectory()).path;
  const cluster = cleanUp.use(await JetStreamCluster.start("always", certificates));
  if (!cluster.isSynced)
    throw new Error("The nats-server on the PATH is older than 2.10, and has no `sync_interval`.");
  return {
    pids: { brokers: cluster.pids },
    address: { kind: "jetstream", servers: cluster.urls[0]!, certificates },
  };
}
