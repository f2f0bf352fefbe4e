import { chmodSync, mkdirSync, readdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { podsOf, startOf, type PodOwner } from "../../packaging/deployment/chart/pods";
import { RELEASE, renderChart, type Mapping } from "../../packaging/deployment/chart/render-chart";
import { eventually } from "../../harness/eventually";
import { HttpCaller } from "../../harness/http-caller";
import { freePorts } from "../../harness/ports";
import { TestAuthority } from "../../harness/test-authority";
import { ClusterContainer } from "./cluster-container";
import { ClusterNetworks } from "./cluster-networks";
import { ContainerCluster, type Part } from "./container-cluster";
import { QUORATE_IMAGE } from "./images";

const NAME = "chart";
const DOMAIN = `${RELEASE.Name}-quorate-peers.${RELEASE.Namespace}.svc`;

/**
 * Plays Kubernetes for the chart's StatefulSet. Each pod is a container with the chart's command, variables,
 * files and host name, and is asked by the chart's probes. Members have certificates for each other. There is
 * no API server, so they scale by their files.
 */
export class ChartCluster extends ContainerCluster {
  #set: PodOwner | undefined;
  /** The ports on this machine of each pod, by their names in the chart. */
  readonly #ports = new Map<string, Readonly<Record<string, number>>>();

  private constructor(
    networks: ClusterNetworks,
    private readonly directory: string,
  ) {
    super(NAME, networks, { gateways: [], brokerUrls: [] });
  }

  /** @param directory For the ConfigMap and the Secret. */
  static async create(directory: string): Promise<ChartCluster> {
    const authority = new TestAuthority("members");
    const { cert, key } = authority.issue({ hosts: [`*.${DOMAIN}`] });
    mount(join(directory, "peer-tls"), { "tls.crt": cert, "tls.key": key, "ca.crt": authority.pair.cert });
    return new ChartCluster(await ClusterNetworks.create(NAME), directory);
  }

  /**
   * As `helm upgrade --install`. Pods come and go all at once, and claims are kept. Returns once all pods are
   * ready.
   */
  async apply(members: Mapping): Promise<void> {
    const manifests = renderChart({ tls: { insecure: true, peer: { secretName: "peer" } }, members });
    const set = podsOf(manifests)[0]!;
    // Another template would restart all pods.
    if (this.#set !== undefined) expect(set.template).toEqual(this.#set.template);
    this.#set = set;
    for (const { name, configMap } of set.volumes) {
      const files = manifests.find(({ metadata }) => metadata.name === configMap?.name)?.data;
      if (files !== undefined) mount(join(this.directory, name), files);
    }
    const wanted = Array.from({ length: set.replicas }, (_, at) => `${set.name}-${at}`);
    const ending = this.members.filter((name) => !wanted.includes(name));
    await Promise.all(ending.map((name) => this.container(name).stop()));
    for (const name of ending) await this.drop(name, { keepsVolume: true });
    const parts: Part[] = [];
    for (const name of wanted) if (!this.members.includes(name)) parts.push(await this.#pod(name, set));
    await this.add(...parts);
    await this.untilReady();
  }

  /** Waits until all probes of all pods succeed. */
  async untilReady(): Promise<void> {
    const { startupProbe, readinessProbe, livenessProbe } = this.#set!.containers[0]!;
    // A start has as long as a kubelet gives it. On a busy machine it takes ten times as long as usual, or
    // more. The same holds for the other probes, because a member on an old volume starts a second time to
    // join.
    const withinMs = startupProbe!.periodSeconds * startupProbe!.failureThreshold! * 1000;
    for (const name of this.members)
      for (const probe of [startupProbe!, readinessProbe!, livenessProbe!]) {
        const { path, port } = probe.httpGet;
        const pod = new HttpCaller(`127.0.0.1:${this.#ports.get(name)![port]}`);
        await eventually(`${path} of ${name}`, { withinMs, everyMs: 200 }, async () => {
          return (await pod.get(path)).status === 200;
        });
      }
  }

  async #pod(name: string, { containers: [member] }: PodOwner): Promise<Part> {
    const { ports: named = [], volumeMounts = [] } = member!;
    const free = await freePorts(named.length);
    const ports = Object.fromEntries(named.map((port, at) => [port.name, free[at]!]));
    this.#ports.set(name, ports);
    const container = new ClusterContainer(
      {
        name,
        host: `${name}.${DOMAIN}`,
        image: QUORATE_IMAGE,
        ...startOf(member!, name),
        ports: named.map(({ containerPort }, at) => [containerPort, free[at]!]),
        directories: volumeMounts
          .filter((volume) => readdirSync(this.directory).includes(volume.name))
          .map((volume) => [join(this.directory, volume.name), volume.mountPath]),
        keepsData: true,
        isDeployed: true,
      },
      this.networks,
    );
    const clientUrl = `http://127.0.0.1:${ports["client"]}`;
    return {
      container,
      processes: [
        { service: "raft-node", name, clientUrl },
        { service: "kv-gateway", name, clientUrl },
      ],
    };
  }
}

/** Makes a directory hold these files, for any user. Like a kubelet, it replaces each file at once. */
function mount(directory: string, files: Readonly<Record<string, string>>): void {
  mkdirSync(directory, { recursive: true });
  chmodSync(directory, 0o755);
  for (const name of readdirSync(directory)) if (!(name in files)) rmSync(join(directory, name));
  for (const [name, text] of Object.entries(files)) {
    const next = join(directory, "next");
    writeFileSync(next, text);
    chmodSync(next, 0o644);
    renameSync(next, join(directory, name));
  }
}
