import type { QuorateClient } from "@quorate/client";
import { kubernetesObjectOf } from "./kubernetes-objects";
import { isWrite, type UndoStep } from "./undo-step";

export interface Namespace {
  /** Of all keys of the API server. It ends with a slash. */
  readonly prefix: string;
  readonly name: string;
}

/** Says what the keys of a namespace don't bring back, and what stands in their way. */
export async function namespaceNotes(
  { prefix, name }: Namespace,
  steps: readonly UndoStep[],
  client: Pick<QuorateClient, "get">,
): Promise<string[]> {
  const places = steps.filter(isWrite).flatMap(({ object }) => object ?? []);
  if (places.length === 0) return [];
  const notes = [
    "Only objects in the namespace come back, and nothing outside the store: not the data of volumes, the files and memory of pods, " +
      "or what a controller has removed elsewhere, such as load balancers and DNS records.",
  ];
  if (places.some(({ path }) => path === "persistentvolumeclaims"))
    notes.push(
      "A claim gets its volume back only if that still exists, as with the reclaim policy Retain. Otherwise the claim is Lost.",
    );
  for (const definition of new Set(
    places.flatMap(({ resource, group }) => (group ? `${resource}.${group}` : [])),
  )) {
    const key = `${prefix}apiextensions.k8s.io/customresourcedefinitions/${definition}`;
    if ((await client.get(key)) === undefined)
      notes.push(
        `There is no definition of ${definition}. If that is a custom resource, put the key ${key} back first.`,
      );
  }
  const current = await client.get(`${prefix}namespaces/${name}`);
  if (current !== undefined && kubernetesObjectOf(current, prefix)?.isBeingDeleted === true)
    notes.push(
      `Kubernetes is still deleting ${name}, and may delete what comes back. Wait until the namespace is gone, and plan again.`,
    );
  return notes;
}
