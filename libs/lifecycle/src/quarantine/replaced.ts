import { findClusterToRejoin } from "../brokers";
import type { Facts } from "../facts";
import { askLeader, requestedRoleOf } from "../join";
import { isClusterFailedOver } from "../observations";
import type { Retired } from "../record";
import { refuse, type Step } from "../step";
import { noteExtraWrites } from "./extra-writes";

/**
 * Decides for data whose cluster a recovery has replaced. They stay in place until the other cluster would admit their member, because that
 * cluster may be lost too. After the quarantine, the empty member joins under a new id. It needs no `--auto-heal`: the operator has decided.
 */
export function quarantineReplacedData(facts: Facts, retirement: Retired): Step {
  const search = findClusterToRejoin(facts);
  if (search !== undefined) return search;
  const outcome = askLeader(facts, "dryRun", {
    id: facts.drawn.memberId,
    requestedRole: requestedRoleOf(facts),
  });
  if (outcome.kind === "pending") return outcome.step;
  if (outcome.kind === "refused") return refuse({ kind: "rejoin-refused", verdict: outcome.verdict });
  const isCancelled = facts.folder.record.cancellation.state === "cancelled";
  const after = isCancelled ? "cancellation" : isClusterFailedOver(facts) ? "failover" : "recovery";
  const note = { kind: "member-quarantined", after, extraWrites: retirement.extraWrites } as const;
  return noteExtraWrites(facts, retirement) ?? { kind: "quarantine", part: "member", note };
}
