import { basename, resolve } from "node:path";

import { certificatesDirectory } from "../harness/operator";
import { EtcdServer } from "../harness/etcd-server";
import { DelayedHost } from "./delayed-host";
import { generateLoad } from "./generate-load";
import { startStackedMembers } from "./stacked-members";
import { filledKeys } from "./stacked-scenarios";

export const MEMBERS = 3;
/** The versions of a long run take more than the default of both systems. */
const QUOTA_FLAGS = ["--quota-backend-bytes", String(8 * 1024 ** 3)];
/** A new member writes a reserve file for a full disk once. That would count as bytes of some puts. */
const WITHOUT_BALLAST = { QUORATE_BALLAST_BYTES: "0" };

/** A running cluster to measure. */
export interface StackedTarget {
  readonly name: string;
  /** Returns the current leader's address, which is the best case of both systems. */
  readonly leader: () => Promise<string>;
  /** Returns the addresses of all members, the leader's first. */
  readonly addresses: () => Promise<readonly string[]>;
  readonly pids: () => readonly number[];
  /** The directory with the certificates that its clients need. */
  readonly certificates?: string | undefined;
}

export interface StackedTargetOptions {
  readonly members?: number;
  /** Default: clients and peers use TLS and need certificates, as under kubeadm. */
  readonly isPlain?: boolean;
  /** Quorate then runs one member less than etcd, and this witness. */
  readonly witness?: string | undefined;
  /** The delay of the network between members. */
  readonly roundTripMs?: number;
  /** The directories of other checkouts of Quorate, which are built. */
  readonly builds: readonly string[];
  /** For a benchmark that needs no comparison, on a machine without etcd. */
  readonly omitsEtcd?: boolean;
}

/** Starts a cluster of etcd, one of Quorate, and one of each other build. etcd comes first in the result. */
export async function startStackedTargets(
  cleanUp: AsyncDisposableStack,
  { members: count = MEMBERS, roundTripMs = 0, isPlain, witness, builds, omitsEtcd }: StackedTargetOptions,
): Promise<readonly StackedTarget[]> {
  const certificates = isPlain ? undefined : cleanUp.use(await certificatesDirectory()).path;
  const network = {
    certificates,
    ...(roundTripMs > 0 && { advertised: cleanUp.use(new DelayedHost(roundTripMs)) }),
  };
  const targets: StackedTarget[] = [];
  if (!omitsEtcd) {
    const etcd = cleanUp.use(await EtcdServer.start(count, QUOTA_FLAGS, network));
    const leader = (): Promise<string> => etcd.leaderAddress();
    targets.push(targetOf("etcd", etcd.addresses, leader, () => etcd.pids));
  }
  const voters =
    witness === undefined
      ? { members: count, flags: QUOTA_FLAGS }
      : { members: count - 1, flags: [...QUOTA_FLAGS, "--witness", witness] };
  const cluster = { ...voters, environment: WITHOUT_BALLAST, ...network };
  for (const directory of [undefined, ...builds.map((build) => resolve(build))]) {
    const options = { ...cluster, build: directory };
    const { cluster: members, pids } = await startStackedMembers(cleanUp, options);
    const leader = async (): Promise<string> => members.planOf(await members.leader()).address;
    const all = members.initialMembers.map((name) => members.planOf(name).address);
    targets.push(
      targetOf(directory === undefined ? "quorate" : `quorate (${basename(directory)})`, all, leader, pids),
    );
  }
  return targets.map((target) => ({ ...target, certificates }));
}

function targetOf(
  name: string,
  all: readonly string[],
  leader: StackedTarget["leader"],
  pids: StackedTarget["pids"],
): StackedTarget {
  const addresses = async (): Promise<readonly string[]> => [...new Set([await leader(), ...all])];
  return { name, leader, addresses, pids };
}

export async function fillTargets(targets: readonly StackedTarget[]): Promise<void> {
  for (const { leader, certificates } of targets) {
    const target = { door: "grpc", address: await leader(), certificates } as const;
    const common = {
      target,
      operation: "fill",
      callers: 100,
      seconds: 0,
      warmUpSeconds: 0,
      seed: 1,
    } as const;
    for (const keys of filledKeys) await generateLoad({ ...common, ...keys });
  }
}
