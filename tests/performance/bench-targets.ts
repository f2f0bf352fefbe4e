import { EtcdServer, etcdProgram } from "../harness/etcd-server";
import { JetStreamCluster } from "../harness/jetstream-cluster";
import { certificatesFolder } from "../harness/operator";
import { QuorateCluster } from "../harness/quorate-cluster";
import type { TargetName } from "./bench-options";
import type { TargetAddress } from "./load-target";
import { startSecuredMembers } from "./stacked-members";

/** A running cluster to measure. */
export interface RunningTarget {
  readonly address: TargetAddress;
  /** Returns its current processes. */
  readonly pids: () => readonly number[];
  /** Targets with the same store are filled only once. */
  readonly store: string;
}

export interface RunningTargets {
  readonly targets: ReadonlyMap<TargetName, RunningTarget>;
  /** Notes for the reader of the figures. */
  readonly remarks: readonly string[];
}

/** Starts the requested targets that are installed, with three members each. */
export async function startTargets(
  names: readonly TargetName[],
  cleanUp: AsyncDisposableStack,
  progress: (text: string) => void,
): Promise<RunningTargets> {
  const targets = new Map<TargetName, RunningTarget>();
  const remarks: string[] = [];
  if (names.some((name) => name.startsWith("quorate-")))
    remarks.push("the targets quorate-* are development clusters, without TLS and secrets");
  const certificates = cleanUp.use(await certificatesFolder()).path;
  for (const name of names) {
    if (targets.has(name)) continue;
    switch (name) {
      case "etcd": {
        if (etcdProgram() === undefined) {
          remarks.push("etcd is not installed, and was not measured");
          break;
        }
        progress("starting three members of etcd");
        const etcd = cleanUp.use(await EtcdServer.start(3, [], { certificates }));
        // The leader's address is etcd's best case, because the other members forward requests to it.
        const address = { door: "grpc", address: await etcd.leaderAddress(), certificates } as const;
        targets.set(name, { address, pids: () => etcd.pids, store: name });
        break;
      }
      case "jetstream": {
        progress("starting three members of JetStream");
        const cluster = cleanUp.use(await JetStreamCluster.start("always", certificates));
        if (!cluster.isSynced)
          remarks.push(
            "this nats-server (before 2.10) acknowledges JetStream's writes before they are on disk",
          );
        const address = { door: "jetstream", urls: cluster.urls, certificates } as const;
        targets.set(name, { address, pids: () => cluster.pids, store: name });
        break;
      }
      case "quorate-events": {
        progress("starting three members of Quorate with event subjects");
        const cluster = cleanUp.use(await QuorateCluster.start({ members: 3, eventSubjects: "on" }));
        targets.set(name, ofQuorate(cluster, name, { door: "grpc", address: cluster.address() }));
        break;
      }
      case "stacked-grpc":
      case "stacked-native": {
        progress("starting three stacked members of Quorate");
        const { cluster, pids, secrets } = await startSecuredMembers(cleanUp, { members: 3 });
        const { address, natsUrl } = cluster.planOf(await cluster.leader());
        const native = { door: "native", brokerUrl: natsUrl, cluster: cluster.name, ...secrets } as const;
        targets.set("stacked-grpc", {
          address: { door: "grpc", address, ...secrets },
          pids,
          store: "stacked",
        });
        targets.set("stacked-native", { address: native, pids, store: "stacked" });
        break;
      }
      case "quorate-grpc":
      case "quorate-native": {
        progress("starting three members of Quorate");
        const cluster = cleanUp.use(await QuorateCluster.start({ members: 3, eventSubjects: "off" }));
        const { brokerUrl, name: clusterName } = cluster;
        targets.set(
          "quorate-grpc",
          ofQuorate(cluster, "quorate", { door: "grpc", address: cluster.address() }),
        );
        targets.set(
          "quorate-native",
          ofQuorate(cluster, "quorate", { door: "native", brokerUrl, cluster: clusterName }),
        );
        break;
      }
    }
  }
  return { targets: new Map([...targets].filter(([name]) => names.includes(name))), remarks };
}

function ofQuorate(cluster: QuorateCluster, store: string, address: TargetAddress): RunningTarget {
  return { address, store, pids: () => cluster.processes.flatMap(({ pid }) => pid ?? []) };
}
