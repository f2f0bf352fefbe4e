import type { Problem } from "./advice";
import type { Overview } from "./overview";

/** Returns what the gateway's probe of watches has found. */
export function watchProblems({ watchFault }: Pick<Overview, "watchFault">): Problem[] {
  if (watchFault === undefined) return [];
  const remedy =
    "Start or restart a watch-fanout, or the member that it is part of, and see its log. Until then watches get no events, and locks are not handed over.";
  return [{ subject: "watches", state: "error", text: watchFault, remedy }];
}
