import { voterCountAdvice } from "@quorate/options";
import { decodeUtf8 } from "@quorate/base";
import type { ClusterProcess } from "../connection/cluster-file";
import { devClusterCommand, displayPath } from "../connection/hints";
import { table } from "../output/output-format";
import { shellQuote } from "../terminal/command-name";

/** Returns a table of the processes and their addresses. */
export function processTable(processes: readonly ClusterProcess[]): string {
  const rows = processes.map(({ name, service, status, pid, clientUrl, url, memberId }) => {
    const address = clientUrl ?? url ?? (memberId === undefined ? "" : `member ${memberId}`);
    return [name, service, status, String(pid ?? "-"), address];
  });
  return decodeUtf8(table(["NAME", "SERVICE", "STATUS", "PID", "WHERE"], rows)).trimEnd();
}

export interface SummaryOptions {
  readonly cluster: string;
  readonly dataDir: string;
  readonly clientUrls: readonly string[];
  readonly processes: readonly ClusterProcess[];
  /** True if the cluster runs in the background (`--detach`). */
  readonly detached: boolean;
  readonly hasWitness?: boolean;
  /** Whether `etcdctl` is installed on this machine. */
  readonly hasEtcdctl: boolean;
}

/** Returns the text that is printed once the cluster works. */
export function formatReadySummary(options: SummaryOptions): string {
  const { cluster, dataDir, clientUrls, processes, detached, hasEtcdctl } = options;
  const directory = displayPath(dataDir);
  const endpoints = clientUrls.map((url) => new URL(url).host).join(",");
  const advice = voterCountAdvice(
    processes.filter(({ service }) => service === "raft-node").length,
    options.hasWitness,
  );
  return [
    `Cluster "${cluster}" is ready. Its data is in ${directory}, its logs in ${directory}/logs.`,
    processTable(processes),
    ...(advice === undefined ? [] : [`Note: ${advice.text}. ${advice.remedy}`]),
    ...clientUrls.slice(0, 1).map((url) => `See it in a browser: ${url}`),
    "Try:",
    `  ${hasEtcdctl ? `etcdctl --endpoints=${shellQuote(endpoints)} put greeting hello` : devClusterCommand(dataDir, "put greeting hello")}`,
    `  ${devClusterCommand(dataDir, "get greeting")}`,
    `  ${devClusterCommand(dataDir, "dev kill n1")}`,
    detached ? `Stop it with: ${devClusterCommand(dataDir, "dev stop")}` : "Stop it with Ctrl-C.",
  ].join("\n");
}
