/** Checks that Kubernetes hasn't deleted or replaced the objects that an undo has just restored. */
import { pause } from "@quorate/base";
import type { KeyValue, QuorateClient } from "@quorate/client";
import { forEachConcurrently, withRetries } from "../../connection/retries";
import { textLine } from "../../output/output-format";
import { CommandError } from "../../terminal/command-error";
import { kubernetesObjectOf } from "./kubernetes-objects";
import { isWrite, keyCountText, type UndoStep } from "./undo-step";

/**
 * How long to wait before the check. Kubernetes' garbage collector and most controllers act within this time.
 */
const CONTROLLER_WAIT_MS = 5000;
const OBJECT_LOSS_ADVICE =
  "Run the command without --plan and --yes for a new plan. If the objects were marked for deletion, give --as-of a time before that. " +
  "Before you remove a replacement, check what belongs to it: a claim may take its volume with it.";

/**
 * Describes how a restored Kubernetes object was lost after the undo wrote it. Returns `undefined` if the key
 * still holds the same object.
 */
export function describeObjectLoss(
  { writtenAtRevision = Infinity, object }: UndoStep,
  current: KeyValue | undefined,
): string | undefined {
  if (current === undefined) return "was deleted again";
  if (current.createRevision > writtenAtRevision) return "was replaced by a new object";
  return kubernetesObjectOf(current, object?.prefix)?.isBeingDeleted === true
    ? "is being deleted"
    : undefined;
}

/**
 * Waits for the controllers, and checks that the written objects still exist.
 *
 * @throws {CommandError} An object was deleted or replaced.
 */
export async function checkRestoredObjects(
  finishedSteps: readonly UndoStep[],
  client: Pick<QuorateClient, "get">,
): Promise<void> {
  // Keys with a lease are skipped: a Kubernetes event is deleted when its lease expires.
  const writtenObjectSteps = finishedSteps.filter(
    (step) => isWrite(step) && step.object !== undefined && step.past.lease === 0n,
  );
  if (writtenObjectSteps.length === 0) return;
  process.stderr.write(
    textLine(`Waiting ${CONTROLLER_WAIT_MS / 1000} s to see whether Kubernetes keeps them ...`),
  );
  await pause(CONTROLLER_WAIT_MS);
  const lossMessages: string[] = [];
  await forEachConcurrently(writtenObjectSteps, async (step) => {
    const loss = describeObjectLoss(step, await withRetries((options) => client.get(step.past.key, options)));
    if (loss !== undefined) lossMessages.push(`${step.past.keyText} ${loss}`);
  });
  for (const loss of lossMessages.sort()) process.stderr.write(textLine(loss));
  if (lossMessages.length > 0)
    throw new CommandError(
      `Kubernetes didn't keep ${keyCountText(lossMessages.length)}. ${OBJECT_LOSS_ADVICE}`,
    );
  process.stderr.write(textLine("All are still there."));
}
