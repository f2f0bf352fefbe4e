import { join } from "node:path";

import { repositoryRoot } from "../harness/repository";
import { connectToStore, untilStoreRuns } from "./control-plane";
import { ETCD, NEXT_TAG } from "./kubernetes";
import { Scene } from "./scenario";
import { shell, until } from "./shell";

describe("a control plane with the patch", () => {
  const scene = new Scene();
  const { cluster } = scene;
  const patches = join(repositoryRoot, "infra/kubeadm/patches");

  scene.step("starts", async () => {
    await cluster.boot(1);
    await cluster.init(ETCD, patches);
    connectToStore(scene);
    await untilStoreRuns(cluster, "quorate:0.5.0");
    await cluster.deploy("first");
  });

  scene.step("is upgraded with the patch", async () => {
    const next = join(cluster.directory, "patches");
    await shell(`cp -r ${patches} ${next}; sed -i s/0.5.0/${NEXT_TAG}/ ${next}/*`);
    await cluster.upgrade(next);
    await untilStoreRuns(cluster, `quorate:${NEXT_TAG}`);
  });

  scene.step("is rolled back by an upgrade without the patch, because etcd refuses the folder", async () => {
    const refusal = "grep -ri 'both member and proxy' /var/log/pods/kube-system_etcd-*";
    await Promise.all([
      expect(cluster.upgrade(undefined, { upgradeManifests: "100s" })).rejects.toThrow(
        /rolled .*back|recover/,
      ),
      until("the refusal of etcd", () => cluster.first.shell(refusal)),
    ]);
    await untilStoreRuns(cluster, `quorate:${NEXT_TAG}`);
    expect(await shell("kubectl get deployments -o name")).toBe("deployment.apps/first");
  });
});
