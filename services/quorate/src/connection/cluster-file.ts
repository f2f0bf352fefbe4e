import { join } from "node:path";
import type { ProcessStatus } from "@quorate/programs";
import { tryReadJsonFile, writeJsonFile, type JsonFormat } from "@quorate/storage";
import * as z from "zod";

/** Default data directory of a development cluster. */
export const DATA_DIR_DEFAULT = ".quorate/dev";

/**
 * The default name of the cluster that `quorate dev` starts. Other commands also use this name if the user
 * names no cluster.
 */
export const CLUSTER_DEFAULT = "dev";

const SERVICE_NAMES = ["nats-server", "raft-node", "watch-fanout", "kv-gateway", "backup-agent"] as const;
export type ServiceName = (typeof SERVICE_NAMES)[number];

/**
 * The contents of `cluster.json` in the data directory of a development cluster. The file lists the cluster's
 * processes for other commands, scripts and tests.
 */
export interface ClusterFile {
  readonly cluster: string;
  readonly natsUrl: string;
  readonly processes: readonly ClusterProcess[];
  /**
   * The process that supervises the cluster's processes: its pid, and the path of its control socket. Absent
   * after the cluster was stopped.
   */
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
  /**
   * The process's command line. If the supervisor is killed, the process may keep running, and is then
   * recognized by this command line.
   */
  readonly command: readonly string[];
}

const CLUSTER_FILE_FORMAT: JsonFormat<ClusterFile> = {
  format: 1,
  schema: z.object({
    cluster: z.string(),
    natsUrl: z.string(),
    processes: z.array(
      z.looseObject({
        service: z.enum(SERVICE_NAMES),
        name: z.string(),
        status: z.custom<ProcessStatus>(),
        command: z.array(z.string()),
        pid: z.int().positive().exactOptional(),
      }),
    ),
    supervisor: z.object({ pid: z.int().positive(), control: z.string() }).exactOptional(),
  }),
};

export function writeClusterFile(dataDir: string, contents: ClusterFile): void {
  writeJsonFile(clusterFilePath(dataDir), CLUSTER_FILE_FORMAT, contents, 0o644);
}

/**
 * Reads the `cluster.json` of a development cluster. Returns `undefined` if the file is missing or corrupt.
 */
export function readClusterFile(dataDir: string): ClusterFile | undefined {
  return tryReadJsonFile(clusterFilePath(dataDir), CLUSTER_FILE_FORMAT);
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
