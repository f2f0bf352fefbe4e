import { existsSync, mkdirSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { readSmallFile } from "@quorate/files";
import { listDataDirectory, describeFileError } from "@quorate/options";
import { writeJsonFile } from "@quorate/storage";
import { CommandError } from "../terminal/command-error";
import {
  checkMatchesTopology,
  newTopology,
  parseTopology,
  type Topology,
  type RequestedTopology,
  TOPOLOGY_JSON,
} from "./topology";

export interface DataDirectoryOptions extends RequestedTopology {
  /** The absolute path of the cluster's data directory. */
  readonly dataDir: string;
  /**
   * If true, the directory is emptied first (`--fresh`). Only a directory that `quorate dev` has created is
   * emptied.
   */
  readonly fresh: boolean;
}

/**
 * Opens the data directory of a development cluster, and creates the directory if necessary. The caller must
 * ensure that no supervisor is running in it.
 *
 * @throws {CommandError} The directory holds other files or another cluster, or can't be written.
 */
export function openDataDirectory(options: DataDirectoryOptions): Topology {
  const { dataDir } = options;
  try {
    if (options.fresh) wipeDataDirectory(dataDir);
    mkdirSync(join(dataDir, "logs"), { recursive: true });
    if (existsSync(topologyPath(dataDir))) {
      const topology = readTopology(dataDir);
      checkMatchesTopology(topology, options, dataDir);
      return topology;
    }
    checkNoUnrelatedFiles(dataDir);
    const topology = newTopology(options);
    writeTopology(dataDir, topology);
    return topology;
  } catch (error) {
    if (error instanceof CommandError) throw error;
    throw new CommandError(
      `Cannot use ${dataDir} as --data-dir: ${describeFileError(error, dataDir)}. Choose another one.`,
      1,
      { cause: error },
    );
  }
}

export function readTopology(dataDir: string): Topology {
  return parseTopology(readSmallFile(topologyPath(dataDir)).toString(), topologyPath(dataDir));
}

/**
 * Records that the cluster has been ready at least once. From then on, a member with an empty data directory
 * has lost its data, and must not bootstrap again.
 */
export function markInitialized(dataDir: string): void {
  const topology = readTopology(dataDir);
  if (!topology.initialized) writeTopology(dataDir, { ...topology, initialized: true });
}

export function writeTopology(dataDir: string, topology: Topology): void {
  writeJsonFile(topologyPath(dataDir), TOPOLOGY_JSON, topology, 0o644);
}

/**
 * Empties the data directory. Refuses to empty a directory that `quorate dev` didn't create, because a typo
 * in `--data-dir` must not delete unrelated files.
 */
function wipeDataDirectory(dataDir: string): void {
  if (!existsSync(dataDir)) return;
  if (!statSync(dataDir).isDirectory()) throw new CommandError(`--data-dir ${dataDir} is not a directory.`);
  const fileNames = listDataDirectory(dataDir);
  if (fileNames.length > 0 && !fileNames.includes("topology.json")) {
    throw new CommandError(
      `${dataDir} was not made by \`quorate dev\`, so --fresh does not delete its files. Choose another --data-dir.`,
    );
  }
  for (const name of fileNames) rmSync(join(dataDir, name), { recursive: true, force: true });
}

function checkNoUnrelatedFiles(dataDir: string): void {
  if (listDataDirectory(dataDir).some((name) => name !== "logs")) {
    throw new CommandError(`${dataDir} holds files that are not a cluster's. Choose another --data-dir.`);
  }
}

function topologyPath(dataDir: string): string {
  return join(dataDir, "topology.json");
}
