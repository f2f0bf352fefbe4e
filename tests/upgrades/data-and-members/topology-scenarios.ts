import { mkdirSync } from "node:fs";
import { join } from "node:path";

import { eventually } from "../../harness/eventually";
import type { OtherBuild } from "../../harness/other-build";
import { QuorateCluster, type QuorateOptions } from "../../harness/quorate-cluster";
import { ask } from "./records-scenario";

export const WAIT = { withinMs: 60_000, everyMs: 500 };

/** `quorate dev` has no flag for a standby. A voter with this setting keeps its vote. */
export const AS_STANDBY = { QUORATE_STANDBY: "true" };

/** The directory of the witness in an archive. */
export const WITNESS = "witness";

/**
 * Starts a cluster whose processes have this working directory. The members store the absolute address of
 * their witness, but an archive is unpacked in a new place each time. So that address leads through the
 * working directory.
 */
export async function startIn(directory: string, options: QuorateOptions): Promise<QuorateCluster> {
  const before = process.cwd();
  process.chdir(directory);
  return await QuorateCluster.start(options).finally(() => process.chdir(before));
}

/** Gives two members a witness in their working directory, and kills n2, so that n1 claims it. */
export async function letOneServeAlone(
  cluster: QuorateCluster,
  build: string,
  directory: string,
): Promise<void> {
  mkdirSync(join(directory, WITNESS));
  await ask(cluster, ["witness", "set", `file:///proc/self/cwd/${WITNESS}`], build);
  await cluster.control("kill", "n2");
  await cluster.untilWritable(WAIT.withinMs);
}

/** The flags of a standby in a site with its own name. */
export function ownSite(member: string): readonly string[] {
  return ["--standby", "--site", member];
}

/**
 * Makes a standby the only voter.
 *
 * @param processes Starts the standby again, with the flags of `ownSite`.
 */
export async function switchTo(
  cluster: QuorateCluster,
  standby: string,
  processes: OtherBuild,
  build?: string,
): Promise<void> {
  await cluster.control("kill", standby);
  processes.start(standby);
  const command = ["site", "switch", standby];
  await eventually(`${standby} to keep up`, WAIT, () => ask(cluster, [...command, "--dry-run"], build));
  await ask(cluster, command, build);
  await cluster.untilWritable(WAIT.withinMs);
}
