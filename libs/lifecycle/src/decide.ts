import { checkStep } from "./check-step";
import type { Facts } from "./facts";
import { adoptIdsOfData } from "./raft-node-ids";
import { refuse, type Step } from "./step";
import { afterRecoveries } from "./succession";
import { decideWithData, noteRival } from "./with-data";
import { decideTakeover, decideWithoutData } from "./without-data";

/**
 * Returns what a starting member does next. These are considered in order, and the first that exists decides: unfinished work, the
 * operator's order, the member's own data, the data of etcd, a running cluster. Only without any of them is a new cluster founded.
 */
export function decide(facts: Facts): Step {
  const current = afterRecoveries(facts);
  const step = nextStep(current);
  checkStep(facts, step);
  const isLeftOver = facts.flags.forceNewCluster && !current.flags.forceNewCluster;
  if (step.kind !== "run" || !isLeftOver) return step;
  const warning = "--force-new-cluster has no effect: a recovery has replaced that cluster. Remove it";
  return { ...step, warnings: [...step.warnings, warning] };
}

function nextStep(facts: Facts): Step {
  const { flags, folder } = facts;
  const { path, contents, record, unfinished, etcd } = folder;
  if (unfinished !== undefined) return { kind: "finish", work: unfinished };
  if (contents === "half-restored")
    return refuse(
      "member-identity",
      `Cannot start from ${path}: a restore into it was interrupted, so it holds only a part of the backup. Empty it and restore again.`,
    );
  const rival = facts.takeover?.kind === "done" ? noteRival(facts) : undefined;
  if (rival !== undefined) return rival;
  if (etcd !== undefined) return decideTakeover(facts, etcd);
  if (contents === "half-taken-over")
    return refuse(
      "member-identity",
      `Cannot start ${flags.name}: a takeover into ${path} did not finish, so it holds only a part of the data of etcd. Start ` +
        "`quorate member` on the data directory of etcd again.",
    );
  const hasData = contents === "member" || contents === "log-lost" || folder.fence !== undefined;
  if (!hasData && record.identity?.hasRun !== true) return decideWithoutData(facts);
  return adoptIdsOfData(facts) ?? decideWithData(facts);
}
