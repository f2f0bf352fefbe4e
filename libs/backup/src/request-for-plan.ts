import { parseBackupId } from "./manifest";
import type { RestorePlan } from "./restore-plan";

type ExactRequest =
  | { readonly history?: undefined; readonly target: { readonly backup: string } }
  | { readonly history: string; readonly target: { readonly revision: number } };

/**
 * Returns the restore request that selects exactly the state of a plan. When a restore is refused, the error
 * offers such requests as alternatives.
 */
export function requestForPlan({ point: { id, revision }, history }: RestorePlan): ExactRequest {
  const isEndOfBackup = parseBackupId(id)?.revision === revision;
  return isEndOfBackup ? { target: { backup: id } } : { history: history.id, target: { revision } };
}
