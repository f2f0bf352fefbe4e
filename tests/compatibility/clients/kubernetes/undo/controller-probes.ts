import { eventually } from "../../../../harness/eventually";
import { claim, dataObject, deployment, POD_SPEC, statefulSet } from "./manifests";
import type { NamespaceApi } from "./namespace-api";
import type { Manifest } from "./objects";

/** A deadline for the controllers that also holds on a busy machine. */
export const CONTROLLERS_WAIT = { withinMs: 180_000, everyMs: 100 };

const PROBE = "probe";
const WORKLOADS = [
  statefulSet({ name: PROBE, ownsClaims: false }, 0),
  deployment({ name: PROBE, replicas: 0 }),
];
const GARBAGE: readonly Manifest[] = [
  ...(["ConfigMap", "Secret", "Widget"] as const).map((kind) => dataObject(kind, PROBE, "")),
  claim(PROBE),
  { kind: "Pod", metadata: { name: PROBE }, spec: POD_SPEC },
];
const MISSING_OWNER = { apiVersion: "v1", kind: "ConfigMap", name: "missing", uid: "missing" };

/**
 * Tells when the controllers have caught up, without a guess of how long they need.
 *
 * Watches and work queues keep their order. So a controller that has answered a probe has also taken up all
 * earlier changes of that kind.
 */
export class ControllerProbes {
  /** Each round gives the workloads a new history limit. It starts at their default. */
  #round = 10;

  /** @param api The namespace that was given to `install`. */
  constructor(private readonly api: NamespaceApi) {}

  static async install(api: NamespaceApi): Promise<void> {
    await createNamespace(api);
    for (const workload of WORKLOADS) await api.create(workload);
  }

  async untilResponded(): Promise<void> {
    this.#round += 1;
    await Promise.all([
      ...WORKLOADS.map((workload) => this.#untilObserved(workload)),
      ...GARBAGE.map((garbage) => this.#untilCollected(garbage)),
    ]);
  }

  async #untilObserved({ kind }: Manifest): Promise<void> {
    await this.api.patch(kind, PROBE, { spec: { revisionHistoryLimit: this.#round } });
    await eventually(`the controller of a ${kind}`, CONTROLLERS_WAIT, async () => {
      const { metadata, status } = (await this.api.find(kind, PROBE))!;
      return status?.observedGeneration === metadata.generation;
    });
  }

  async #untilCollected(garbage: Manifest): Promise<void> {
    await this.api.create({ ...garbage, metadata: { name: PROBE, ownerReferences: [MISSING_OWNER] } });
    await eventually(
      `the garbage collector to delete a ${garbage.kind}`,
      CONTROLLERS_WAIT,
      async () => (await this.api.find(garbage.kind, PROBE)) === undefined,
    );
  }
}

/** Creates the namespace unless it exists, and waits until it admits pods. */
export async function createNamespace(api: NamespaceApi): Promise<void> {
  await api.create({ kind: "Namespace", metadata: { name: api.name } });
  await eventually(`the service account of ${api.name}`, CONTROLLERS_WAIT, () =>
    api.find("ServiceAccount", "default"),
  );
}
