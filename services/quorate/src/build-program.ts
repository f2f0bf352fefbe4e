import { QUORATE_VERSION } from "@quorate/telemetry";
import { Command } from "commander";
import { addExamples } from "./examples";
import { checkTextArguments } from "./terminal/arg-bytes";

/** Builds the command-line program `quorate`, with only the given subcommands. */
export function buildProgram(commands: readonly Command[]): Command {
  const program = new Command("quorate")
    .description("Runs Quorate, and reads, writes and administers a cluster.")
    .version(QUORATE_VERSION)
    .enablePositionalOptions()
    .hook("preAction", (_program, command) => checkTextArguments(command));
  for (const command of commands) program.addCommand(command);
  addExamples(program);
  return program;
}
