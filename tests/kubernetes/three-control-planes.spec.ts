import { randomBytes } from "node:crypto";

import {
  backUp,
  backUpAsScheduled,
  connectToStore,
  etcdctl,
  inPod,
  installProgram,
  onAll,
  restoreCommand,
  startAll,
  untilStoreRuns,
} from "./control-plane";
import { NEXT_TAG, QUORATE } from "./kubernetes";
import { Scene } from "./scenario";
import { shell, until } from "./shell";

describe("three control planes", () => {
  const scene = new Scene();
  const { cluster } = scene;

  scene.step("start and join with two lines in kubeadm's configuration", async () => {
    await cluster.boot(3);
    await cluster.init(QUORATE);
    connectToStore(scene);
    await scene.write();
    await cluster.join("control plane");
    await untilStoreRuns(cluster, `quorate/etcd:${QUORATE.imageTag}`);
    await cluster.deploy("first");
    expect((await etcdctl(cluster.first, "member list")).match(/, started, .*, false$/gm)).toHaveLength(3);
    expect(await etcdctl(cluster.first, "alarm list")).toBe("");
  });

  scene.step("lose a member by kubeadm reset, and get it back by join", async () => {
    const machine = cluster.machines[2]!;
    await machine.shell("env -u KUBECONFIG kubeadm reset --force; pkill -x kubelet || true");
    expect(await etcdctl(cluster.first, "member list")).not.toContain(machine.address);
    await shell(`kubectl delete node ${machine.name}`);
    await cluster.join("control plane", undefined, [machine]);
    await untilStoreRuns(cluster, `quorate/etcd:${QUORATE.imageTag}`);
  });

  scene.step("report a smaller size after a compaction and a defragmentation", async () => {
    const status = async () => {
      const text = await etcdctl(cluster.first, "endpoint status -w json");
      return (JSON.parse(text) as [{ Status: { dbSize: number; header: { revision: number } } }])[0].Status;
    };
    for (let version = 0; version < 20; version += 1)
      await scene.call((client) => client.put({ key: Buffer.from("large"), value: randomBytes(500_000) }));
    const before = await status();
    await etcdctl(cluster.first, `compact ${before.header.revision}`);
    await etcdctl(cluster.first, "defrag --cluster");
    expect((await status()).dbSize).toBeLessThan(before.dbSize - 8_000_000);
  });

  scene.step("are upgraded one at a time", async () => {
    await cluster.remember({ imageTag: NEXT_TAG });
    await cluster.upgrade();
    await untilStoreRuns(cluster, `quorate/etcd:${NEXT_TAG}`);
  });

  scene.step("take writes while the leader's node has no power", async () => {
    const rows = await etcdctl(cluster.first, "endpoint status --cluster");
    const leaderRow = rows.split("\n").find((row) => row.includes(", true, false,"))!;
    const leader = cluster.machines.find(({ address }) => leaderRow.includes(address))!;
    await leader.powerOff();
    await scene.write();
    await leader.powerOn();
    await untilStoreRuns(cluster, `quorate/etcd:${NEXT_TAG}`);
    for (const machine of cluster.machines)
      await until("its kubelet", () => inPod(machine, "etcd --version"));
  });

  scene.step("are backed up by Kubernetes' runbook, and restored", async () => {
    await installProgram(cluster);
    const giveUpLaterWrites = await scene.mark();
    await backUp(cluster);
    await shell("kubectl delete deployment first");
    await giveUpLaterWrites();
    await onAll(cluster, await restoreCommand(cluster, "/var/lib/etcd/snapshot.db"));
    await startAll(cluster);
    await untilStoreRuns(cluster, `quorate/etcd:${NEXT_TAG}`);
    expect(await shell("kubectl get deployments -o name")).toBe("deployment.apps/first");
    await cluster.deploy("second");
  });

  scene.step("are restored again from a scheduled backup, after a restore that broke off", async () => {
    const giveUpLaterWrites = await scene.mark();
    const restore = await restoreCommand(cluster, await backUpAsScheduled(cluster));
    await shell("kubectl delete deployment second");
    await giveUpLaterWrites();
    await expect(cluster.first.shell(restore.replace("/var/tmp/snapshot.db", "/etc/hosts"))).rejects.toThrow(
      "Nothing was changed",
    );
    await onAll(cluster, restore);
    // This is how a node is left that fails between the two moves.
    await cluster.first.shell("rm -r /var/lib/etcd/member");
    await expect(cluster.first.shell("quorate-kubeadm start")).rejects.toThrow("Repeat the restore");
    await cluster.first.shell(restore);
    await startAll(cluster);
    await untilStoreRuns(cluster, `quorate/etcd:${NEXT_TAG}`);
    expect(await shell("kubectl get deployments -o name")).toContain("deployment.apps/second");
    await cluster.deploy("third");
  });

  scene.step("give doctor nothing to warn of", async () => {
    expect(await inPod(cluster.first, "quorate doctor --data-dir /var/lib/etcd")).not.toMatch(/warning/);
  });
});
