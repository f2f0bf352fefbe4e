import { randomBytes } from "node:crypto";

import { eventually } from "../../../harness/eventually";
import { KubeadmMembers } from "../../../harness/kubeadm-members";
import { probeWithoutCredentials, listenersOf } from "../../../harness/listeners";
import { ControlPlane, missingPrograms, type ApiServerResponse } from "./control-plane";
import { NodeLeases } from "./node-leases";

jest.setTimeout(300_000);

const missing = missingPrograms();
if (missing.length > 0) console.warn(`Skipped: ${missing.join(", ")} not installed.`);

const STOPPED_CONTAINER = {
  ...{ name: "web", image: "web", imageID: "web", ready: false, restartCount: 0 },
  state: { terminated: { exitCode: 0, reason: "Completed" } },
};

interface Named {
  readonly metadata: { readonly name: string; readonly uid: string; readonly resourceVersion: string };
}
interface List {
  readonly metadata: { readonly continue?: string; readonly resourceVersion: string };
  readonly items: readonly Named[];
}

// Unmodified Kubernetes: two API servers and all controllers, on three members with kubeadm's flags and an
// intermediate CA.
(missing.length === 0 ? describe : describe.skip)("a control plane of Kubernetes", () => {
  let cluster: KubeadmMembers;
  let plane: ControlPlane;

  beforeAll(async () => {
    cluster = await KubeadmMembers.start();
    const urls = cluster.members.map(({ clientUrl }) => clientUrl);
    plane = await ControlPlane.start({
      endpoints: [urls.slice(0, 2), urls.slice(1)],
      flags: [...cluster.apiServerFlags, "--etcd-compaction-interval", "5s", "--event-ttl", "10s"],
      // The controllers renew their leadership often, and keep it while a member is killed on a busy machine.
      controllerFlags: [
        ...["--leader-elect=true", "--leader-elect-retry-period=500ms"],
        ...["--leader-elect-lease-duration=60s", "--leader-elect-renew-deadline=40s"],
      ],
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
    const gains = await probeWithoutCredentials(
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
    // The response must come from the watch caches, which ask the store for its revision, and not from a full
    // list.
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
      // After an unknown outcome the API server returns an error. Setting a number of replicas can be
      // repeated.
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

  describe("with a flood of pods that have a quota", () => {
    const PODS = "/api/v1/namespaces/flooded/pods";
    const ELECTION = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-controller-manager";
    const QUOTA = { prefix: "/registry/pods/", bytes: 2 * 1024 * 1024 };
    const CALLERS = 20;
    const REPORT = randomBytes(30_000).toString("base64");
    /**
     * The flood goes on until each node and the controllers have renewed this often after the first refusal.
     */
    const RENEWALS = 5;
    let nodes: NodeLeases;
    let logBefore: string;

    const pod = (metadata: object, spec: object = {}) => ({
      ...{ apiVersion: "v1", kind: "Pod", metadata },
      spec: { containers: [{ name: "web", image: "web" }], ...spec },
    });
    const largePod = pod({
      generateName: "flood-",
      labels: { app: "flood" },
      annotations: { report: REPORT },
    });
    const kubectl = (args: readonly string[], object?: object): Promise<string> =>
      plane.kubectl(0, [...args, "--namespace", "flooded"], JSON.stringify(object));
    const create = (object: object): Promise<string> => kubectl(["create", "--filename", "-"], object);
    const setQuota = (bytes: number): Promise<string> =>
      cluster.quorate("quota", "set", QUOTA.prefix, "--bytes", `${bytes}`);
    const election = async (): Promise<{ readonly renewTime: string }> =>
      (JSON.parse(await plane.get(1, ELECTION)) as { spec: { renewTime: string } }).spec;

    beforeAll(async () => {
      await plane.kubectl(0, ["create", "namespace", "flooded"]);
      await eventually("the service account of pods", { withinMs: 60_000 }, () =>
        plane.get(0, "/api/v1/namespaces/flooded/serviceaccounts/default"),
      );
      nodes = await NodeLeases.start(plane, ["node-1", "node-2", "node-3"]);
      await create(pod({ name: "running" }, { nodeName: "node-1" }));
      await create(pod({ name: "guarded", finalizers: ["example.com/guard"] }));
      await setQuota(QUOTA.bytes);
      logBefore = await plane.controllersLog();
    });

    afterAll(() => nodes?.stop());

    it("refuses pods at the quota, while nodes and controllers renew their leases", async () => {
      const electionBefore = await election();
      const responses: ApiServerResponse[] = [];
      const isRefusal = ({ status }: ApiServerResponse): boolean => status !== 201;
      let isOver = false;
      const flood = Array.from({ length: CALLERS }, async () => {
        while (!isOver) {
          const { status, body } = await plane.send(0, "POST", PODS, largePod);
          responses.push({ status, body: status === 201 ? "" : body });
        }
      });
      try {
        await eventually("a refusal", { withinMs: 60_000 }, () => responses.some(isRefusal));
        const [renewedBefore, renewTimes] = [nodes.fewestRenewals, new Set<string>()];
        await eventually("renewals during the flood", { withinMs: 60_000, everyMs: 200 }, async () => {
          renewTimes.add((await election()).renewTime);
          return renewTimes.size > RENEWALS && nodes.fewestRenewals >= renewedBefore + RENEWALS;
        });
        for (const server of [0, 1]) expect(await plane.get(server, "/readyz")).toBe("ok");
        await kubectl(["create", "configmap", "report", `--from-literal=report=${REPORT}`]);
      } finally {
        isOver = true;
        await Promise.all(flood);
      }
      const refusals = responses.filter(isRefusal);
      expect(refusals.filter(({ body }) => !body.includes(QUOTA.prefix))).toEqual([]);
      // A pod is a little larger than its report.
      const reportBytes = (responses.length - refusals.length) * REPORT.length;
      expect(reportBytes).toBeLessThan(QUOTA.bytes);
      expect(reportBytes).toBeGreaterThan(0.9 * QUOTA.bytes);
      expect(nodes.failures).toEqual([]);
      expect(await election()).toEqual({ ...electionBefore, renewTime: expect.any(String) as string });
      expect((await plane.controllersLog()).slice(logBefore.length)).not.toMatch(/^E.*leaderelection\.go.*/m);
    });

    it("tells kubectl the prefix, the limit and the use", async () => {
      const said = await create(largePod).catch((error: Error) => error.message);
      const refusal = `prefix "${QUOTA.prefix}" has a limit of ${QUOTA.bytes} bytes and uses (\\d+)`;
      const use = Number(new RegExp(`Error from server.*quota exceeded: ${refusal}`).exec(said)?.[1]);
      expect([said, use > QUOTA.bytes - 2 * REPORT.length && use <= QUOTA.bytes]).toEqual([said, true]);
    });

    // An API server first adds the time of deletion to a pod, which makes it larger.
    it("deletes pods above the quota, also gracefully and with a finalizer", async () => {
      await setQuota(0.75 * QUOTA.bytes);
      await kubectl(["delete", "pod", "running", "guarded", "--wait=false"]);
      for (const name of ["running", "guarded"])
        expect(await plane.get(0, `${PODS}/${name}`)).toContain('"deletionTimestamp"');
      // What a kubelet does when it has stopped a pod, and a controller when it has cleaned up.
      const stopped = { status: { phase: "Succeeded", containerStatuses: [STOPPED_CONTAINER] } };
      expect(await plane.send(0, "PATCH", `${PODS}/running/status`, stopped)).toMatchObject({ status: 200 });
      await kubectl(["delete", "pod", "running", "--grace-period=0", "--force", "--ignore-not-found"]);
      await kubectl(["patch", "pod", "guarded", "--type=merge", '--patch={"metadata":{"finalizers":null}}']);
      await kubectl(["delete", "--raw", `${PODS}?labelSelector=app=flood`]);
      expect((await list(1, PODS)).items).toEqual([]);
    });

    it("creates pods again after the deletion, and no renewal has failed", async () => {
      await create(largePod);
      await nodes.stop();
      expect(nodes.failures).toEqual([]);
    });
  });
});
