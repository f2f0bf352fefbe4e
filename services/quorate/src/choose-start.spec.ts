import { chooseStart } from "./choose-start";

describe("chooseStart", () => {
  const startOf = (line: string): unknown => chooseStart(line.split(" ").filter(Boolean));

  it.each([
    ["member", []],
    ["member run", []],
    ["member --name list", ["--name", "list"]],
    ["member run --data-dir=/d", ["--data-dir=/d"]],
  ])("runs a member for `%s`", (line, flags) => {
    expect(startOf(line)).toEqual({ kind: "member", flags });
  });

  it.each([
    ["member list", "etcdctl"],
    ["--endpoints a:1 member list", "etcdctl"],
    ["member --name a --help", "etcdctl"],
    ["member --name \ufffd", "etcdctl"],
    ["", "etcdctl"],
    ["help dev", "any"],
    ["gett", "any"],
    ["doctor", "any"],
  ])("leaves `%s` to the commands", (line, kind) => {
    expect(startOf(line)).toEqual({ kind });
  });
});
