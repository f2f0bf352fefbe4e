import type { StartInput } from "../inputs";
import { withoutReplacedClusters } from "../observations";
import { refuse, type Step } from "../step";
import { checkStep } from "./check-step";
import { adoptIdsFromLog } from "./identity";
import { decideTakeover, protectRestoredData } from "./takeover";
import { decideWithData } from "./with-data";
import { decideWithoutData } from "./without-data";

/**
 * Returns what a starting member does next. It checks for the following, in this order, and the first that
 * exists decides: unfinished work, data left by etcd, the member's own data, and a running cluster. A new
 * cluster is bootstrapped only if none of them exists.
 *
 * Each call returns only one step. If a decision lacks information, the step is a query, and the caller calls
 * again with the response. For example, a member whose cluster was replaced needs several calls: find the new
 * cluster, read its own data, record that they must not vote, ask the leader, and move the data aside. A
 * start that is killed in between resumes from what is on the disk.
 */
export function decide(rawInput: StartInput): Step {
  const startInput = withoutReplacedClusters(rawInput);
  const step = nextStep(startInput);
  checkStep(startInput, step);
  const isForceFlagLeftOver = rawInput.flags.forceNewCluster && !startInput.flags.forceNewCluster;
  if (step.kind !== "run" || !isForceFlagLeftOver) return step;
  return { ...step, warnings: [...step.warnings, { kind: "force-ignored", because: "recovered" }] };
}

function nextStep(startInput: StartInput): Step {
  const { contents, record, unfinished, corruption, etcd } = startInput.directory;
  if (unfinished !== undefined) return { kind: "finish", work: unfinished };
  if (contents === "half-restored") return refuse({ kind: "half-restored" });
  const protectStep = startInput.takeover?.kind === "done" ? protectRestoredData(startInput) : undefined;
  if (protectStep !== undefined) return protectStep;
  if (etcd !== undefined) return decideTakeover(startInput, etcd);
  if (contents === "half-taken-over") return refuse({ kind: "half-taken-over" });
  const hasData = contents === "member" || contents === "log-lost" || corruption !== undefined;
  if (!hasData && record.identity?.hasRun !== true) return decideWithoutData(startInput);
  return adoptIdsFromLog(startInput) ?? decideWithData(startInput);
}
