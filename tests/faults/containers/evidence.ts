import { mkdirSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { saveHistory } from "../../consistency/checkers/history-file";
import { EMPTY_RUN, type RecordedRun } from "../../consistency/checkers/recorded-run";
import type { ContainerCluster } from "./container-cluster";

const LINES_SHOWN = 15;

/**
 * Runs a step. If it fails, the error also names the directory with the evidence and shows the last lines of
 * all containers.
 */
export async function orKeepEvidence<T>(
  cluster: ContainerCluster,
  act: () => Promise<T>,
  known: () => { readonly run: Partial<RecordedRun>; readonly journal: readonly string[] } = () => ({
    run: { title: cluster.name },
    journal: [],
  }),
): Promise<T> {
  try {
    return await act();
  } catch (error) {
    const { run, journal } = known();
    throw new Error(`${String(error)}\n${await keepEvidence(cluster, run, journal)}`, { cause: error });
  }
}

/**
 * Keeps the evidence of a failed trial: recorded calls, faults and the output of all containers. The
 * directory is `QUORATE_CONTAINERS_EVIDENCE`, or a temporary one.
 *
 * @returns The directory, and the last lines of each container.
 */
async function keepEvidence(
  cluster: ContainerCluster,
  run: Partial<RecordedRun>,
  journal: readonly string[],
): Promise<string> {
  const parent = process.env["QUORATE_CONTAINERS_EVIDENCE"] ?? join(tmpdir(), "quorate-containers");
  const directory = join(parent, `${cluster.name}-${new Date().toISOString().replaceAll(/[:.]/g, "-")}`);
  mkdirSync(directory, { recursive: true });
  writeFileSync(join(directory, "journal.txt"), `${journal.join("\n")}\n`);
  const shown: string[] = [];
  for (const container of cluster.containers) {
    const log = await container.logs().catch((error: unknown) => `no logs: ${String(error)}`);
    writeFileSync(join(directory, `${container.name}.log`), log);
    const lines = log.trimEnd().split("\n").slice(-LINES_SHOWN);
    // Clients inside print their whole history, which is too long for a message.
    if (container.name !== "clients") shown.push(`-- last lines of ${container.name}`, ...lines);
  }
  const check = saveHistory({ ...EMPTY_RUN, ...run });
  return [...shown, `All logs are in ${directory}; the history so far: ${check}`].join("\n");
}
