import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Command } from "commander";

// The help text of the program lists all commands. The build saves that list, so that the text doesn't have to load them.

const FILE = join(__dirname, "command-list.part.json");

type Row = readonly [term: string, description: string];

export function writeCommandList(program: Command): void {
  const help = program.createHelp();
  const listed = help.visibleCommands(program).filter((command) => program.commands.includes(command));
  const rows = listed.map((command): Row => [
    help.subcommandTerm(command),
    help.subcommandDescription(command),
  ]);
  writeFileSync(FILE, JSON.stringify(rows));
}

/** Returns commands that do nothing, but look like the real ones in the help text. */
export function listedCommands(): Command[] {
  const rows = JSON.parse(readFileSync(FILE, "utf8")) as readonly Row[];
  return rows.map(([term, description]) => new Command(term).description(description));
}
