import { kvCommands } from "./etcdctl-commands";
import { buildProgram } from "./build-program";
import { runProgram } from "./run-program";
import { explainUsageErrors } from "./usage-errors";

/** Runs one of the commands that scripts call most often, or prints the version. */
export function runCommandLine(): void {
  runProgram(() => {
    const program = buildProgram(kvCommands());
    explainUsageErrors(program);
    return program;
  });
}
