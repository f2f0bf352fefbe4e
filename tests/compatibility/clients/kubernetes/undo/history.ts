/** Plays what happens to a namespace before its undo. */
import { eventually } from "../../../../harness/eventually";
import { CONTROLLERS_WAIT, createNamespace, type ControllerProbes } from "./controller-probes";
import {
  dataObject,
  oldDependant,
  oldManifests,
  operatorResource,
  SETTINGS,
  statefulSet,
  UPLOADS,
  youngOwner,
} from "./manifests";
import type { NamespaceApi } from "./namespace-api";
import { apiVersionOf, type Kind, type Manifest } from "./objects";
import type { Scenario, StatefulSetPlan } from "./scenario";
import { settle, type Snapshot } from "./settle";

const FILLER_KINDS = ["ConfigMap", "ConfigMap", "Secret", "Widget"] as const;
const CALLERS = 16;

export class History {
  constructor(
    private readonly scenario: Scenario,
    private readonly api: NamespaceApi,
    private readonly probes: ControllerProbes,
  ) {}

  /** @returns The restore point. */
  async build(): Promise<Snapshot> {
    const { statefulSets, adoptions } = this.scenario;
    await this.#applyOldManifests();
    for (const adoption of adoptions) await this.api.create(oldDependant(adoption));
    await this.#settle();
    await this.#fill();
    for (const { name, replicas, lateReplicas } of statefulSets)
      await this.#scale(name, replicas + lateReplicas);
    await this.#recreate("before");
    await this.#applyYoungManifests();
    return await this.#settle();
  }

  /** @returns The state that the undo finds. */
  async corrupt(): Promise<Snapshot> {
    const { deleted, isAppliedAgain } = this.scenario;
    await this.#recreate("after");
    await (deleted === "namespace" ? this.#deleteNamespace() : this.#deletePart());
    if (isAppliedAgain) {
      await this.#settle();
      await this.#applyOldManifests();
      await this.#applyYoungManifests();
    }
    return await this.#settle();
  }

  async #applyOldManifests(): Promise<void> {
    await createNamespace(this.api);
    for (const manifest of oldManifests(this.scenario)) await this.api.create(manifest);
  }

  async #fill(): Promise<void> {
    const { count, bytesEach } = this.scenario.filler;
    const padding = "x".repeat(bytesEach);
    const createShare = async (caller: number): Promise<void> => {
      for (let at = caller; at < count; at += CALLERS) {
        const kind = FILLER_KINDS[at % FILLER_KINDS.length]!;
        await this.api.create(dataObject(kind, `filler${at}`, padding, { filler: "yes" }));
      }
    };
    await Promise.all(Array.from({ length: CALLERS }, (_, caller) => createShare(caller)));
  }

  async #applyYoungManifests(): Promise<void> {
    const { adoptions, statefulSets } = this.scenario;
    for (const plan of adoptions) await this.#adopt(youngOwner(plan), plan.dependant, plan.name);
    for (const plan of statefulSets.filter(({ isOperated }) => isOperated))
      await this.#adopt(operatorResource(plan), "StatefulSet", plan.name);
  }

  async #adopt(owner: Manifest, dependantKind: Kind, dependantName: string): Promise<void> {
    await this.api.create(owner);
    const { name, uid } = (await this.api.find(owner.kind, owner.metadata.name))!.metadata;
    const ownerReferences = [{ apiVersion: apiVersionOf(owner.kind), kind: owner.kind, name, uid }];
    await this.api.patch(dependantKind, dependantName, { metadata: { ownerReferences } });
  }

  async #recreate(when: StatefulSetPlan["recreated"]): Promise<void> {
    const plans = this.scenario.statefulSets.filter(({ recreated }) => recreated === when);
    if (plans.length === 0) return;
    // A claim that is created during the deletion would keep its old owner.
    await this.#settle();
    for (const plan of plans) {
      await this.api.delete("StatefulSet", plan.name, "Orphan");
      await this.#untilGone("StatefulSet", plan.name);
      await this.api.create(statefulSet(plan, plan.replicas + plan.lateReplicas));
    }
    await this.#settle();
  }

  async #deleteNamespace(): Promise<void> {
    await this.api.delete("Namespace", this.api.name);
    await this.#untilGone("Namespace", this.api.name);
  }

  async #deletePart(): Promise<void> {
    const { statefulSets, deployments, adoptions } = this.scenario;
    const { api } = this;
    await api.patch("ConfigMap", SETTINGS, { data: { text: "edited" } });
    await api.delete("PersistentVolumeClaim", UPLOADS);
    for (const kind of new Set(FILLER_KINDS)) await api.deleteLabelled(kind, "filler");
    for (const { name } of deployments.filter(({ isDeleted }) => isDeleted))
      for (const kind of ["Deployment", "Service"] as const) await api.delete(kind, name);
    for (const { kind, metadata } of adoptions.filter(({ isDeleted }) => isDeleted).map(youngOwner))
      await api.delete(kind, metadata.name);
    const harmed = statefulSets.filter(({ fate }) => fate !== "kept");
    for (const plan of harmed) {
      if (plan.fate === "scaled to zero") await this.#scale(plan.name, 0);
      // A StatefulSet that was created again has no owner any more.
      else if (plan.isOperated && plan.recreated !== "after")
        await api.delete("Widget", operatorResource(plan).metadata.name);
      else await api.delete("StatefulSet", plan.name);
    }
    await this.#settle();
    for (const { name } of harmed) await api.deleteLabelled("PersistentVolumeClaim", `app=${name}`);
  }

  async #scale(name: string, replicas: number): Promise<void> {
    await this.api.patch("StatefulSet", name, { spec: { replicas } });
  }

  async #untilGone(kind: Kind, name: string): Promise<void> {
    await eventually(
      `the ${kind} ${name} to be gone`,
      CONTROLLERS_WAIT,
      async () => (await this.api.find(kind, name)) === undefined,
    );
  }

  #settle(): Promise<Snapshot> {
    return settle(this.api, this.probes);
  }
}
