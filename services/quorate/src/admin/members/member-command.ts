import { Command } from "commander";

/** `quorate member run`, which is also `quorate member` alone. The member parses its own options. */
export function memberRunCommand(): Command {
  return new Command("run")
    .description(
      "run a member: raft-node, gateway, watch-fanout and broker in one (quorate member run --help)",
    )
    .helpOption(false)
    .allowUnknownOption()
    .allowExcessArguments()
    .argument("[flags...]")
    .action(async (argv: readonly string[]) => {
      // Loaded only here, because the other commands don't need the services.
      const { runMember } = await import("./server.js");
      await runMember(argv, process.env);
    });
}
