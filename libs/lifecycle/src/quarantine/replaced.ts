import { findClusterToRejoin } from "../brokers";
import type { StartInput } from "../inputs";
import { requestAdmission, chooseRequestedRole } from "../join";
import { isClusterFailedOver } from "../observations";
import type { Retired } from "../record";
import { refuse, type Step } from "../step";
import { recordExtraWrites } from "./extra-writes";

/**
 * Returns the next step of a member whose cluster a recovery has replaced. The member's data stay in place
 * until the new cluster confirms that it would accept the member, because the new cluster may be lost too.
 * Then the data are moved aside (quarantined), and the empty member joins under a new id. This needs no
 * `--auto-heal`, because the operator has already decided by running the recovery.
 */
export function quarantineReplacedData(startInput: StartInput, retirement: Retired): Step {
  const searchStep = findClusterToRejoin(startInput);
  if (searchStep !== undefined) return searchStep;
  const outcome = requestAdmission(startInput, "dryRun", {
    id: startInput.randomIds.memberId,
    requestedRole: chooseRequestedRole(startInput),
  });
  if (outcome.kind === "pending") return outcome.step;
  if (outcome.kind === "refused") return refuse({ kind: "rejoin-refused", verdict: outcome.verdict });
  const cause = quarantineCause(startInput);
  const warning = { kind: "member-quarantined", after: cause, extraWrites: retirement.extraWrites } as const;
  return recordExtraWrites(startInput, retirement) ?? { kind: "quarantine", part: "member", warning };
}

function quarantineCause(startInput: StartInput): "cancellation" | "failover" | "recovery" {
  if (startInput.directory.record.cancellation.state === "cancelled") return "cancellation";
  return isClusterFailedOver(startInput) ? "failover" : "recovery";
}
