import { normalizeEtcdctlArgs } from "./etcdctl-args";

describe("normalizeEtcdctlArgs", () => {
  it.each([
    ["get a", "get a"],
    ["--endpoints=h:1 get a", "get --endpoints=h:1 a"],
    ["--endpoints h:1 -w json member list", "member list --endpoints h:1 -w json"],
    ["--endpoints h:1 backup list", "backup list --endpoints h:1"],
    ["-wjson get a", "get -wjson a"],
    ["--hex get a", "get --hex a"],
    [
      "--endpoints h:1 lock l -- --endpoints x --prefix=true",
      "lock --endpoints h:1 l -- --endpoints x --prefix=true",
    ],
    ["get --prefix=true a --keys-only=false", "get --prefix a"],
    ["del a --prefix --prefix=false", "del a"],
    ["get --prefix=maybe a", "get --prefix=maybe a"],
    ["get a -w=json", "get a -w json"],
    ["--user root:r --password p user grant-role a b", "user grant-role --user root:r --password p a b"],
    ["user passwd a --interactive=false", "user passwd a --no-interactive"],
    ["user add a --interactive --no-password=true", "user add a --interactive --no-password"],
    ["--version", "--version"],
    ["--endpoints h:1 --help", "--endpoints h:1 --help"],
    ["--endpoints", "--endpoints"],
    ["", ""],
  ])("makes of '%s' '%s'", (given, expected) => {
    expect(normalizeEtcdctlArgs(given.split(" ")).join(" ")).toBe(expected);
  });
});
