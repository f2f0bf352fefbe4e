import { writeCommandList } from "./command-list";
import { quorateProgram } from "./program";
import { reportFailure, runProgram } from "./run-program";

export function runCommandLine(): void {
  runProgram(quorateProgram);
}

/** Only the build calls it. */
export async function saveCommandList(): Promise<void> {
  writeCommandList(await quorateProgram());
}

export function reportAnyFailure(error: unknown): Promise<void> {
  return reportFailure(error);
}
