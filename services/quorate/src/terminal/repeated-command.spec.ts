import { commandName } from "./command-name";
import { repeatedCommand } from "./repeated-command";

function repeated(line: string): string {
  return repeatedCommand(["--to-time"], ["--backup", "a b"], line.split(" ")).slice(commandName().length + 1);
}

describe("a command line that the user is to repeat", () => {
  it.each([
    ["restore --to-time 10m --name m1", "restore --name m1 --backup 'a b'"],
    ["restore --to-time=10m --name=$(m1)", "restore --name '$(m1)' --backup 'a b'"],
    ["undelete --user root:secret --password=secret k", "undelete --user root k --backup 'a b'"],
    ["undelete -- --to-time", "undelete --backup 'a b' -- --to-time"],
  ])("of %s is %s", (line, expected) => expect(repeated(line)).toBe(expected));
});
