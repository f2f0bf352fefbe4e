import { readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { ProcessStatus } from "@quorate/programs";

/** Default data directory of a development cluster. */
export const DATA_DIR_DEFAULT = ".quorate/dev";

/** The cluster of `quorate dev`, and of commands that are not told any. */
export const CLUSTER_DEFAULT = "dev";

export type ServiceName = "nats-server" | "raft-node" | "watch-fanout" | "kv-gateway" | "backup-agent";

/** The processes of a development cluster. `cluster.json` in the data directory has them for other commands, scripts and tests. */
export interface ClusterFile {
  readonly cluster: string;
  readonly natsUrl: string;
  readonly processes: readonly ClusterProcess[];
  /** Absent after the cluster was stopped. */
  readonly supervisor?: { readonly pid: number; readonly control: string };
}

export interface ClusterProcess {
  readonly service: ServiceName;
  readonly name: string;
  readonly memberId?: string;
  /** Absent while the process doesn't run. */
  readonly pid?: number;
  readonly clientUrl?: string;
  readonly url?: string;
  readonly status: ProcessStatus;
  /** The command line. It identifies a process that is still running after its supervisor was killed. */
  readonly command: readonly string[];
}

/** Replaces the file in one step, so that readers never see half of it. */
export function writeClusterFile(dataDir: string, file: ClusterFile): void {
  const path = clusterFilePath(dataDir);
  writeFileSync(`${path}.tmp`, `${JSON.stringify(file, null, 2)}\n`);
  renameSync(`${path}.tmp`, path);
}

/** Returns `undefined` if the file is missing or damaged. */
export function readClusterFile(dataDir: string): ClusterFile | undefined {
  try {
    return JSON.parse(readFileSync(clusterFilePath(dataDir), "utf8")) as ClusterFile;
  } catch {
    return undefined;
  }
}

export function brokerConfigPath(dataDir: string): string {
  return join(dataDir, "broker1", "nats-server.conf");
}

/** Returns the path of the secret with which the services log in to the broker. */
export function serviceCredentialsPath(dataDir: string): string {
  return join(dataDir, "broker1", "services.nkey");
}

function clusterFilePath(dataDir: string): string {
  return join(dataDir, "cluster.json");
}
