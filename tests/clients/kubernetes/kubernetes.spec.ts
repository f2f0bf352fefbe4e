import { eventually } from "../../harness/eventually";
import { KubeadmMembers } from "../../harness/kubeadm-members";
import { gainsOfOutsider, listenersOf } from "../../harness/listeners";
import { ControlPlane, missingPrograms } from "./control-plane";

jest.setTimeout(300_000);

const missing = missingPrograms();
if (missing.length > 0) console.warn(`Skipped: ${missing.join(", ")} not installed.`);

interface Named {
  readonly metadata: { readonly name: string; readonly uid: string; readonly resourceVersion: string };
}
interface List {
  readonly metadata: { readonly continue?: string; readonly resourceVersion: string };
  readonly items: readonly Named[];
}

// Unmodified Kubernetes: two API servers and all controllers, on three members with kubeadm's flags and an intermediate CA.
(missing.length === 0 ? describe : describe.skip)("a control plane of Kubernetes", () => {
  let cluster: KubeadmMembers;
  let plane: ControlPlane;

  beforeAll(async () => {
    cluster = await KubeadmMembers.start();
    const urls = cluster.members.map(({ clientUrl }) => clientUrl);
    plane = await ControlPlane.start({
      endpoints: [urls.slice(0, 2), urls.slice(1)],
      flags: [...cluster.apiServerFlags, "--etcd-compaction-interval", "5s", "--event-ttl", "10s"],
    });
    await plane.kubectl(0, ["create", "namespace", "shop"]);
  });

  afterAll(async () => {
    await plane?.[Symbol.asyncDispose]();
    await cluster?.[Symbol.asyncDispose]();
  });

  const list = async (server: number, path: string): Promise<List> =>
    JSON.parse(await plane.get(server, path)) as List;

  const scale = (replicas: number): Promise<string> =>
    plane.kubectl(0, ["scale", "--namespace", "shop", "deployment/web", `--replicas=${replicas}`]);

  const untilReplicas = (server: number, replicas: number): Promise<string> =>
    plane.kubectl(server, [
      ...["wait", "--namespace", "shop", "deployment/web", "--timeout=50s"],
      `--for=jsonpath={.status.replicas}=${replicas}`,
    ]);

  it("runs controllers that create the declared objects", async () => {
    const deployment = {
      apiVersion: "apps/v1",
      kind: "Deployment",
      metadata: { name: "web", namespace: "shop" },
      spec: {
        replicas: 5,
        selector: { matchLabels: { app: "web" } },
        template: {
          metadata: { labels: { app: "web" } },
          spec: { containers: [{ name: "web", image: "web" }] },
        },
      },
    };
    await plane.kubectl(0, ["create", "--filename", "-"], JSON.stringify(deployment));
    await untilReplicas(1, 5);
    const pods = await list(1, "/api/v1/namespaces/shop/pods");
    expect(pods.items).toHaveLength(5);
  });

  it("gives a Secret to no process without a certificate, at any address of the members", async () => {
    const secret = { cluster: "etcd-cluster", key: "/registry/secrets/shop/db", value: "hunter2" };
    await plane.kubectl(0, [
      "create",
      "secret",
      "generic",
      "db",
      "-n",
      "shop",
      `--from-literal=p=${secret.value}`,
    ]);
    const listeners = cluster.members.flatMap(({ process }) => listenersOf(process.pid!));
    expect(listeners.filter(({ kind }) => kind !== "tcp")).toEqual([]);
    const gains = await gainsOfOutsider(
      listeners.map(({ address }) => address),
      secret,
    );
    expect(gains.flat()).toEqual(["metrics", "metrics", "metrics"]);
  });

  it("reads a new object at another API server at once", async () => {
    for (let i = 0; i < 10; i += 1) {
      const writer = i % 2;
      await plane.kubectl(writer, [
        ...["create", "configmap", `note-${i}`, "--namespace", "shop"],
        `--from-literal=i=${i}`,
      ]);
      const notes = await list(1 - writer, "/api/v1/namespaces/shop/configmaps");
      expect(notes.items.map(({ metadata }) => metadata.name)).toContain(`note-${i}`);
    }
    // The answer must come from the watch caches, which ask the store for its revision, and not from a full list.
    for (const server of [0, 1]) {
      const metrics = (await plane.get(server, "/metrics")).split("\n");
      const consistentReads = metrics.filter((line) => line.includes("consistent_read_total{"));
      expect(consistentReads.filter((line) => line.includes('success="true"'))).not.toEqual([]);
      expect(consistentReads.filter((line) => line.includes('fallback="true"'))).toEqual([]);
    }
  });

  it("continues while the leader is killed, with complete watch caches", async () => {
    for (const replicas of [40, 10, 60]) {
      const leader = await cluster.leader();
      const scaled = scale(replicas);
      await leader.process.kill();
      // After an unknown outcome the API server returns an error. Setting a number of replicas can be repeated.
      await scaled.catch(() => eventually("an answer", { withinMs: 20_000 }, () => scale(replicas)));
      await untilReplicas(1, replicas);
      leader.process.start();
      await cluster.untilReady();
    }
    for (const path of ["/api/v1/namespaces/shop/pods", "/apis/apps/v1/namespaces/shop/replicasets"]) {
      await eventually(`${path} to be the same in store and caches`, { withinMs: 20_000 }, async () => {
        const [stored, ...cached] = await Promise.all([
          // The store answers paged reads at a given revision, the cache answers reads at any revision.
          list(0, `${path}?limit=1000`),
          list(0, `${path}?resourceVersion=0`),
          list(1, `${path}?resourceVersion=0`),
        ]);
        return cached.every(({ items }) => JSON.stringify(items) === JSON.stringify(stored.items));
      });
    }
  });

  it("compacts the store, and refuses the next page of an old list", async () => {
    const first = await list(0, "/api/v1/namespaces/shop/configmaps?limit=2");
    const next = `/api/v1/namespaces/shop/configmaps?limit=2&continue=${first.metadata.continue}`;
    expect((await list(0, next)).items).toHaveLength(2);
    await eventually("the list to expire", { withinMs: 60_000, everyMs: 500 }, () =>
      list(0, next).then(
        () => false,
        (error: Error) => error.message.includes('"reason":"Expired"'),
      ),
    );
  });

  it("deletes events when their lease ends", async () => {
    const countEvents = async (): Promise<number> =>
      (await list(1, "/api/v1/namespaces/shop/events?limit=1000")).items.length;
    await scale(1);
    await eventually("events", { withinMs: 20_000 }, async () => (await countEvents()) > 0);
    await eventually(
      "events to expire",
      { withinMs: 60_000, everyMs: 500 },
      async () => (await countEvents()) === 0,
    );
  });

  it("deletes a namespace with all its objects", async () => {
    await plane.kubectl(0, ["delete", "namespace", "shop", "--timeout=50s"]);
    expect((await list(1, "/api/v1/pods")).items).toEqual([]);
  });
});
