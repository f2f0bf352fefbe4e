import type { EtcdTool } from "./called-name";
import { writeCommandList } from "./command-list";
import { BAD_ARGUMENTS, toolProgram } from "./etcd-tools/tool-programs";
import { toolWords } from "./etcd-tools/tool-words";
import { quorateProgram } from "./program";
import { reportFailure, runProgram } from "./run-program";

export function runCommandLine(): void {
  runProgram(quorateProgram);
}

export function runEtcdTool(name: EtcdTool): void {
  const program = toolProgram(name);
  runProgram(() => program, { arrange: (words) => toolWords(words, program), usageExitCode: BAD_ARGUMENTS });
}

/** Only the build calls it. */
export async function saveCommandList(): Promise<void> {
  writeCommandList(await quorateProgram());
}

export function reportAnyFailure(error: unknown): Promise<void> {
  return reportFailure(error);
}
