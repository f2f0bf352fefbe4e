import { join } from "node:path";

import { grpcTls } from "../harness/grpc-tls";
import { repositoryRoot } from "../harness/repository";
import { isReady, type Kubernetes } from "./kubernetes";
import type { Machine } from "./machine";
import { KUBEADM_MANUAL } from "./manual";
import type { Scene } from "./scenario";
import { shell, until } from "./shell";

// What an operator does with the store of a control plane.

const PKI = "/etc/kubernetes/pki/etcd";
const ETCDCTL = `etcdctl --endpoints https://127.0.0.1:2379 --cacert ${PKI}/ca.crt --cert ${PKI}/server.crt --key ${PKI}/server.key`;

/** Lets the scene write to the store with the certificate of the API server. */
export function connectToStore(scene: Scene): void {
  const { first, machines } = scene.cluster;
  const [ca, key, cert] = ["etcd/ca.crt", "apiserver-etcd-client.key", "apiserver-etcd-client.crt"].map(
    (name) => first.read(`pki/${name}`),
  );
  scene.connect(
    machines.map(({ address }) => address),
    grpcTls({ ca, key, cert }),
  );
}

export function inPod({ name }: Machine, command: string): Promise<string> {
  return shell(`kubectl -n kube-system exec etcd-${name} -- ${command} 2>&1`);
}

export function etcdctl(machine: Machine, words: string): Promise<string> {
  return inPod(machine, `${ETCDCTL} ${words}`);
}

/** Waits until `count` pods of the store run this image, and all members are healthy. */
export async function untilStoreRuns(
  cluster: Kubernetes,
  image: string,
  count = cluster.machines.length,
): Promise<void> {
  await until(`ready pods with ${image}`, async () => {
    const pods = await cluster.pods("kube-system", "component=etcd");
    return pods.filter((pod) => isReady(pod) && pod.spec.containers[0]!.image === image).length === count;
  });
  await until("healthy members", () => etcdctl(cluster.first, "endpoint health --cluster"));
}

/** Runs a command of the manual on all control planes at once. */
export function onAll({ machines }: Kubernetes, command: string): Promise<string[]> {
  return Promise.all(machines.map((machine) => machine.shell(command)));
}

export async function installProgram(cluster: Kubernetes): Promise<void> {
  await onAll(
    cluster,
    `install -D ${join(repositoryRoot, "infra/kubeadm/quorate-kubeadm")} /usr/local/sbin/quorate-kubeadm`,
  );
}

export async function startAll(cluster: Kubernetes): Promise<void> {
  await onAll(cluster, KUBEADM_MANUAL.quote("quorate-kubeadm start"));
  await cluster.untilServing();
}

export async function backUp({ first }: Kubernetes): Promise<void> {
  const output = await shell(KUBEADM_MANUAL.quote("snapshot save", { NODE: first.name }));
  const [, , keys] = output.split("\n").at(-1)!.split(", ");
  expect(Number(keys)).toBeGreaterThan(100);
}

/**
 * Runs what the manual's line for cron runs.
 *
 * @returns The path of the snapshot.
 */
export async function backUpAsScheduled({ first }: Kubernetes): Promise<string> {
  const command = KUBEADM_MANUAL.quote("quorate-kubeadm backup", {
    "/mnt/backups 48": "/var/backups 1",
  }).split(" root ")[1];
  // Only the newest snapshot is kept.
  return await first.shell(
    `mkdir -p /var/backups; touch /var/backups/${first.name}-20000101T000000Z.db; ${command} >&2; ls /var/backups/*`,
  );
}

/** Copies a snapshot of the first machine to all, and returns the command that restores it. */
export async function restoreCommand(cluster: Kubernetes, snapshot: string): Promise<string> {
  const { first, machines } = cluster;
  await onAll(cluster, `cp ${first.disk}${snapshot} /var/tmp/snapshot.db`);
  const members = machines.map(({ name, address }) => `${name}=https://${address}:2380`).join();
  return KUBEADM_MANUAL.quote("quorate-kubeadm restore SNAPSHOT", {
    SNAPSHOT: "/var/tmp/snapshot.db",
    "NODE=https://ADDRESS:2380,…": members,
  });
}
