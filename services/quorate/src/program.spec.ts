import type { Command } from "commander";
import { normalizeEtcdctlArgs } from "./endpoints/etcdctl-args";
import { quorateProgram } from "./program";

// Jest can't load this ES module, which only adds the command `completion`.
jest.mock("@bomb.sh/tab/commander", () => () => undefined, { virtual: true });

const takesEndpoints = ({ options }: Command): boolean => options.some(({ long }) => long === "--endpoints");

describe("quorate", () => {
  it("takes --endpoints before every subcommand that has this flag", () => {
    const commands = quorateProgram().commands.flatMap((group) =>
      group.commands.filter(takesEndpoints).map((command) => [group.name(), command.name()]),
    );
    expect(commands).toContainEqual(["member", "list"]);
    for (const words of commands)
      expect(normalizeEtcdctlArgs(["--endpoints", "h:1", ...words])).toEqual([
        ...words,
        "--endpoints",
        "h:1",
      ]);
  });
});
