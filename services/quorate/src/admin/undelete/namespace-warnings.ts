import type { QuorateClient } from "@quorate/client";
import { isWrite, type UndoStep } from "./undo-step";

export interface KubernetesNamespace {
  /** The Kubernetes API server's key prefix, with a trailing slash. */
  readonly prefix: string;
  readonly name: string;
}

/**
 * Returns the warnings to print before the keys of a Kubernetes namespace are restored: what the undo doesn't
 * bring back, and what may make it fail.
 */
export async function namespaceWarnings(
  { prefix }: KubernetesNamespace,
  steps: readonly UndoStep[],
  client: Pick<QuorateClient, "get">,
): Promise<string[]> {
  const objects = steps.filter(isWrite).flatMap(({ object }) => object ?? []);
  if (objects.length === 0) return [];
  const warnings = [
    "Only objects in the namespace come back, and nothing outside the store: not the data of volumes, the files and memory of pods, " +
      "or what a controller has removed elsewhere, such as load balancers and DNS records.",
  ];
  if (objects.some(({ path }) => path === "persistentvolumeclaims"))
    warnings.push(
      "A claim gets its volume back only if that still exists, as with the reclaim policy Retain. Otherwise the claim is Lost.",
    );
  for (const crdName of new Set(
    objects.flatMap(({ resource, group }) => (group ? `${resource}.${group}` : [])),
  )) {
    const key = `${prefix}apiextensions.k8s.io/customresourcedefinitions/${crdName}`;
    if ((await client.get(key)) === undefined)
      warnings.push(
        `There is no definition of ${crdName}. If that is a custom resource, put the key ${key} back first.`,
      );
  }
  return warnings;
}
