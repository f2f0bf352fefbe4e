import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { pause } from "@quorate/base";
import type { ClusterFile, ClusterProcess } from "../connection/cluster-file";

/** How long an orphaned process may take to exit after SIGTERM before it is killed. */
const STOP_GRACE_MS = 5_000;
const POLL_INTERVAL_MS = 50;

/**
 * Stops the processes listed in `cluster.json` that are still running after their supervisor was killed. A
 * process is stopped only if its command line matches the recorded one, because the system may have reused
 * the pid.
 *
 * @returns The names of the stopped processes.
 */
export async function stopOrphans(clusterFile: ClusterFile | undefined): Promise<string[]> {
  const orphans = (clusterFile?.processes ?? []).filter(isAlive);
  for (const { pid } of orphans) sendSignal(pid, "SIGTERM");
  for (const { pid } of orphans) sendSignal(pid, "SIGCONT");
  for (let waitedMs = 0; orphans.some(isAlive) && waitedMs < STOP_GRACE_MS; waitedMs += POLL_INTERVAL_MS)
    await pause(POLL_INTERVAL_MS);
  for (const { pid } of orphans.filter(isAlive)) sendSignal(pid, "SIGKILL");
  return orphans.map(({ name }) => name);
}

function isAlive(process: ClusterProcess): boolean {
  return (
    process.pid !== undefined &&
    process.command !== undefined &&
    readCommandLine(process.pid) === process.command.join(" ")
  );
}

/** Returns the command line of a process, or an empty text if it doesn't run. */
function readCommandLine(pid: number): string {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, "utf8").replace(/\0$/, "").replaceAll("\0", " ");
  } catch {
    if (process.platform === "linux") return "";
    return spawnSync("ps", ["-ww", "-o", "command=", "-p", String(pid)], { encoding: "utf8" }).stdout.trim();
  }
}

function sendSignal(pid: number | undefined, signalName: NodeJS.Signals): void {
  if (pid === undefined) return;
  try {
    process.kill(pid, signalName);
  } catch {
    // The process has exited in the meantime.
  }
}
