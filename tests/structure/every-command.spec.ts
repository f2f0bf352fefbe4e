import type { Command } from "commander";

import { quorateProgram } from "../../services/quorate/src/program";
import { CALLS } from "../packaging/artifacts/every-command";

function namesBelow(parent: Command, path: readonly string[] = []): string[] {
  return parent.commands.flatMap((command) => {
    const names = [...path, command.name()];
    const connects = command.options.some(({ long }) => long === "--nats-url");
    return command.commands.length > 0 ? namesBelow(command, names) : connects ? [names.join(" ")] : [];
  });
}

it("the tutorial's test tries every command that talks to a cluster", () => {
  expect(Object.keys(CALLS).sort()).toEqual(namesBelow(quorateProgram()).sort());
});
