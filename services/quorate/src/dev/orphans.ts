import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { pause } from "@quorate/base";
import type { ClusterFile, ClusterProcess } from "../connection/cluster-file";

const STOP_GRACE_MS = 5_000;
const POLL_MS = 50;

/**
 * Stops the processes of `file` that still run after their supervisor was killed. The command line must be
 * the recorded one, because the system may have given the process id to another process.
 *
 * @returns The names of the stopped processes.
 */
export async function stopOrphans(file: ClusterFile | undefined): Promise<string[]> {
  const orphans = (file?.processes ?? []).filter(isAlive);
  for (const { pid } of orphans) signal(pid, "SIGTERM");
  for (const { pid } of orphans) signal(pid, "SIGCONT");
  for (let waited = 0; orphans.some(isAlive) && waited < STOP_GRACE_MS; waited += POLL_MS)
    await pause(POLL_MS);
  for (const { pid } of orphans.filter(isAlive)) signal(pid, "SIGKILL");
  return orphans.map(({ name }) => name);
}

function isAlive(process: ClusterProcess): boolean {
  return (
    process.pid !== undefined &&
    process.command !== undefined &&
    commandLine(process.pid) === process.command.join(" ")
  );
}

/** Returns the command line of a process, or an empty text if it doesn't run. */
function commandLine(pid: number): string {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, "utf8").replace(/\0$/, "").replaceAll("\0", " ");
  } catch {
    if (process.platform === "linux") return "";
    return spawnSync("ps", ["-ww", "-o", "command=", "-p", String(pid)], { encoding: "utf8" }).stdout.trim();
  }
}

function signal(pid: number | undefined, name: NodeJS.Signals): void {
  if (pid === undefined) return;
  try {
    process.kill(pid, name);
  } catch {
    // The process has exited in the meantime.
  }
}
