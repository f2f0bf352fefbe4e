import { backUp, connectToStore, inPod, untilStoreRuns } from "./control-plane";
import { NEXT_TAG, QUORATE } from "./kubernetes";
import { Scene } from "./scenario";

// The short scene that CI runs.
describe("one control plane", () => {
  const scene = new Scene();
  const { cluster } = scene;

  scene.step("starts with two lines in kubeadm's configuration", async () => {
    await cluster.boot(1);
    await cluster.init(QUORATE);
    connectToStore(scene);
    await untilStoreRuns(cluster, `quorate/etcd:${QUORATE.imageTag}`);
    await cluster.deploy("first");
    // Warnings about the disk depend on this machine.
    const findings = await inPod(cluster.first, "quorate doctor --data-dir /var/lib/etcd");
    expect(findings).not.toMatch(/can't be asked|(?:backups|security) +│ warning/);
  });

  scene.step("is upgraded without a patch", async () => {
    await cluster.remember({ imageTag: NEXT_TAG });
    await cluster.upgrade();
    await untilStoreRuns(cluster, `quorate/etcd:${NEXT_TAG}`);
  });

  scene.step("is backed up in its pod", () => backUp(cluster));
});
