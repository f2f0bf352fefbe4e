import { findClusterToRejoin } from "../brokers";
import type { StartInput } from "../inputs";
import { requestAdmission, chooseRequestedRole } from "../join";
import { isClusterFailedOver } from "../observations";
import type { Retired } from "../record";
import { refuse, type Step } from "../step";
import { recordExtraWrites } from "./extra-writes";

/**
 * Decides for data whose cluster a recovery has replaced. They stay in place until the other cluster would
 * admit their member, because that cluster may be lost too. After the quarantine, the empty member joins
 * under a new id. It needs no `--auto-heal`: the operator has decided.
 */
export function quarantineReplacedData(input: StartInput, retirement: Retired): Step {
  const searchStep = findClusterToRejoin(input);
  if (searchStep !== undefined) return searchStep;
  const outcome = requestAdmission(input, "dryRun", {
    id: input.randomIds.memberId,
    requestedRole: chooseRequestedRole(input),
  });
  if (outcome.kind === "pending") return outcome.step;
  if (outcome.kind === "refused") return refuse({ kind: "rejoin-refused", verdict: outcome.verdict });
  const after = quarantineCause(input);
  const warning = { kind: "member-quarantined", after, extraWrites: retirement.extraWrites } as const;
  return recordExtraWrites(input, retirement) ?? { kind: "quarantine", part: "member", warning };
}

function quarantineCause(input: StartInput): "cancellation" | "failover" | "recovery" {
  if (input.directory.record.cancellation.state === "cancelled") return "cancellation";
  return isClusterFailedOver(input) ? "failover" : "recovery";
}
