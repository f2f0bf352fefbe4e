import type { Command } from "commander";
import { asksForHelp } from "./choose-start";
import { listedCommands } from "./command-list";
import { kvCommands } from "./etcdctl-commands";
import { programOf } from "./program-of";
import { runProgram } from "./run-program";
import { explainUsageErrors } from "./usage-errors";

/** Runs a command for a running cluster, or prints the version or the help text. */
export function runCommandLine(): void {
  runProgram((name) => {
    const program = programOf(commandsFor(name));
    explainUsageErrors(program);
    return program;
  });
}

function commandsFor(name: string | undefined): Command[] {
  if (asksForHelp(name)) return listedCommands();
  // Without any command, the parser would take an unknown one for an argument.
  const called = kvCommands((one) => one === name);
  return called.length > 0 ? called : kvCommands((one) => one === "get");
}
