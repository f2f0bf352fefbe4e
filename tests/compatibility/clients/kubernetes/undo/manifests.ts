/** The objects that the test creates, as an application's repository would have them. */
import type { ApiObject, Manifest } from "./objects";
import type { AdoptionPlan, DeploymentPlan, Scenario, StatefulSetPlan } from "./scenario";

const STORAGE = { storage: "1Gi" };
const CLAIM_SPEC = { accessModes: ["ReadWriteOnce"], resources: { requests: STORAGE } };
export const POD_SPEC = { containers: [{ name: "main", image: "main" }] };

export const WIDGET_DEFINITION = {
  apiVersion: "apiextensions.k8s.io/v1",
  kind: "CustomResourceDefinition",
  metadata: { name: "widgets.example.com" },
  spec: {
    group: "example.com",
    scope: "Namespaced",
    names: { kind: "Widget", plural: "widgets" },
    versions: [
      {
        ...{ name: "v1", served: true, storage: true },
        schema: { openAPIV3Schema: { type: "object", "x-kubernetes-preserve-unknown-fields": true } },
      },
    ],
  },
};

/** The name of a ConfigMap that an accident edits. */
export const SETTINGS = "settings";
/** The name of a claim that belongs to no StatefulSet. */
export const UPLOADS = "uploads";

/** All manifests but those of the namespace and the young owners. */
export function oldManifests({ statefulSets, deployments, adoptions }: Scenario): Manifest[] {
  return [
    dataObject("ConfigMap", SETTINGS, "original"),
    claim(UPLOADS),
    ...statefulSets.map((plan) => statefulSet(plan, plan.replicas)),
    ...deployments.flatMap((plan) => [deployment(plan), service(plan.name)]),
    ...adoptions.filter(({ isInManifests }) => isInManifests).map(oldDependant),
  ];
}

export function oldDependant({ dependant, name }: AdoptionPlan): Manifest {
  return dataObject(dependant, name, name);
}

export function youngOwner({ owner, name }: AdoptionPlan): Manifest {
  return dataObject(owner, `owner-of-${name}`, name);
}

export function operatorResource({ name }: StatefulSetPlan): Manifest {
  return dataObject("Widget", `operator-of-${name}`, name);
}

export function dataObject(
  kind: AdoptionPlan["dependant"],
  name: string,
  text: string,
  labels = {},
): Manifest {
  return { kind, metadata: { name, labels }, [kind === "Secret" ? "stringData" : "data"]: { text } };
}

export function claim(name: string): Manifest {
  return { kind: "PersistentVolumeClaim", metadata: { name }, spec: CLAIM_SPEC };
}

export function statefulSet(
  { name, ownsClaims }: Pick<StatefulSetPlan, "name" | "ownsClaims">,
  replicas: number,
): Manifest {
  const spec = {
    ...workloadSpec(name, replicas),
    podManagementPolicy: "Parallel",
    persistentVolumeClaimRetentionPolicy: { whenDeleted: ownsClaims ? "Delete" : "Retain" },
    volumeClaimTemplates: [{ metadata: { name: "data" }, spec: CLAIM_SPEC }],
  };
  return { kind: "StatefulSet", metadata: { name }, spec };
}

export function deployment({ name, replicas }: Pick<DeploymentPlan, "name" | "replicas">): Manifest {
  return { kind: "Deployment", metadata: { name }, spec: workloadSpec(name, replicas) };
}

export function service(name: string): Manifest {
  return { kind: "Service", metadata: { name }, spec: { selector: { app: name }, ports: [{ port: 80 }] } };
}

/**
 * A new, retained volume for exactly this claim. No driver of that name exists, so nothing touches a disk.
 */
export function volumeFor({ metadata: { name, uid } }: ApiObject, namespace: string): Manifest {
  const spec = {
    accessModes: CLAIM_SPEC.accessModes,
    capacity: STORAGE,
    persistentVolumeReclaimPolicy: "Retain",
    csi: { driver: "disks.example.com", volumeHandle: uid },
    claimRef: { namespace, name, uid },
  };
  return { kind: "PersistentVolume", metadata: { name: `pvc-${uid}`, labels: { namespace } }, spec };
}

function workloadSpec(name: string, replicas: number): object {
  const labels = { app: name };
  return { replicas, selector: { matchLabels: labels }, template: { metadata: { labels }, spec: POD_SPEC } };
}
