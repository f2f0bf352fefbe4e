import { utf8 } from "@quorate/base";
import type { Command } from "commander";
import { parseChangeSelection, type SelectionFlags } from "./change-selection";
import { changesCommand } from "./changes-command";
import { undoAdvice, type UndoAdvice } from "./undo-commands";

const MANY = Array.from({ length: 6 }, (_, at) => `/registry/pods/shop/${at}`);

function adviceFor(words: string, keys: readonly string[]): UndoAdvice {
  const command: Command = changesCommand().action(() => undefined);
  command.parse(words.split(" "), { from: "user" });
  const selection = parseChangeSelection(
    command.processedArgs[0] as Uint8Array | undefined,
    command.opts<SelectionFlags>(),
  );
  const undoableKeys = new Map(keys.map((key, at) => [key, { key: utf8(key), revision: 8 + at }]));
  const { commands, isWider } = undoAdvice(
    command,
    selection,
    { undoableKeys },
    ({ revision }) => revision! - 1,
  );
  return { commands: commands.map((line) => line.slice(line.indexOf("undelete "))), isWider };
}

describe("the command that undoes the shown changes", () => {
  it.each([
    ["/k --kubernetes-namespace shop --since 1h -w json", MANY, "--kubernetes-namespace shop /k --as-of 7"],
    ["--kubernetes-namespace shop --kind pod", MANY, "--prefix /registry/pods/shop/ --as-of 7"],
    ["--name api", ["/registry/pods/shop/a;b"], "'/registry/pods/shop/a;b' --as-of 7"],
    ["--prefix -- -a", MANY, "--prefix --as-of 7 -- -a"],
    ["a --from backups --user ann:secret --password secret", ["a"], "a --as-of 7 --user ann --from backups"],
  ])("has the keys of %s, and no password", (words, keys, expected) => {
    expect(adviceFor(words, keys)).toEqual({ commands: [`undelete ${expected}`], isWider: false });
  });

  it("goes back to before each key's own first change, because the key may not have existed earlier", () => {
    expect(adviceFor("--name api", ["a", "b"]).commands).toEqual([
      "undelete a --as-of 7",
      "undelete b --as-of 8",
    ]);
  });

  it("is known to be wider if only the namespace covers the keys", () => {
    expect(adviceFor("--kubernetes-namespace shop --name api", MANY).isWider).toBe(true);
  });

  it("is missing if only keys were created, and is never that of the whole cluster", () => {
    expect(adviceFor("--kubernetes-namespace shop", []).commands).toEqual([]);
    expect(adviceFor("--since 1h", MANY).commands).toEqual([]);
  });
});
