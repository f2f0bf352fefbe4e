import type { QuorateClient } from "@quorate/client";
import { forEachConcurrently, withRetries } from "../../connection/retries";
import { CommandError } from "../../terminal/command-error";
import { ignoreErrorCode } from "../past/cluster-reads";
import { kubernetesObjectOf } from "./kubernetes-objects";
import { isWrite, type UndoStep } from "./undo-step";

/**
 * Checks that an undo writes no object into a namespace that Kubernetes is deleting. Restoring the
 * namespace's own key in the same undo isn't enough, because the namespace controller may be in the middle of
 * its work.
 *
 * The check can't see the state of a namespace that is encrypted, or that the user may not read.
 *
 * @throws {CommandError} There is such a namespace.
 */
export async function requireNoTerminatingNamespace(
  steps: readonly UndoStep[],
  client: Pick<QuorateClient, "get">,
): Promise<void> {
  const prefixByNamespaceKey = new Map<string, string>();
  for (const { object } of steps.filter(isWrite))
    if (object?.namespace !== undefined)
      prefixByNamespaceKey.set(`${object.prefix}namespaces/${object.namespace}`, object.prefix);
  const terminatingKeys: string[] = [];
  await forEachConcurrently(prefixByNamespaceKey, async ([key, prefix]) => {
    const live = await ignoreErrorCode(
      "PERMISSION_DENIED",
      withRetries((options) => client.get(key, options)),
    );
    if (live !== undefined && kubernetesObjectOf(live, prefix)?.isBeingDeleted === true)
      terminatingKeys.push(key);
  });
  if (terminatingKeys.length > 0)
    throw new CommandError([
      `Kubernetes is still deleting ${terminatingKeys.sort().join(", ")}, and would delete the objects that come back.`,
      "Nothing was changed. Wait until the namespace is gone, and plan again. If its deletion is stuck, first undo that key alone, to a state before the deletion began.",
    ]);
}
