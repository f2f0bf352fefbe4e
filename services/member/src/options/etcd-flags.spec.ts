import { ConfigurationError } from "@quorate/options";
import { flagsOfArguments, flagsOfEnvironment, parseEtcdFlags, type ParsedFlags } from "./etcd-flags";

const SWITCHES = new Set(["client-cert-auth"]);

function take(argv: readonly string[], hasData = false): ParsedFlags {
  const { given, rest } = flagsOfArguments(argv, SWITCHES);
  const { args, warnings } = parseEtcdFlags(given, { switches: SWITCHES, hasData });
  return { args: [...args, ...rest], warnings };
}

describe("parseEtcdFlags", () => {
  it.each([
    [["--name", "a"], ["--name=a"]],
    [["-name=a"], ["--name=a"]],
    [["--name", "-x"], ["--name=-x"]],
    [["--client-cert-auth"], ["--client-cert-auth"]],
    [["--client-cert-auth=T"], ["--client-cert-auth"]],
    [["--client-cert-auth=0"], ["--no-client-cert-auth"]],
    [
      ["--client-cert-auth", "--name", "a"],
      ["--client-cert-auth", "--name=a"],
    ],
    // As in etcd, a switch leaves the next word alone, whatever it is. The parser of the options refuses that
    // word.
    [
      ["--initial-corrupt-check", "a"],
      ["--initial-corrupt-check=true", "a"],
    ],
    [["--initial-corrupt-check", "on"], ["--initial-corrupt-check=true"]],
    [["--pre-vote", "--name=a"], ["--name=a"]],
    [["--experimental-watch-progress-notify-interval=5s"], ["--watch-progress-notify-interval=5s"]],
    [["--feature-gates=InitialCorruptCheck=true"], ["--initial-corrupt-check=on"]],
    [["--quota-backend-bytes", "-1"], ["--quota-backend-bytes=-1"]],
    [["--quota-backend-bytes", "0x10"], ["--quota-backend-bytes=16"]],
    [["--corrupt-check-time", "0s"], ["--corrupt-check-time=0"]],
    [["--trusted-ca-file=", "--discovery", ""], []],
    [["--initial-cluster-token="], ["--initial-cluster-token="]],
    [["--initial-cluster", "a=http://a:1,b=http://b:1"], ["--initial-cluster=a=http://a:1,b=http://b:1"]],
    [
      ["--listen-client-urls", "http://a:1, http://a:2,http://a:1"],
      ["--listen-client-urls=http://a:1,http://a:2"],
    ],
    [["--debug"], ["--log-level=debug"]],
    [["--debug=false"], []],
    [["--log-output", "stderr"], ["--log-outputs=stderr"]],
    [
      ["--nats-url", "nats://a:1", "--help"],
      ["--nats-url=nats://a:1", "--help"],
    ],
  ])("reads %j like etcd", (given, args) => {
    expect(take(given)).toEqual({ args, warnings: [] });
  });

  it.each([
    [["--snapshot-count", "10000"], "--snapshot-count has no effect: --snapshot-catchup-entries sets"],
    [["--enable-pprof"], "--enable-pprof has no effect"],
    [["--pre-vote=false"], "--pre-vote has no effect: Pre-Vote is always on"],
    [["--unsafe-no-fsync"], "--unsafe-no-fsync has no effect"],
    [["--proxy", "off"], "--proxy has no effect"],
    [["--snapshot"], "--snapshot has no effect"],
    [["--feature-gates=LeaseCheckpoint=true"], "feature gate LeaseCheckpoint has no effect"],
  ])("accepts %j with a warning", (given, warning) => {
    const { args, warnings } = take(given);
    expect(args).toEqual([]);
    expect(warnings).toEqual([expect.stringContaining(warning)]);
  });

  it("says nothing about a switch that asks for what always applies", () => {
    expect(take(["--pre-vote", "--enable-v2=false", "--unsafe-no-fsync=f"])).toEqual({
      args: [],
      warnings: [],
    });
  });

  it.each([
    ["--max-request-bytes=20000000", "--max-request-bytes=16777216"],
    ["--election-timeout=50", "--election-timeout=100"],
    ["--experimental-max-learners=100", "--max-learners=64"],
  ])("takes the next possible value for %s", (given, arg) => {
    const { args, warnings } = take([given]);
    expect(args).toEqual([arg]);
    expect(warnings).toEqual([expect.stringMatching(/^--\S+ is \d+, not \d+/)]);
  });

  it.each([
    [["--client-cert-auth=yes"], "needs true or false"],
    [["--pre-vote=yes"], "needs true or false"],
    [["--heartbeat-interval=1.5"], "needs a whole number"],
    [["--grpc-keepalive-min-time=5"], "needs a time"],
    [["--wal-dir"], "needs a value"],
  ])("refuses %j, as etcd does", (given, problem) => {
    expect(() => take(given)).toThrow(problem);
  });

  it("lists all refused flags at once, and where they were given", () => {
    const given = [
      { source: "--proxy", name: "proxy", value: "on" },
      { source: "ETCD_DISCOVERY", name: "discovery", value: "https://d" },
    ];
    const parse = (hasData: boolean): ParsedFlags => parseEtcdFlags(given, { switches: SWITCHES, hasData });
    expect(() => parse(false)).toThrow(ConfigurationError);
    expect(() => parse(false)).toThrow(/--proxy: given "on", is not possible: .*\n.*ETCD_DISCOVERY: /);
  });

  it("ignores flags for the first start if there are data", () => {
    expect(take(["--discovery", "https://d"], true)).toEqual({
      args: [],
      warnings: ["--discovery has no effect: this member has data already"],
    });
    expect(() => take(["--discovery", "https://d"])).toThrow("--initial-cluster");
  });
});

describe("flagsOfEnvironment", () => {
  it("turns etcd's variables into flags, and names all others that look alike", () => {
    const env = {
      ETCD_NAME: "a",
      ETCD_EXPERIMENTAL_MAX_LEARNERS: "2",
      ETCD_DATA_DIR: "",
      ETCD_PORT: "tcp://10.0.0.1:2379",
      ETCD_VERSION: "3",
      ETCDCTL_API: "3",
      PATH: "/bin",
    };
    expect(flagsOfEnvironment(env, (name) => name === "name" || name === "max-learners")).toEqual({
      given: [
        { source: "ETCD_NAME", name: "name", value: "a" },
        { source: "ETCD_EXPERIMENTAL_MAX_LEARNERS", name: "max-learners", value: "2" },
      ],
      unknown: ["ETCD_PORT", "ETCD_VERSION"],
    });
  });
});
