import type { StartInput } from "../inputs";
import { withoutReplacedClusters } from "../observations";
import { refuse, type Step } from "../step";
import { checkStep } from "./check-step";
import { adoptIdsFromLog } from "./identity";
import { decideTakeover, protectRestoredData } from "./takeover";
import { decideWithData } from "./with-data";
import { decideWithoutData } from "./without-data";

/**
 * Returns what a starting member does next. These are considered in order, and the first that exists decides:
 * unfinished work, the data of etcd, the member's own data, a running cluster. Only without any of them is a
 * new cluster bootstrapped.
 *
 * Each call returns only one step. If a decision needs missing information, the step is a query, and the host
 * calls again with the response. So a former member takes several calls to leave: check for a successor, read
 * the data, write the retirement, ask the leader, quarantine. A start that is killed in between resumes from
 * what is on the disk.
 */
export function decide(rawInput: StartInput): Step {
  const input = withoutReplacedClusters(rawInput);
  const step = nextStep(input);
  checkStep(input, step);
  const isForceLeftOver = rawInput.flags.forceNewCluster && !input.flags.forceNewCluster;
  if (step.kind !== "run" || !isForceLeftOver) return step;
  return { ...step, warnings: [...step.warnings, { kind: "force-ignored", because: "recovered" }] };
}

function nextStep(input: StartInput): Step {
  const { contents, record, unfinished, corruption, etcd } = input.directory;
  if (unfinished !== undefined) return { kind: "finish", work: unfinished };
  if (contents === "half-restored") return refuse({ kind: "half-restored" });
  const protection = input.takeover?.kind === "done" ? protectRestoredData(input) : undefined;
  if (protection !== undefined) return protection;
  if (etcd !== undefined) return decideTakeover(input, etcd);
  if (contents === "half-taken-over") return refuse({ kind: "half-taken-over" });
  const hasData = contents === "member" || contents === "log-lost" || corruption !== undefined;
  if (!hasData && record.identity?.hasRun !== true) return decideWithoutData(input);
  return adoptIdsFromLog(input) ?? decideWithData(input);
}
