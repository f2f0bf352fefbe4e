import { credentials } from "@grpc/grpc-js";

import { isReady, type Kubernetes } from "./kubernetes";
import type { Machine } from "./machine";
import { KUBEADM_MANUAL } from "./manual";
import type { Scene } from "./scene";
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
    credentials.createSsl(ca, key, cert),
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

/** Stops all static pods of all machines, runs `lines` on each, and starts the pods again. */
export async function whileStopped(cluster: Kubernetes, lines: string): Promise<void> {
  const { machines } = cluster;
  const onAll = (command: string): Promise<unknown> =>
    Promise.all(machines.map((machine) => machine.shell(command)));
  await onAll("mkdir -p /etc/kubernetes/stopped");
  // An API server ends slowly without its store, so it goes first.
  for (const [files, container] of [
    ["kube-*", "kube-apiserver"],
    ["etcd", "etcd"],
  ] as const) {
    await onAll(`mv /etc/kubernetes/manifests/${files}.yaml /etc/kubernetes/stopped`);
    for (const machine of machines)
      await until(`the end of ${container}`, async () => (await machine.pidsOf(container)).length === 0);
  }
  await onAll(lines);
  await onAll("mv /etc/kubernetes/stopped/* /etc/kubernetes/manifests");
  await cluster.untilServing();
}

export async function backUp({ first }: Kubernetes): Promise<void> {
  const output = await shell(KUBEADM_MANUAL.quote("snapshot save", { NODE: first.name }));
  const [, , keys] = output.split("\n").at(-1)!.split(", ");
  expect(Number(keys)).toBeGreaterThan(100);
}

export async function restore(cluster: Kubernetes): Promise<void> {
  const { first, machines } = cluster;
  const members = machines.map(({ name, address }) => `${name}=https://${address}:2380`).join();
  for (const machine of machines) {
    if (machine !== first) await machine.shell(`cp ${first.disk}/var/lib/etcd/snapshot.db /var/lib/etcd`);
    const filled = { "NODE=https://ADDRESS:2380,…": members, NODE: machine.name, ADDRESS: machine.address };
    const command = KUBEADM_MANUAL.quote("snapshot restore", filled);
    const onNode = { REGISTRY: "docker.io/quorate", "…": command.split("etcdutl ")[1]! };
    await (machine === first
      ? shell(command)
      : machine.shell(KUBEADM_MANUAL.quote("restore etcdutl", onNode)));
  }
  await whileStopped(cluster, KUBEADM_MANUAL.quote("mv /var/lib/etcd "));
}
