import { CommandError } from "../terminal/command-error";
import { tellTerminal, withProgress } from "../terminal/progress-notice";
import { readClusterFile } from "../connection/cluster-file";
import { requestSupervisor, controlPath, isSupervisorRunning, type ControlRequest } from "./control";
import { commandFor } from "../connection/hints";
import { stopOrphans } from "./orphans";
import { processTable } from "./summary";

/** Sends a request to the supervisor of `dataDir`. @returns The text to print. @throws {CommandError} The request failed. */
export async function controlCommand(dataDir: string, request: ControlRequest): Promise<string> {
  const path = readClusterFile(dataDir)?.supervisor?.control ?? controlPath(dataDir);
  if (!(await isSupervisorRunning(path))) {
    if (request.command === "stop") {
      const stopped = await stopOrphans(readClusterFile(dataDir));
      if (stopped.length > 0)
        return `The supervisor had been killed. Stopped its processes: ${stopped.join(", ")}.`;
    }
    throw new CommandError(
      `No development cluster runs in ${dataDir}. Start one with \`${commandFor(dataDir, "dev")}\`, or give the --data-dir of the one that runs.`,
    );
  }
  const answer = await withProgress(
    (seconds) => tellTerminal(`Still waiting for the supervisor after ${seconds} s ...`),
    requestSupervisor(path, request),
  );
  if (!answer.ok) throw new CommandError(answer.message.split("\n"));
  return answer.message;
}

/** Returns a table of the processes. @throws {CommandError} No supervisor runs. */
export async function devStatusCommand(dataDir: string): Promise<string> {
  await controlCommand(dataDir, { command: "status" });
  const file = readClusterFile(dataDir);
  if (file === undefined) throw new CommandError(`Cannot read ${dataDir}/cluster.json.`);
  return `Cluster "${file.cluster}", broker ${file.natsUrl}\n${processTable(file.processes)}`;
}
