import { mkdtempSync, writeFileSync } from "node:fs";
import { rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { PortReservations } from "@quorate/programs";
import { ClusterControls } from "../cluster/cluster-controls";
import { TestClusterError } from "../cluster/errors";
import { ProcessGroup } from "../cluster/controlled-member";
import { isReady } from "../cluster/member-requests";
import {
  checkClusterName,
  checkMemberCount,
  memberArguments,
  memberNames,
  openBrokerConfig,
  serviceArguments,
  servicesOf,
} from "../cluster/member-settings";
import type { SeparateServicesOptions, TestCluster, TestServices } from "../cluster/test-cluster";
import { until } from "../cluster/until";
import { findBroker, findQuorate } from "./find-programs";
import { LocalProcess } from "./local-process";

export interface TestClusterOptions {
  /**
   * The number of members. Default: 1. A cluster of three survives the loss of one member, and takes longer
   * to start.
   */
  readonly members?: number | undefined;
  /** The cluster's name, which NATS clients need. Default: "test". */
  readonly cluster?: string | undefined;
  /** Options of `quorate member`, or of all services: `{ QUORATE_EVENT_SUBJECTS: "on" }`. */
  readonly environment?: Readonly<Record<string, string | undefined>> | undefined;
  /**
   * The path of the program `quorate`. By default it is looked up in this project's dependencies, and then in
   * the PATH.
   */
  readonly program?: string | undefined;
}

export interface TestServicesOptions extends TestClusterOptions, SeparateServicesOptions {}

const OPTION_NAMES = ["members", "cluster", "environment", "program"];
const START_TIMEOUT_MS = 60_000;
const HOST = "127.0.0.1";

/**
 * Starts a cluster of processes on this machine, without Docker. The processes never outlive the calling
 * process, even if it crashes.
 *
 * @throws {TestClusterError} `quorate` or `nats-server` isn't installed, or a member doesn't start.
 */
export async function startTestCluster(options: TestClusterOptions = {}): Promise<TestCluster> {
  refuseUnknownOptions(options, OPTION_NAMES);
  return startProcesses(options, undefined);
}

/** Like {@link startTestCluster}, but each service is a process of its own, which a test can stop. */
export async function startTestServices(options: TestServicesOptions = {}): Promise<TestServices> {
  refuseUnknownOptions(options, [...OPTION_NAMES, "backupAgent"]);
  return startProcesses(options, options);
}

async function startProcesses(
  options: TestClusterOptions,
  services: SeparateServicesOptions | undefined,
): Promise<ClusterControls> {
  const { members: memberCount = 1, cluster = "test", program = findQuorate() } = options;
  checkMemberCount(memberCount);
  checkClusterName(cluster);
  const natsServer = findBroker(program);
  const allMemberNames = memberNames(memberCount);
  const reservedPorts = new PortReservations();
  const directory = mkdtempSync(join(tmpdir(), "quorate-test-"));
  const backupTargetEnv = services && { QUORATE_TARGET: join(directory, "backups") };
  const env = { ...withoutClusterVariables(process.env), ...backupTargetEnv, ...options.environment };
  let processes: readonly LocalProcess[] = [];
  const cleanUp = async (): Promise<void> => {
    await Promise.all(processes.map((localProcess) => localProcess.kill()));
    await rm(directory, { recursive: true, force: true });
    reservedPorts[Symbol.dispose]();
  };
  try {
    processes = await planProcesses(
      { names: allMemberNames, cluster, program, natsServer, env, folder: directory, services },
      reservedPorts,
    );
    await Promise.all(processes.map((localProcess) => localProcess.start()));
    await untilStarted(processes);
    const members = allMemberNames.map(
      (name) =>
        new ProcessGroup(
          name,
          processes.filter(({ member }) => member === name),
        ),
    );
    return await ClusterControls.connect({ members, cluster, end: cleanUp });
  } catch (error) {
    await cleanUp();
    throw error;
  }
}

function refuseUnknownOptions(options: TestClusterOptions, knownNames: readonly string[]): void {
  for (const [name, value] of Object.entries(options)) {
    if (value === undefined || knownNames.includes(name)) continue;
    throw new TestClusterError("usage", `There is no option "${name}". There are: ${knownNames.join(", ")}.`);
  }
}

interface ClusterPlan {
  /** The names of the members. */
  readonly names: readonly string[];
  readonly cluster: string;
  /** The path of the program `quorate`. */
  readonly program: string;
  readonly natsServer: string;
  readonly env: NodeJS.ProcessEnv;
  readonly folder: string;
  /** The options for separate services; `undefined` if each member is one process beside its broker. */
  readonly services: SeparateServicesOptions | undefined;
}

async function planProcesses(plan: ClusterPlan, reservedPorts: PortReservations): Promise<LocalProcess[]> {
  const { cluster, program, env, folder: directory, services } = plan;
  const reserveUrl = async (scheme = "http"): Promise<string> =>
    `${scheme}://${HOST}:${(await reservedPorts.reserve(1))[0]!}`;
  const peerUrls = new Map<string, string>();
  for (const name of plan.names) peerUrls.set(name, await reserveUrl());
  const processes: LocalProcess[] = [];
  for (const [name, peerUrl] of peerUrls) {
    const natsUrl = await reserveUrl("nats");
    const advertisedClientUrl = await reserveUrl();
    const commonSettings = {
      name,
      cluster,
      peerUrls,
      natsUrl,
      advertisedClientUrl,
      dataDir: join(directory, name),
    };
    const processOptions = { name, env, folder: directory };
    const brokerConfigPath = join(directory, `${name}-broker.conf`);
    writeFileSync(brokerConfigPath, openBrokerConfig(commonSettings, natsUrl, peerUrl));
    processes.push(
      new LocalProcess("broker", natsUrl, [plan.natsServer, "-c", brokerConfigPath], processOptions),
    );
    for (const kind of services === undefined ? (["member"] as const) : servicesOf(name, services)) {
      const url = kind === "member" || kind === "kv-gateway" ? advertisedClientUrl : await reserveUrl();
      const settings = { ...commonSettings, listenClientUrl: url };
      const args = kind === "member" ? memberArguments(settings) : serviceArguments(kind, settings);
      processes.push(new LocalProcess(kind, url, [program, ...args], processOptions));
    }
  }
  return processes;
}

/**
 * Removes the environment variables of Quorate and etcd, which are meant for other clusters and would set
 * options of the members.
 */
function withoutClusterVariables(env: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  return Object.fromEntries(Object.entries(env).filter(([name]) => !/^(?:QUORATE|ETCD)_/.test(name)));
}

async function untilStarted(processes: readonly LocalProcess[]): Promise<void> {
  for (const { kind, member, url } of processes) {
    // There is no need to wait for a broker, because the other services become ready only after it.
    if (kind === "broker") continue;
    await until(`the ${kind} of ${member} to serve`, START_TIMEOUT_MS, async () => {
      for (const localProcess of processes) localProcess.checkRunning();
      return (await isReady(url)) || undefined;
    });
  }
}
