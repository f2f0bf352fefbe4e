/** Checks that Kubernetes has left the objects of an undo in place. */
import { pause } from "@quorate/base";
import type { KeyValue, QuorateClient } from "@quorate/client";
import { forEachConcurrently, withRetries } from "../../connection/retries";
import { textLine } from "../../output/output-format";
import { CommandError } from "../../terminal/command-error";
import { kubernetesObjectOf } from "./kubernetes-objects";
import { isWrite, keyCountText, type UndoStep } from "./undo-step";

/** The garbage collector and most controllers act within this many milliseconds. */
const SETTLE_MS = 5000;
const REMEDY =
  "Run the command without --plan and --yes for a new plan. If the objects were marked for deletion, give --as-of a time before that. " +
  "Before you remove a replacement, check what belongs to it: a claim may take its volume with it.";

/**
 * Describes what has happened to a key since the undo wrote it. Returns `undefined` if it is still the same
 * object.
 */
export function describeObjectLoss(
  { writtenAt = Infinity, object }: UndoStep,
  current: KeyValue | undefined,
): string | undefined {
  if (current === undefined) return "was deleted again";
  if (current.createRevision > writtenAt) return "was replaced by a new object";
  return kubernetesObjectOf(current, object?.prefix)?.isBeingDeleted === true
    ? "is being deleted"
    : undefined;
}

/**
 * Waits for the controllers, and checks that the written objects still exist.
 *
 * @throws {CommandError} An object was deleted or replaced.
 */
export async function checkResult(
  done: readonly UndoStep[],
  client: Pick<QuorateClient, "get">,
): Promise<void> {
  // Keys with a lease are skipped: a Kubernetes event is deleted when its lease expires.
  const objects = done.filter((step) => isWrite(step) && step.object !== undefined && step.past.lease === 0n);
  if (objects.length === 0) return;
  process.stderr.write(textLine(`Waiting ${SETTLE_MS / 1000} s to see whether Kubernetes keeps them ...`));
  await pause(SETTLE_MS);
  const losses: string[] = [];
  await forEachConcurrently(objects, async (step) => {
    const loss = describeObjectLoss(step, await withRetries((options) => client.get(step.past.key, options)));
    if (loss !== undefined) losses.push(`${step.past.keyText} ${loss}`);
  });
  for (const loss of losses.sort()) process.stderr.write(textLine(loss));
  if (losses.length > 0)
    throw new CommandError(`Kubernetes didn't keep ${keyCountText(losses.length)}. ${REMEDY}`);
  process.stderr.write(textLine("All are still there."));
}
