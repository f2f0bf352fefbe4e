import { randomBytes } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { get } from "node:https";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { parse, stringify } from "yaml";

import { Machine, PAUSE_IMAGE, ROUTER } from "./machine";
import { KUBEADM_MANUAL } from "./manual";
import { shell, until } from "./shell";

/** The two lines of the README. */
export const QUORATE = (
  parse(KUBEADM_MANUAL.quote("imageRepository: REGISTRY", { REGISTRY: "quorate" })) as {
    etcd: { local: typeof ETCD };
  }
).etcd.local;
/** The same images under a higher version, as the target of an upgrade. */
export const NEXT_TAG = "0.5.1";
/** The etcd of this machine. The tag only tells kubeadm which flags to give it. */
export const ETCD = { imageRepository: "original", imageTag: "3.5.0" };

const API_VERSION = "kubeadm.k8s.io/v1beta4";
/** The checks look for files of the kernel's configuration and for systemd. */
const REGISTRATION = {
  taints: [],
  imagePullPolicy: "Never",
  ignorePreflightErrors: ["SystemVerification", "Service-Kubelet"],
};

export interface Pod {
  readonly metadata: { readonly name: string; readonly uid: string; readonly deletionTimestamp?: string };
  readonly spec: { readonly nodeName: string; readonly containers: readonly { readonly image: string }[] };
  readonly status: {
    readonly conditions?: readonly { readonly type: string; readonly status: string }[];
    readonly containerStatuses?: readonly { readonly name: string; readonly restartCount: number }[];
  };
}

export function isReady({ metadata, status: { conditions = [] } }: Pod): boolean {
  return (
    !metadata.deletionTimestamp &&
    conditions.some(({ type, status }) => type === "Ready" && status === "True")
  );
}

/**
 * Machines on one bridge, of which kubeadm makes a cluster. `kubectl` and `helm` then reach it from every
 * shell.
 */
export class Kubernetes implements AsyncDisposable {
  readonly machines: Machine[] = [];
  directory = "";
  readonly #token = `${randomBytes(3).toString("hex")}.${randomBytes(8).toString("hex")}`;
  readonly #certificateKey = randomBytes(32).toString("hex");
  #version = "";

  get first(): Machine {
    return this.machines[0]!;
  }

  async boot(count: number): Promise<void> {
    const root = process.env["QUORATE_NODES"];
    if (root === undefined)
      throw new Error("These tests change their network. Run them with `npm run test:kubernetes`.");
    this.directory = mkdtempSync(join(root, "cluster-"));
    process.env["KUBECONFIG"] = join(this.directory, "admin.conf");
    this.#version = await shell("kubeadm version -o short");
    await shell(`
      ip link add lan address 02:00:00:00:00:01 up type bridge
      ip address add ${ROUTER}/24 dev lan
      echo 1 > /proc/sys/net/ipv4/ip_forward`);
    for (let number = 1; number <= count; number += 1) {
      const machine = new Machine(number, this.directory);
      this.machines.push(machine);
      await machine.powerOn();
      await machine.shell(`
        ctr -n k8s.io images import ${root}/images.tar
        for image in docker.io/{library/quorate,quorate/etcd}; do
          ctr -n k8s.io images tag $image:{nodes,${QUORATE.imageTag},${NEXT_TAG}}
        done
        ctr -n k8s.io images tag docker.io/quorate/kubernetes:nodes docker.io/${ETCD.imageRepository}/etcd:${ETCD.imageTag} \\
          docker.io/original/kube-{apiserver,controller-manager,scheduler}:${this.#version}
        ctr -n k8s.io images tag ${PAUSE_IMAGE} $(kubeadm config images list --image-repository docker.io/original \\
          --kubernetes-version ${this.#version} | grep pause)`);
    }
  }

  /** @param patches The directory for `--patches`. */
  async init(etcd: typeof QUORATE, patches?: string): Promise<void> {
    await this.#kubeadm(
      this.first,
      "init --upload-certs",
      {
        kind: "InitConfiguration",
        bootstrapTokens: [{ token: this.#token }],
        certificateKey: this.#certificateKey,
        nodeRegistration: REGISTRATION,
        skipPhases: ["addon"],
        patches: patches && { directory: patches },
      },
      {
        kind: "ClusterConfiguration",
        kubernetesVersion: this.#version,
        imageRepository: "original",
        controlPlaneEndpoint: `${this.first.address}:6443`,
        encryptionAlgorithm: "ECDSA-P256",
        etcd: { local: etcd },
      },
      {
        apiVersion: "kubelet.config.k8s.io/v1beta1",
        kind: "KubeletConfiguration",
        cgroupDriver: "cgroupfs",
        clusterDNS: [ROUTER],
        failSwapOn: false,
        oomScoreAdj: 0,
        maxOpenFiles: Number(await shell("ulimit -Hn")),
        // The disk is that of the whole machine, and no image can be pulled again.
        imageGCHighThresholdPercent: 100,
        evictionHard: { "nodefs.available": "0%" },
      },
    );
    writeFileSync(process.env["KUBECONFIG"]!, this.first.read("admin.conf"));
  }

  /** Joins machines one after the other, by default all but the first. */
  async join(
    role: "control plane" | "worker",
    patches?: string,
    machines = this.machines.slice(1),
  ): Promise<void> {
    const apiServerEndpoint = `${this.first.address}:6443`;
    for (const machine of machines)
      await this.#kubeadm(machine, "join", {
        kind: "JoinConfiguration",
        discovery: {
          bootstrapToken: { apiServerEndpoint, token: this.#token, unsafeSkipCAVerification: true },
        },
        nodeRegistration: REGISTRATION,
        patches: patches && { directory: patches },
        ...(role === "control plane" && { controlPlane: { certificateKey: this.#certificateKey } }),
      });
  }

  /** Changes the image of etcd that kubeadm remembers. */
  async remember(etcd: Partial<typeof QUORATE>): Promise<void> {
    const { data } = await this.get<{ data: { ClusterConfiguration: string } }>(
      "/api/v1/namespaces/kube-system/configmaps/kubeadm-config",
    );
    const configuration = parse(data.ClusterConfiguration) as { etcd: { local: object } };
    Object.assign(configuration.etcd.local, etcd);
    const patch = JSON.stringify({ data: { ClusterConfiguration: stringify(configuration) } });
    await shell('kubectl -n kube-system patch configmap kubeadm-config -p "$(cat)"', patch);
  }

  /**
   * Upgrades all control planes to the version that they have. That replaces only the pods whose manifests
   * change.
   */
  async upgrade(patches?: string, timeouts: object = {}): Promise<void> {
    const options = {
      imagePullPolicy: "Never",
      skipPhases: ["addon"],
      patches: patches && { directory: patches },
    };
    // kubeadm gives its Job only 15 s, which a busy machine may miss.
    const ignorePreflightErrors = [
      "SystemVerification",
      "CreateJob",
      "CoreDNSUnsupportedPlugins",
      "CoreDNSMigration",
    ];
    for (const machine of this.machines)
      await this.#kubeadm(machine, machine === this.first ? "upgrade apply" : "upgrade node", {
        kind: "UpgradeConfiguration",
        apply: { ...options, ignorePreflightErrors, kubernetesVersion: this.#version, forceUpgrade: true },
        node: { ...options, ignorePreflightErrors },
        timeouts,
      });
  }

  /** Reads from the first API server. Polling with kubectl would take much processor time. */
  async get<T>(path: string): Promise<T> {
    const [ca, cert, key] = ["ca.crt", "apiserver-kubelet-client.crt", "apiserver-kubelet-client.key"].map(
      (name) => this.first.read(`pki/${name}`),
    );
    const options = {
      host: this.first.address,
      port: 6443,
      path,
      ca,
      cert,
      key,
      signal: AbortSignal.timeout(15_000),
    };
    const response = await new Promise<IncomingMessage>((resolve, reject) =>
      get(options, resolve).on("error", reject),
    );
    const body = await json(response);
    if (response.statusCode !== 200) throw new Error(`GET ${path}: ${JSON.stringify(body)}`);
    return body as T;
  }

  async pods(namespace: string, labels = ""): Promise<Pod[]> {
    const path = `/api/v1/namespaces/${namespace}/pods?labelSelector=${encodeURIComponent(labels)}`;
    return (await this.get<{ items: Pod[] }>(path)).items;
  }

  /** Waits until exactly `count` pods have these labels, and all are ready. */
  untilReady(namespace: string, labels: string, count: number): Promise<Pod[]> {
    return until(`${count} ready pods with ${labels}`, async () => {
      const pods = await this.pods(namespace, labels);
      return pods.length === count && pods.every(isReady) && pods;
    });
  }

  /**
   * A running Deployment shows that the API server, the controllers, the scheduler and the kubelets all work.
   */
  async deploy(name: string): Promise<void> {
    await this.untilServing();
    await shell(`kubectl create deployment ${name} --image ${PAUSE_IMAGE} --replicas 2`);
    await this.untilReady("default", `app=${name}`, 2);
  }

  async untilServing(): Promise<void> {
    await until("the API server", () => shell("kubectl get --raw /readyz --request-timeout 10s"));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.directory === "") return;
    for (const machine of this.machines) await machine.powerOff();
    await shell("ip link delete lan");
    rmSync(this.directory, { recursive: true });
  }

  #kubeadm(machine: Machine, command: string, ...documents: readonly object[]): Promise<string> {
    const text = documents.map((one) => stringify({ apiVersion: API_VERSION, ...one })).join("---\n");
    return machine.shell(
      `cat > /run/kubeadm.yaml; env -u KUBECONFIG kubeadm ${command} --config /run/kubeadm.yaml`,
      text,
    );
  }
}
