import type { Retired } from "../record";
import { revisionRangeText } from "./remedy";

/** Why a member can't go on with its data. */
export type UnusableDataReason =
  | { readonly kind: "retired"; readonly retirement: Retired }
  | { readonly kind: "corrupt"; readonly why: string }
  | { readonly kind: "log-lost" };

/** Says why the data can't be used, as a clause for a longer message. */
export function unusableDataText(dataProblem: UnusableDataReason): string {
  if (dataProblem.kind === "retired") return retirementText(dataProblem.retirement);
  return dataProblem.kind === "corrupt" ? dataProblem.why : "its log is gone";
}

/** Says why a member's data are retired, which means that the member must never run with them again. */
export function retirementText({ state, extraWrites }: Pick<Retired, "state" | "extraWrites">): string {
  if (state === "removed" && extraWrites === undefined)
    return "the cluster went on without this member, and has removed its id";
  if (state === "rolled-back" && extraWrites === undefined)
    return "another member knows a later start of this member. So its disk has gone back in time, or a copy of it has run";
  const writesText = extraWrites === undefined ? "writes" : revisionRangeText(extraWrites);
  return `it holds ${writesText}, which the cluster had acknowledged and now lacks. The disk of another member may have gone back in time`;
}
