import { run } from "../../harness/child-process";
import { EtcdServer, etcdProgram } from "../../harness/etcd-server";
import { JetStreamCluster } from "../../harness/jetstream-cluster";
import { certificatesDirectory } from "../../harness/operator";
import { processTree } from "../../harness/process-tree";
import type { TargetAddress } from "../load-target";
import { startSecuredMembers } from "../stacked-members";
import { MEMBERS } from "../stacked-targets";

export interface Member {
  readonly address: TargetAddress;
  /** Its process, and the broker's if it has one. */
  readonly pids: readonly number[];
}

/** Returns the members of a running cluster, the leader first. */
export type Members = () => Promise<readonly [Member, Member, ...Member[]]>;

/** A column of the comparison. */
export interface Store {
  readonly name: string;
  start(cleanUp: AsyncDisposableStack): Promise<Members>;
}

/**
 * Returns Quorate, JetStream with both settings, and etcd if it is installed. All use TLS, and NATS clients
 * need a secret.
 */
export async function stores(): Promise<readonly Store[]> {
  const jetStream = `JetStream ${await versionOf("nats-server")}`;
  const etcd = etcdProgram();
  return [
    { name: "Quorate", start: startQuorate },
    { name: `${jetStream}, default sync`, start: (cleanUp) => startJetStream(cleanUp, "default") },
    { name: `${jetStream}, sync always`, start: (cleanUp) => startJetStream(cleanUp, "always") },
    ...(etcd === undefined ? [] : [{ name: `etcd ${await versionOf(etcd)}`, start: startEtcd }]),
  ];
}

async function startQuorate(cleanUp: AsyncDisposableStack): Promise<Members> {
  const { cluster, secrets } = await startSecuredMembers(cleanUp, { members: MEMBERS });
  const members = cluster.initialMembers.map((name): Member => ({
    address: { door: "native", brokerUrl: cluster.planOf(name).natsUrl, cluster: cluster.name, ...secrets },
    pids: processTree(cluster.pidOf(name)!),
  }));
  return async () => leaderFirst(members, cluster.initialMembers.indexOf(await cluster.leader()));
}

async function startJetStream(cleanUp: AsyncDisposableStack, sync: "always" | "default"): Promise<Members> {
  const certificates = cleanUp.use(await certificatesDirectory()).path;
  const cluster = cleanUp.use(await JetStreamCluster.start(sync, certificates));
  if (sync === "always" && !cluster.isSynced)
    throw new Error("The nats-server on the PATH is older than 2.10, and has no `sync_interval`.");
  const members = cluster.urls.map((url, at): Member => ({
    address: { door: "jetstream", urls: [url], certificates },
    pids: [cluster.pids[at]!],
  }));
  return async () => leaderFirst(members, await cluster.leader());
}

async function startEtcd(cleanUp: AsyncDisposableStack): Promise<Members> {
  const certificates = cleanUp.use(await certificatesDirectory()).path;
  const etcd = cleanUp.use(await EtcdServer.start(MEMBERS, [], { certificates }));
  const members = etcd.addresses.map((address, at): Member => ({
    address: { door: "grpc", address, certificates },
    pids: [etcd.pids[at]!],
  }));
  return async () => leaderFirst(members, etcd.addresses.indexOf(await etcd.leaderAddress()));
}

function leaderFirst(members: readonly Member[], leader: number): [Member, Member, ...Member[]] {
  const [follower, ...others] = members.toSpliced(leader, 1);
  return [members[leader]!, follower!, ...others];
}

async function versionOf(program: string): Promise<string> {
  const { stdout } = await run(program, ["--version"], { timeoutMs: 10_000 });
  return /\d+\.\d+\.\d+/.exec(stdout)![0];
}
