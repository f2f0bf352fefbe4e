import { spawn } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";

import { killAndWait } from "../harness/child-process";
import type { Kubernetes } from "./kubernetes";
import { ROUTER } from "./machine";
import { shell } from "./shell";

interface EndpointSlice {
  readonly metadata: { readonly namespace: string; readonly labels: Readonly<Record<string, string>> };
  readonly endpoints: readonly { readonly hostname?: string; readonly addresses: readonly string[] }[] | null;
}

/**
 * Runs kube-proxy on each machine, without its changes to the kernel's settings. The tests reach Services
 * through the first one.
 */
export async function startProxies({ machines, first }: Kubernetes): Promise<void> {
  for (const machine of machines)
    await machine.shell(`setsid --fork kube-proxy --kubeconfig "$KUBECONFIG" --masquerade-all --oom-score-adj 0 \\
      --conntrack-{max-per-core,tcp-timeout-established,tcp-timeout-close-wait}=0 &> /var/log/kube-proxy.log < /dev/null`);
  await shell(`ip route add 10.96.0.0/12 via ${first.address}`);
}

/** Serves the names of the pods of headless Services with dnsmasq, in place of CoreDNS. */
export function startNameServer(cluster: Kubernetes): AsyncDisposable {
  const hosts = join(cluster.directory, "hosts");
  writeFileSync(hosts, "");
  const flags = [
    "--keep-in-foreground",
    "--conf-file=/dev/null",
    "--user=root",
    "--no-resolv",
    "--no-hosts",
    "--local=/#/",
  ];
  const server = spawn("dnsmasq", [...flags, `--listen-address=${ROUTER}`, `--addn-hosts=${hosts}`], {
    stdio: "inherit",
  });
  const following = (async () => {
    for (let known = ""; server.exitCode === null && server.signalCode === null; await pause(1000)) {
      const found = await hostsOf(cluster).catch(() => known);
      if (found === known) continue;
      writeFileSync(hosts, (known = found));
      server.kill("SIGHUP");
    }
  })();
  return { [Symbol.asyncDispose]: () => killAndWait(server).then(() => following) };
}

async function hostsOf(cluster: Kubernetes): Promise<string> {
  const { items } = await cluster.get<{ items: EndpointSlice[] }>("/apis/discovery.k8s.io/v1/endpointslices");
  const lines = items.flatMap(({ metadata: { namespace, labels }, endpoints }) => {
    const domain = `${labels["kubernetes.io/service-name"]}.${namespace}.svc.cluster.local`;
    return (endpoints ?? []).map(({ hostname, addresses }) =>
      hostname ? `${addresses[0]} ${hostname}.${domain}\n` : "",
    );
  });
  return lines.join("");
}

/**
 * Offers a directory as a volume that every machine can mount, like a disk in a cloud. Unlike a hostPath, it
 * honours fsGroup.
 */
export function volume(name: string, path: string, accessMode: string): object {
  mkdirSync(path, { recursive: true });
  const anyNode = { matchExpressions: [{ key: "kubernetes.io/hostname", operator: "Exists" }] };
  const spec = {
    capacity: { storage: "30Gi" },
    accessModes: [accessMode],
    local: { path },
    nodeAffinity: { required: { nodeSelectorTerms: [anyNode] } },
  };
  return { apiVersion: "v1", kind: "PersistentVolume", metadata: { name }, spec };
}

export async function create(namespace: string, ...items: readonly object[]): Promise<void> {
  await shell(
    `kubectl -n ${namespace} create -f -`,
    JSON.stringify({ apiVersion: "v1", kind: "List", items }),
  );
}
