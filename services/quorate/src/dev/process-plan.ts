import { join } from "node:path";
import { hexId } from "@quorate/base";
import { admittedIdOf } from "@quorate/lifecycle";
import { readRecord } from "@quorate/member-directory";
import { brokerConfigPath, type ServiceName } from "../connection/cluster-file";
import type { BackupPlan, DevOptions } from "./dev-options";
import { formatInitialCluster, currentMembers, type Topology, type TopologyMember } from "./topology";

/**
 * How to start one process of a development cluster, plus the details that `cluster.json` lists for that
 * process.
 */
export interface ProcessPlan {
  readonly service: ServiceName;
  readonly name: string;
  /** The path of the program to run. */
  readonly command: string;
  readonly args: readonly string[];
  /** Only for a raft-node: the member's original id, in hexadecimal. */
  readonly memberId?: string;
  /**
   * Returns the member's current id. That is `memberId`, unless the member has lost its data and rejoined
   * under a new id (auto-heal).
   */
  readonly currentMemberId?: () => string;
  /** Only for a gateway: the URL on which it serves clients. */
  readonly clientUrl?: string;
  /** Only for the broker: the NATS URL to which applications connect. */
  readonly url?: string;
}

export interface PlanOptions extends Pick<
  DevOptions,
  "dataDir" | "clientUrls" | "fanouts" | "nodeFlags" | "eventSubjects" | "eventPrefixes" | "backups"
> {
  readonly topology: Topology;
  /** Whether a member with lost or corrupt data replaces itself. */
  readonly autoHeal?: boolean;
  /** Address of the broker for applications. */
  readonly natsUrl: string;
  /** How the services reach the broker. */
  readonly broker: { readonly url: string; readonly credentials?: string };
  /**
   * The path of the nats-server program, or `undefined` if the cluster uses a broker that is already running.
   */
  readonly natsServer: string | undefined;
  /** The path of the Node.js executable. */
  readonly node: string;
  /** The parent directory of the services' packages, such as `raft-node` and `kv-gateway`. */
  readonly servicesDir: string;
}

/** Returns the plans of all processes of a development cluster, in the order in which they are started. */
export function planProcesses(options: PlanOptions): ProcessPlan[] {
  const { topology, clientUrls } = options;
  const brokerPlans = options.natsServer === undefined ? [] : [planBroker(options, options.natsServer)];
  const homeMembersByGateway = clientUrls.map((_, index) => homeMemberOf(topology, index));
  const nodePlans = currentMembers(topology).map((member) => {
    const gatewayUrls = clientUrls.filter((_, index) => homeMembersByGateway[index]?.name === member.name);
    return planNode(options, member, gatewayUrls);
  });
  // With several gateways, each gateway reports the status of one fixed member (its home member), as each
  // etcd endpoint does. A single gateway reports the status of whichever member responds.
  const assignsHomeMembers = clientUrls.length > 1;
  const gatewayPlans = clientUrls.map((clientUrl, index) => {
    const homeMemberId = assignsHomeMembers ? homeMembersByGateway[index]?.memberId : undefined;
    return planGateway(options, `gateway${index + 1}`, clientUrl, homeMemberId);
  });
  const fanoutPlans = Array.from({ length: options.fanouts }, (_, index) =>
    planFanout(options, `fanout${index + 1}`),
  );
  const backupAgentPlans = options.backups === undefined ? [] : [planBackupAgent(options, options.backups)];
  return [...brokerPlans, ...nodePlans, ...fanoutPlans, ...gatewayPlans, ...backupAgentPlans];
}

/**
 * Returns a gateway's home member (the member whose status the gateway reports). The choice changes only when
 * that member is removed.
 */
function homeMemberOf(topology: Topology, gatewayIndex: number): TopologyMember | undefined {
  const initialMembers = topology.members.filter(({ joined }) => joined !== true);
  const originalHomeMember = initialMembers[gatewayIndex % initialMembers.length];
  const remainingMembers = currentMembers(topology);
  return originalHomeMember?.removed === true
    ? remainingMembers[gatewayIndex % remainingMembers.length]
    : originalHomeMember;
}

function planBroker(options: PlanOptions, natsServer: string): ProcessPlan {
  return {
    service: "nats-server",
    name: "broker1",
    command: natsServer,
    args: ["-c", brokerConfigPath(options.dataDir)],
    url: options.natsUrl,
  };
}

function planNode(options: PlanOptions, member: TopologyMember, gatewayUrls: string[]): ProcessPlan {
  const { topology, dataDir } = options;
  const flags: Record<string, string> = {
    "member-id": member.memberId,
    "cluster-id": topology.clusterId,
    "data-dir": join(dataDir, member.name),
    ...(member.joined === true
      ? { "initial-cluster-state": "join" }
      : {
          "initial-cluster": formatInitialCluster(topology),
          "initial-cluster-state": topology.initialized ? "existing" : "new",
        }),
    ...options.nodeFlags,
  };
  if (gatewayUrls.length > 0) flags["advertise-client-urls"] = gatewayUrls.join(",");
  const plan = planService(options, "raft-node", member.name, flags);
  const args = options.autoHeal === true ? [...plan.args, "--auto-heal"] : plan.args;
  const currentMemberId = (): string => {
    const storedMemberId = admittedIdOf(readRecord(join(dataDir, member.name)).membership);
    return storedMemberId === undefined ? member.memberId : hexId(storedMemberId);
  };
  return { ...plan, args, memberId: member.memberId, currentMemberId };
}

function planGateway(
  options: PlanOptions,
  name: string,
  clientUrl: string,
  homeMemberId: string | undefined,
): ProcessPlan {
  const flags: Record<string, string> = {
    "listen-client-urls": clientUrl,
    "advertise-client-urls": clientUrl,
    // A development cluster has no load balancer that needs time to notice the shutdown.
    "shutdown-delay-ms": "0",
  };
  if (homeMemberId !== undefined) flags["home-member"] = homeMemberId;
  return { ...planService(options, "kv-gateway", name, flags), clientUrl };
}

function planFanout(options: PlanOptions, name: string): ProcessPlan {
  const { eventSubjects, eventPrefixes } = options;
  return planService(options, "watch-fanout", name, {
    "event-subjects": eventSubjects,
    ...(eventPrefixes !== undefined && { "event-prefixes": eventPrefixes }),
  });
}

function planBackupAgent(options: PlanOptions, { target, schedule }: BackupPlan): ProcessPlan {
  const flags = schedule === undefined ? { target } : { target, "incremental-schedule": schedule };
  return planService(options, "backup-agent", "backups1", flags);
}

function planService(
  options: PlanOptions,
  service: Exclude<ServiceName, "nats-server">,
  name: string,
  flags: Readonly<Record<string, string>>,
): ProcessPlan {
  const { url, credentials } = options.broker;
  const memoryLimit = service === "backup-agent" ? undefined : options.nodeFlags["memory-limit"];
  const allFlags = {
    name,
    cluster: options.topology.cluster,
    ...flags,
    ...(memoryLimit !== undefined && { "memory-limit": memoryLimit }),
    "nats-url": url,
    ...(credentials !== undefined && { "broker-credentials": credentials }),
  };
  const args = Object.entries(allFlags).flatMap(([flag, value]) => [`--${flag}`, value]);
  return {
    service,
    name,
    command: options.node,
    args: [join(options.servicesDir, service, "dist", "main.js"), ...args],
  };
}
