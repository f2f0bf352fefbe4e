import { etcdProgram } from "../../../../harness/etcd-server";
import { eventually } from "../../../../harness/eventually";
import { missingPrograms } from "../control-plane";
import { Cluster } from "./cluster";
import { CONTROLLERS_WAIT, createNamespace } from "./controller-probes";
import { deployment, POD_SPEC } from "./manifests";
import { play } from "./play";
import { drawScenario } from "./scenario";
import { settle } from "./settle";
import { quorate } from "./undo-command";

jest.setTimeout(900_000);

const missing = [...missingPrograms(), ...(etcdProgram() === undefined ? ["etcd"] : [])];
if (missing.length > 0) console.warn(`Skipped: ${missing.join(", ")} not installed.`);

const podSpecWith = (image: string): object => ({
  template: { spec: { containers: [{ name: "main", image }] } },
});

(missing.length === 0 ? describe : describe.skip)(
  "an undo at an unmodified etcd, from a zipped snapshot,",
  () => {
    let cluster: Cluster;

    beforeAll(async () => {
      cluster = await Cluster.start("nothing", "etcd");
    });

    afterAll(() => cluster?.[Symbol.asyncDispose]());

    it("takes a bad image back, and leaves a Job finished that was running then", async () => {
      const api = cluster.namespace("shop");
      await createNamespace(api);
      await api.create(deployment({ name: "api", replicas: 1 }));
      const template = { spec: { ...POD_SPEC, restartPolicy: "Never" } };
      await api.create({ kind: "Job", metadata: { name: "charge" }, spec: { template } });
      await eventually("the Job's pod", CONTROLLERS_WAIT, async () =>
        (await api.read()).objects.keys().some((key) => key.includes("/charge-")),
      );
      const past = await settle(api, cluster.probes);
      const fromSnapshot = (await cluster.flagsOfPast(past.revision)).slice(2);

      const pod = past.objects
        .values()
        .find(({ kind, metadata }) => kind === "Pod" && metadata.name.startsWith("charge"))!;
      await api.patch("Pod", `${pod.metadata.name}/status`, { status: { phase: "Succeeded" } });
      const job = await eventually("the Job to finish", CONTROLLERS_WAIT, async () => {
        const found = await api.find("Job", "charge");
        return found?.status?.completionTime !== undefined && found;
      });
      const bad = await api.patch("Deployment", "api", { spec: podSpecWith("bad") });
      await settle(api, cluster.probes);

      const done = await quorate([
        "undelete",
        "--endpoints",
        cluster.address,
        "--kubernetes-namespace",
        "shop",
        ...fromSnapshot,
        "--yes",
      ]);
      expect(done).toMatchObject({
        exitCode: 0,
        stderr: expect.stringContaining("spec.template.spec.containers[main].image: bad -> main"),
      });
      const { objects } = await settle(api, cluster.probes);
      const restored = objects.get("/registry/deployments/shop/api")!;
      expect(restored).toMatchObject({ metadata: { uid: bad!.metadata.uid }, spec: podSpecWith("main") });
      expect(restored.metadata.generation).toBeGreaterThan(bad!.metadata.generation!);
      expect(objects.get("/registry/jobs/shop/charge")).toMatchObject({ status: job.status });
      expect([...objects.keys()].filter((key) => key.includes("/pods/shop/charge-"))).toHaveLength(1);
    });

    it("brings a deleted namespace back with its UIDs", async () => {
      const scenario = {
        ...drawScenario(18),
        encryption: "nothing",
        deleted: "namespace",
        isAppliedAgain: false,
      } as const;
      await play(scenario, cluster);
    });
  },
);
