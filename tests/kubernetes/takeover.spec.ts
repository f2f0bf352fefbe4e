import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { connectToStore, installProgram, onAll, startAll, untilStoreRuns } from "./control-plane";
import { ETCD, QUORATE } from "./kubernetes";
import { KUBEADM_MANUAL } from "./manual";
import { Scene } from "./scenario";
import { shell } from "./shell";

const ETCD_IMAGE = `${ETCD.imageRepository}/etcd:${ETCD.imageTag}`;
const QUORATE_IMAGE = `${QUORATE.imageRepository}/etcd:${QUORATE.imageTag}`;
const command = (name: string): string =>
  KUBEADM_MANUAL.quote(`quorate-kubeadm ${name}`, { REGISTRY: QUORATE.imageRepository });

// The steps are those of infra/kubeadm/README.md.
describe("three control planes with etcd", () => {
  const scene = new Scene();
  const { cluster } = scene;
  let giveUpWritesOfQuorate: () => Promise<void>;

  scene.step("start", async () => {
    await cluster.boot(3);
    // etcd before 3.5.11 lacks the paths of kubeadm's probes.
    const patches = join(cluster.directory, "patches");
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
    await installProgram(cluster);
  });

  async function takeOver(deployment: string): Promise<void> {
    await onAll(cluster, command("prepare"));
    giveUpWritesOfQuorate = await scene.mark();
    await onAll(cluster, command("switch"));
    await untilStoreRuns(cluster, ETCD_IMAGE);
    await cluster.deploy(deployment);
    await onAll(cluster, "test -f /var/lib/etcd/proxy");
  }

  async function serveFromEtcd(deployment: string): Promise<void> {
    await startAll(cluster);
    await onAll(cluster, "pkill -x kubelet");
    expect(await shell("kubectl get deployments -o name")).not.toContain("on-quorate");
    await cluster.deploy(deployment);
  }

  scene.step("are taken over without new pods", () => takeOver("on-quorate"));

  scene.step("get Quorate's image by name, and keep it in an upgrade", async () => {
    await cluster.remember(QUORATE);
    for (const [at, machine] of cluster.machines.entries()) {
      await machine.shell(command("finish"));
      await untilStoreRuns(cluster, QUORATE_IMAGE, at + 1);
      await shell("kubectl wait --for condition=Ready nodes --all --timeout 120s");
    }
    await cluster.upgrade();
    await untilStoreRuns(cluster, QUORATE_IMAGE);
  });

  scene.step("go back to etcd, without the writes since the takeover", async () => {
    await giveUpWritesOfQuorate();
    await onAll(cluster, command("back --discard-writes"));
    await serveFromEtcd("on-etcd-again");
  });

  scene.step("are taken over again, after a preparation that has failed", async () => {
    const { first } = cluster;
    await first.shell("touch /var/lib/etcd/quorate");
    await expect(first.shell(command("prepare"))).rejects.toThrow("etcd serves on");
    await expect(first.shell(command("switch"))).rejects.toThrow("not prepared");
    await first.shell("rm /var/lib/etcd/quorate");
    await takeOver("on-quorate-again");
  });

  scene.step("go back again, after a way back that broke off", async () => {
    await giveUpWritesOfQuorate();
    const { first } = cluster;
    await first.shell("cd /var/lib/etcd; rm proxy; mkdir proxy");
    await Promise.allSettled(
      cluster.machines.map((machine) => machine.shell(command("back --discard-writes"))),
    );
    await expect(first.shell(command("start"))).rejects.toThrow("has not finished");
    await first.shell("rmdir /var/lib/etcd/proxy");
    await onAll(cluster, command("back --discard-writes"));
    await serveFromEtcd("on-etcd-at-last");
  });
});
