import { invariant } from "@quorate/base";
import type { StartInput } from "../inputs";
import { checkTransitions, retirementIn, recordStatesOf } from "../record";
import type { Run, Step } from "../step";
import { resolveIdentity } from "./identity";

/**
 * Asserts the safety rules that every startup step must obey, whichever branch of `decide` has chosen it.
 * Breaking a rule could lose an acknowledged write.
 */
export function checkStep(startInput: StartInput, step: Step): void {
  const { directory, responses } = startInput;
  const { contents, record } = directory;
  if (step.kind === "run") checkRun(directory, step);
  if ((step.kind === "write" || step.kind === "refuse") && step.record !== undefined) {
    const clusterId = resolveIdentity(startInput)?.clusterId;
    checkTransitions(recordStatesOf(record, clusterId), recordStatesOf(step.record, clusterId), step.record);
  }
  if (step.kind === "quarantine" && step.part === "data" && contents === "member")
    invariant(
      responses.dryRun?.kind === "granted",
      "a log is quarantined only if the leader would admit its member again",
    );
  if (step.kind === "quarantine" && step.part === "member")
    invariant(
      record.retirement.state === "replaced" && responses.dryRun?.kind === "granted",
      "a whole member is quarantined only for a recovered cluster that would admit it",
    );
}

function checkRun(
  { contents, record, corruption }: StartInput["directory"],
  { identity, lineage, data }: Run,
): void {
  invariant(corruption === undefined, "a member with corrupt data never runs");
  invariant(lineage.clusterId === identity.clusterId, "a member runs with the lineage of its own cluster");
  invariant((data === "create") !== (contents === "member"), "data are created exactly if there are none", {
    contents,
  });
  if (data === "open")
    invariant(
      retirementIn(record, identity.clusterId) === undefined,
      "retired data never vote in their cluster again",
    );
}
