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
    ["raft-node --name help", "raft-node", ["--name", "help"]],
    ["kv-gateway", "kv-gateway", []],
    ["watch-fanout --help", "watch-fanout", ["--help"]],
    ["help backup-agent", "backup-agent", ["--help"]],
  ])("runs a service for `%s`", (line, service, flags) => {
    expect(startOf(line)).toEqual({ kind: "service", service, flags });
  });

  it.each([
    ["get raft-node", "etcdctl"],
    ["member list", "etcdctl"],
    ["--endpoints a:1 member list", "etcdctl"],
    ["member --name a --help", "etcdctl"],
    ["member --name \ufffd", "etcdctl"],
    ["", "any"],
    ["help dev", "any"],
    ["gett", "any"],
    ["doctor", "any"],
  ])("leaves `%s` to the commands", (line, kind) => {
    expect(startOf(line)).toEqual({ kind });
  });

  it.each([
    ["etcd", "", { kind: "member", flags: [] }],
    ["etcd", "-name list", { kind: "member", flags: ["-name", "list"] }],
    ["etcd", "--version", { kind: "etcd-version" }],
    ["etcd", "--name a -version", { kind: "etcd-version" }],
  ] as const)("goes by the name in `%s %s`", (name, line, start) => {
    expect(chooseStart(line.split(" ").filter(Boolean), name)).toEqual(start);
  });
});
