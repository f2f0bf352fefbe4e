import { clientTls } from "../../harness/certificate-directory";
import { EtcdClient } from "../../harness/etcd-client";
import { EtcdServer } from "../../harness/etcd-server";
import { certificatesDirectory } from "../../harness/operator";
import { startSecuredMembers } from "../stacked-members";
import type { Door } from "./connection";

/** A product to measure. */
export interface Target {
  readonly name: string;
  readonly isEtcd: boolean;
  /** The directory of another checkout of Quorate. */
  readonly build?: string;
}

/** A running cluster. */
export interface Store {
  /** Returns the door of the current leader, or of a follower. */
  readonly door: (way: Door["way"], member?: "leader" | "follower") => Promise<Door>;
  readonly leader: () => Promise<string>;
  /** The directory with the certificates that its clients need. */
  readonly certificates: string;
  readonly pids: () => readonly number[];
  /** Returns the log of the first member of Quorate. */
  readonly log?: () => string;
}

export async function startStore(
  cleanUp: AsyncDisposableStack,
  { isEtcd, build }: Target,
  members: number,
  flags: readonly string[],
): Promise<Store> {
  if (isEtcd) {
    const certificates = cleanUp.use(await certificatesDirectory()).path;
    const etcd = cleanUp.use(await EtcdServer.start(members, flags, { certificates }));
    const door: Store["door"] = async (_, member = "leader") => ({
      way: "gRPC",
      address: choose(member, await etcd.leaderAddress(), etcd.addresses),
      certificates,
    });
    return { door, certificates, leader: () => etcd.leaderAddress(), pids: () => etcd.pids };
  }
  const { cluster, pids, secrets } = await startSecuredMembers(cleanUp, { members, flags, build });
  const { certificates } = secrets;
  const door: Store["door"] = async (way, member = "leader") => {
    const { address, natsUrl } = cluster.planOf(
      choose(member, await cluster.leader(), cluster.initialMembers),
    );
    return way === "gRPC"
      ? { way, address, certificates }
      : { way, url: natsUrl, cluster: cluster.name, ...secrets };
  };
  const leader = async (): Promise<string> => cluster.planOf(await cluster.leader()).address;
  return { door, certificates, leader, pids, log: () => cluster.logOf("m1") };
}

function choose(member: "leader" | "follower", leader: string, all: readonly string[]): string {
  return member === "leader" ? leader : all.find((one) => one !== leader)!;
}

export async function dropHistory(store: Store): Promise<void> {
  const client = new EtcdClient({
    address: await store.leader(),
    tls: clientTls(store.certificates),
    deadlineMs: 60_000,
  });
  try {
    const { header } = await client.range({ key: Buffer.from("any") });
    await client.compact({ revision: header!.revision!, physical: true });
  } finally {
    client.close();
  }
}
