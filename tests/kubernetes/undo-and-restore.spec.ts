import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";

import { WriteLoad } from "../e2e/support/write-load";
import { repositoryRoot } from "../harness/repository";
import { connectToStore, etcdctl, inPod, installProgram, startAll, untilStoreRuns } from "./control-plane";
import { QUORATE } from "./kubernetes";
import { PAUSE_IMAGE } from "./machine";
import { KUBEADM_MANUAL } from "./manual";
import { Scene } from "./scenario";
import { report, shell, until } from "./shell";

/** Of a node's directories, only /var survives its power cut. */
const BACKUPS = "/var/backups";
const RPO_MS = 2000;
/** Controllers that would delete the objects again have done so long before. */
const WATCHED_MS = 300_000;
const DEFINITION = {
  apiVersion: "apiextensions.k8s.io/v1",
  kind: "CustomResourceDefinition",
  metadata: { name: "databases.example.com" },
  spec: {
    ...{ group: "example.com", scope: "Namespaced", names: { plural: "databases", kind: "Database" } },
    versions: [{ name: "v1", served: true, storage: true, schema: { openAPIV3Schema: { type: "object" } } }],
  },
};
const DATABASE = {
  apiVersion: "example.com/v1",
  kind: "Database",
  metadata: { name: "orders", namespace: "shop" },
};

describe("the only control plane, with continuous backup,", () => {
  const scene = new Scene();
  const { cluster } = scene;
  const uids = (): Promise<string> =>
    shell(
      "kubectl -n shop get namespace/shop deployment/web service/web secret/keys database/orders -o jsonpath='{.items[*].metadata.uid}'",
    );
  const untilBackedUp = () =>
    until("continuous backups", async () => {
      const status = await inPod(cluster.first, "quorate backup status --data-dir /var/lib/etcd -w json");
      const { last, lagMs } = JSON.parse(status) as { last?: object; lagMs?: number };
      return last !== undefined && lagMs !== undefined && lagMs < RPO_MS;
    });

  scene.step("runs an agent as a static pod", async () => {
    await cluster.boot(1);
    await cluster.init(QUORATE);
    connectToStore(scene);
    await untilStoreRuns(cluster, `quorate/etcd:${QUORATE.imageTag}`);
    await installProgram(cluster);
    const manifest = readFileSync(join(repositoryRoot, "infra/kubeadm/backup-agent.yaml"), "utf8")
      .replace("REGISTRY", "quorate")
      .replace("path: /mnt/backups", `path: ${BACKUPS}`);
    const path = KUBEADM_MANUAL.quote("manifests/quorate-backups.yaml");
    await cluster.first.shell(`mkdir -p ${BACKUPS}; cat > ${path}`, manifest);
    await untilBackedUp();
    expect(await inPod(cluster.first, "quorate doctor --data-dir /var/lib/etcd")).toMatch(
      /backups +│ ok .*backed up/,
    );
  });

  scene.step(
    "gets a deleted namespace back with one command, although the history is compacted",
    async () => {
      await shell(
        "kubectl create -f - && kubectl wait --for condition=established crd --all",
        JSON.stringify(DEFINITION),
      );
      await shell(`
      kubectl create namespace shop
      kubectl -n shop create deployment web --image ${PAUSE_IMAGE} --replicas 2
      kubectl -n shop expose deployment web --port 80
      kubectl -n shop create secret generic keys --from-literal key=value`);
      await shell("kubectl create -f -", JSON.stringify(DATABASE));
      await cluster.untilReady("shop", "app=web", 2);
      const before = await uids();
      // A time is known to a second.
      const time = new Date(Date.now() + RPO_MS).toISOString();
      await until("that time", () => Date.now() > Date.parse(time));

      await shell("kubectl delete namespace shop");
      const { header } = JSON.parse(await etcdctl(cluster.first, "get none -w json")) as {
        header: { revision: number };
      };
      await etcdctl(cluster.first, `compact --physical ${header.revision}`);
      const command = KUBEADM_MANUAL.quote("--kubernetes-namespace", {
        NODE: cluster.first.name,
        "2026-01-31T12:00:00Z": time,
      });
      const said = await shell(`${command} --yes 2>&1`);
      report(said);
      expect(said).toContain("from the backups");

      for (const end = performance.now() + WATCHED_MS; performance.now() < end; await pause(10_000))
        expect(await uids()).toBe(before);
      const pods = await cluster.untilReady("shop", "app=web", 2);
      // The status of a pod came back too, so only its processes prove that it runs.
      const running = await cluster.first.shell(`
      for id in $(ctr -n k8s.io containers list -q 'labels."io.kubernetes.pod.namespace"==shop,labels."io.cri-containerd.kind"==container'); do
        ctr -n k8s.io tasks list | grep "^$id .*RUNNING" || true
      done`);
      expect(running.split("\n").filter(Boolean)).toHaveLength(pods.length);
    },
  );

  scene.step("loses at most two seconds with its disk", async () => {
    const { first } = cluster;
    const before = await uids();
    const giveUpLaterWrites = await scene.mark();
    const load = new WriteLoad(
      { prefix: "last/", writers: 1, pace: "calm" },
      {
        put: (request) => scene.call((client) => client.put(request)),
        range: (request) => scene.call((client) => client.range(request)),
      },
    );
    await until(
      "some seconds of writes",
      () =>
        (load.acknowledged.at(-1)?.returnedAt ?? 0) - (load.acknowledged[0]?.returnedAt ?? 0) > 5 * RPO_MS,
    );
    await first.powerOff();
    const lostAt = new Date().toISOString();
    await load.stop();
    rmSync(join(first.disk, "var/lib/etcd"), { recursive: true });
    // The kubelet starts an empty store, and the agent backs that up too.
    await first.powerOn();
    await until(
      "a backup of the empty store",
      async () =>
        (await first.shell(`ls ${BACKUPS}/*/*-full-*/manifest 2>/dev/null | sort | tail -1`)).split("/")[4]! >
        lostAt.replaceAll(/[-:]/g, "").toLowerCase(),
    );

    const restore = KUBEADM_MANUAL.quote("quorate-kubeadm restore /mnt/backups", {
      "/mnt/backups": BACKUPS,
      NODE: first.name,
      ADDRESS: first.address,
      "2026-01-31T12:00:00Z": lostAt,
    });
    report(await first.shell(`${restore} 2>&1`));
    await startAll(cluster);
    await giveUpLaterWrites();
    const { kvs } = await scene.call((client) =>
      client.range({ key: Buffer.from("last/"), rangeEnd: Buffer.from("last0") }),
    );
    const kept = new Set(kvs.map(({ key }) => Buffer.from(key!).toString()));
    const lost = load.acknowledged.filter(({ key }) => !kept.has(key));
    const lostMs = lost.length === 0 ? 0 : lost.at(-1)!.returnedAt - lost[0]!.returnedAt;
    report(`lost ${lost.length} of ${load.acknowledged.length} writes, those of ${lostMs.toFixed(0)} ms`);
    expect(lostMs).toBeLessThanOrEqual(RPO_MS);
    expect(await uids()).toBe(before);
    await untilBackedUp();
    await cluster.deploy("after");
  });
});
