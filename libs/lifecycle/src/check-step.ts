import { invariant } from "@quorate/base";
import type { Facts } from "./facts";
import type { Run, Step } from "./step";

/** The rules that every step obeys, whichever branch of `decide` has chosen it. A broken one could lose an acknowledged write. */
export function checkStep({ folder, heard }: Facts, step: Step): void {
  const { contents, record } = folder;
  if (step.kind === "run") checkRun(folder, step);
  if (step.kind === "write")
    invariant(step.record.hasBegun || !record.hasBegun, "a member never forgets that it may have voted");
  if (step.kind === "set-aside" && step.part === "data" && contents === "member")
    invariant(
      heard.trial?.kind === "granted",
      "a log is set aside only if the leader would admit its member again",
    );
  if (step.kind === "set-aside" && step.part === "member")
    invariant(
      record.retirement?.cause === "replaced" && heard.trial?.kind === "granted",
      "a whole member is set aside only for a recovered cluster that would admit it",
    );
}

function checkRun({ contents, record, fence }: Facts["folder"], { identity, lineage, data }: Run): void {
  invariant(fence === undefined, "a member with damaged data never runs");
  invariant(lineage.clusterId === identity.clusterId, "a member runs with the lineage of its own cluster");
  invariant((data === "create") !== (contents === "member"), "data are created exactly if there are none", {
    contents,
  });
  if (data === "open")
    invariant(
      record.retirement?.clusterId !== identity.clusterId,
      "retired data never vote in their cluster again",
    );
}
