import { realpathSync } from "node:fs";
import { join } from "node:path";

import { freeze } from "@quorate/testing";
import { diskFaultsEnvironment } from "./disk-faults";
import { losePower, type PowerLoss } from "./power-loss";
import { QuorateCluster, type QuorateOptions } from "./quorate-cluster";
import { temporaryDirectory } from "./temporary-directory";

/**
 * Returns options for a cluster with faulty disks. `diskOf` returns a disk for the functions of
 * disk-faults.ts.
 */
export async function onFaultyDisks(options: QuorateOptions): Promise<QuorateOptions> {
  const directory = options.directory ?? (await temporaryDirectory("faulty-disks"));
  const root = join(realpathSync(directory.path), "data");
  return { ...options, directory, environment: { ...options.environment, ...diskFaultsEnvironment(root) } };
}

/** Starts a cluster with faulty disks. */
export async function startOnFaultyDisks(options: QuorateOptions): Promise<QuorateCluster> {
  return await QuorateCluster.start(await onFaultyDisks(options));
}

/** The data directory of a member. */
export function diskOf(cluster: QuorateCluster, name: string): string {
  return join(cluster.dataDir, name);
}

/**
 * Simulates a simultaneous power loss of some members. They stay down until `cluster.control("start", name)`.
 *
 * @returns The amount of lost data: bytes and file names.
 */
export async function cutPower(
  cluster: QuorateCluster,
  names: readonly string[],
  loss: PowerLoss = {},
): Promise<{ bytes: number; names: number }> {
  // Pauses all of them first, because each kill is a separate command.
  for (const name of names) {
    const { pid } = cluster.process(name);
    if (pid !== undefined) freeze(pid);
  }
  await Promise.all(names.map((name) => cluster.control("kill", name)));
  const lost = names.map((name) => losePower(diskOf(cluster, name), loss));
  return {
    bytes: lost.reduce((sum, { bytes }) => sum + bytes, 0),
    names: lost.reduce((sum, each) => sum + each.names, 0),
  };
}
