import { mkdtempSync, writeFileSync } from "node:fs";
import { rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { PortReservations } from "@quorate/programs";
import { ClusterControls } from "../cluster/cluster-controls";
import { isReady } from "../cluster/member-requests";
import {
  checkClusterName,
  checkMemberCount,
  memberArguments,
  memberNames,
  openBrokerConfig,
} from "../cluster/member-settings";
import type { TestCluster } from "../cluster/test-cluster";
import { until } from "../cluster/until";
import { findBroker, findQuorate } from "./find-programs";
import { LocalMember } from "./local-member";

export interface TestClusterOptions {
  /** Number of members (1). Three survive the loss of one, and take longer to start. */
  readonly members?: number | undefined;
  /** Name of the cluster, which NATS clients need (test). */
  readonly cluster?: string | undefined;
  /** Options of `quorate member`: `{ QUORATE_EVENT_SUBJECTS: "on" }`. */
  readonly environment?: Readonly<Record<string, string | undefined>> | undefined;
  /** Path of the program `quorate`. By default the one of this project's dependencies, else the installed one. */
  readonly program?: string | undefined;
}

const START_MS = 60_000;
const HOST = "127.0.0.1";
/** For etcd clients, for the other brokers, and for NATS clients. */
const PORTS_PER_MEMBER = 3;

/**
 * Starts a cluster of processes on this machine, without Docker. They end with this process, however it ends.
 *
 * @throws {TestClusterError} `quorate` or `nats-server` isn't installed, or a member doesn't start.
 */
export async function startTestCluster(options: TestClusterOptions = {}): Promise<TestCluster> {
  warnOfUnknownOptions(options);
  const { members: count = 1, cluster = "test", program = findQuorate() } = options;
  checkMemberCount(count);
  checkClusterName(cluster);
  const natsServer = findBroker(program);
  const names = memberNames(count);
  const held = new PortReservations();
  const ports = await held.reserve(names.length * PORTS_PER_MEMBER);
  const folder = mkdtempSync(join(tmpdir(), "quorate-test-"));
  const env = { ...withoutOwnVariables(process.env), ...options.environment };
  const members = planMembers({ names, cluster, program, natsServer, env, folder, ports });
  const end = async (): Promise<void> => {
    await Promise.all(members.map((member) => member.kill()));
    await rm(folder, { recursive: true, force: true });
    held[Symbol.dispose]();
  };
  try {
    await Promise.all(members.map((member) => member.start()));
    await Promise.all(members.map((member) => untilStarted(member)));
    return await ClusterControls.connect({ members, cluster, end });
  } catch (error) {
    await end();
    throw error;
  }
}

function warnOfUnknownOptions(options: TestClusterOptions): void {
  const names = ["members", "cluster", "environment", "program"];
  for (const [name, value] of Object.entries(options)) {
    if (value === undefined || names.includes(name)) continue;
    const message = `There is no option "${name}", so it is ignored. There are: ${names.join(", ")}.`;
    process.emitWarning(message, { code: "QUORATE_UNKNOWN_OPTION" });
  }
}

interface ClusterPlan {
  readonly names: readonly string[];
  readonly cluster: string;
  readonly program: string;
  readonly natsServer: string;
  readonly env: NodeJS.ProcessEnv;
  readonly folder: string;
  readonly ports: readonly number[];
}

function planMembers({
  names,
  cluster,
  program,
  natsServer,
  env,
  folder,
  ports,
}: ClusterPlan): LocalMember[] {
  const addresses = names.map((name, at) => {
    const own = ports.slice(at * PORTS_PER_MEMBER).map((port) => `${HOST}:${port}`);
    const [clients, peers, nats] = own as [string, string, string];
    return { name, clients, peers, nats };
  });
  const peerUrls = new Map(addresses.map(({ name, peers }) => [name, `http://${peers}`]));
  return addresses.map(({ name, clients, peers, nats }) => {
    const clientEndpoint = `http://${clients}`;
    const natsUrl = `nats://${nats}`;
    const member = memberArguments({
      ...{ name, cluster, peerUrls, natsUrl },
      dataDir: join(folder, name),
      listenClientUrl: clientEndpoint,
      advertisedClientUrl: clientEndpoint,
    });
    const config = join(folder, `${name}-broker.conf`);
    writeFileSync(config, openBrokerConfig({ name, cluster, peerUrls }, natsUrl, `http://${peers}`));
    const commands = { member: [program, ...member], broker: [natsServer, "-c", config] };
    return new LocalMember({ name, clientEndpoint, natsUrl, commands, env, folder });
  });
}

/** The variables of other clusters, and of etcd, would set options of the members. */
function withoutOwnVariables(env: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  return Object.fromEntries(Object.entries(env).filter(([name]) => !/^(?:QUORATE|ETCD)_/.test(name)));
}

function untilStarted(member: LocalMember): Promise<true> {
  return until(`${member.name} to serve`, START_MS, async () => {
    member.checkRunning();
    return (await isReady(member.clientEndpoint)) ? true : undefined;
  });
}
