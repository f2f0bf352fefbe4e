import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { connectToStore, untilStoreRuns, whileStopped } from "./control-plane";
import { ETCD, QUORATE } from "./kubernetes";
import { KUBEADM_MANUAL } from "./manual";
import { Scene } from "./scene";
import { shell } from "./shell";

const ETCD_IMAGE = `${ETCD.imageRepository}/etcd:${ETCD.imageTag}`;
const QUORATE_IMAGE = `${QUORATE.imageRepository}/etcd:${QUORATE.imageTag}`;
const GIVE_NAME_BACK = KUBEADM_MANUAL.quote('--force "$old-kept"');

// The steps are those of infra/kubeadm/README.md.
describe("three control planes with etcd", () => {
  const scene = new Scene();
  const { cluster } = scene;
  const onAll = (lines: string) =>
    Promise.all(cluster.machines.map((machine) => machine.shell(`old=docker.io/${ETCD_IMAGE}\n${lines}`)));
  let giveUpWritesOfQuorate: () => Promise<void>;

  scene.step("start", async () => {
    await cluster.boot(3);
    // etcd before 3.5.11 lacks the paths of kubeadm's probes.
    const patches = join(cluster.folder, "patches");
    const changes = ["startup", "liveness", "readiness"].map((probe) => ({
      op: "replace",
      path: `/spec/containers/0/${probe}Probe/httpGet/path`,
      value: "/health",
    }));
    mkdirSync(patches);
    writeFileSync(join(patches, "etcd+json.json"), JSON.stringify(changes));
    await cluster.init(ETCD, patches);
    await cluster.join("control plane", patches);
    connectToStore(scene);
    await cluster.deploy("on-etcd");
  });

  scene.step("are taken over without new pods", async () => {
    const filled = {
      "registry.k8s.io/etcd:VERSION": `docker.io/${ETCD_IMAGE}`,
      REGISTRY: "docker.io/quorate",
    };
    await onAll(KUBEADM_MANUAL.quote("takeover prepare", filled));
    giveUpWritesOfQuorate = await scene.mark();
    await onAll(KUBEADM_MANUAL.quote("pkill"));
    await untilStoreRuns(cluster, ETCD_IMAGE);
    await onAll("test -f /var/lib/etcd/proxy");
    await cluster.deploy("on-quorate");
  });

  scene.step("get Quorate's image by name, and keep it in an upgrade", async () => {
    await cluster.remember(QUORATE);
    for (const [at, machine] of cluster.machines.entries()) {
      await machine.shell(
        `cd /etc/kubernetes; sed 's|${ETCD_IMAGE}|${QUORATE_IMAGE}|' etcd.kept > next; mv next manifests/etcd.yaml`,
      );
      await untilStoreRuns(cluster, QUORATE_IMAGE, at + 1);
    }
    await onAll(GIVE_NAME_BACK);
    await cluster.upgrade();
    await untilStoreRuns(cluster, QUORATE_IMAGE);
  });

  scene.step("go back to etcd, without the writes since the takeover", async () => {
    await giveUpWritesOfQuorate();
    await onAll(GIVE_NAME_BACK);
    await whileStopped(
      cluster,
      "rm /var/lib/etcd/proxy; cp /etc/kubernetes/etcd.kept /etc/kubernetes/stopped/etcd.yaml",
    );
    await onAll("pkill -x kubelet");
    expect(await shell("kubectl get deployments -o name")).toBe("deployment.apps/on-etcd");
    await cluster.deploy("on-etcd-again");
  });
});
