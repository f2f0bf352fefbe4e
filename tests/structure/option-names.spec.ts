import type { Environment, InformationRequest } from "@quorate/service";
import { parseAgentOptions } from "../../services/backup-agent/src/options";
import { parseGatewayOptions } from "../../services/kv-gateway/src/options";
import { parseMemberOptions } from "../../services/member/src/options/member-options";
import { parseNodeOptions } from "../../services/raft-node/src/options";
import { parseFanoutOptions } from "../../services/watch-fanout/src/options";

type Parser = (argv: readonly string[], env: Environment) => unknown;

/** Each service, and its flags that a member doesn't have. */
const SERVICES: [string, Parser, RegExp][] = [
  ["raft-node", parseNodeOptions, /^(?:member-id|cluster-id)$/],
  ["kv-gateway", parseGatewayOptions, /^(?:home-member|auto-tls-directory)$/],
  ["watch-fanout", parseFanoutOptions, /^$/],
  [
    "backup-agent",
    parseAgentOptions,
    /^(?:target|continuous|.*-schedule|time-zone|keep-.*|encryption-key-file|scratch-directory|late-after|bytes-per-second)$/,
  ],
];

function thrownBy(parse: Parser, argv: string[]): unknown {
  try {
    return void parse(argv, {});
  } catch (error) {
    return error;
  }
}

function refusedBy(parse: Parser, flags: string[]): string[] {
  return flags.filter((flag) => String(thrownBy(parse, [`--${flag}=1`])).includes("unknown option"));
}

function variableOf(flag: string): string {
  return `QUORATE_${flag.toUpperCase().replaceAll("-", "_")}`;
}

// tests/released checks that each released flag and variable is still there.
describe.each(SERVICES)("%s", (_, parse, ownFlags) => {
  it("names its options as a member does", () => {
    const flags = (thrownBy(parse, ["--help"]) as InformationRequest).options.map(({ flag }) => flag);
    expect(refusedBy(parseMemberOptions, flags)).toEqual(flags.filter((flag) => ownFlags.test(flag)));
  });
});

describe("a gateway", () => {
  it.each([
    ["token-ttl-ms", "auth-token-ttl", "tokenTtlMs", 1001],
    ["token-ttl-ms", "auth-token-ttl", "tokenTtlMs", 2 ** 31 - 1],
    ["election-timeout-ms", "election-timeout", "electionTimeoutMs", 10],
    ["grpc-keepalive-min-time-ms", "grpc-keepalive-min-time", "grpcKeepaliveMinTimeMs", 0],
    ["grpc-keepalive-interval-ms", "grpc-keepalive-interval", "grpcKeepaliveIntervalMs", 1001],
    ["grpc-keepalive-timeout-ms", "grpc-keepalive-timeout", "grpcKeepaliveTimeoutMs", 1],
    ["watch-progress-notify-ms", "watch-progress-notify-interval", "watchProgressNotifyMs", 101],
  ])("keeps the value of %s beside the variable of %s", (released, current, key, value) => {
    const env = { [variableOf(current)]: "for another program" };
    expect(parseGatewayOptions([`--${released}=${value}`], env)).toHaveProperty(key, value);
    expect(parseGatewayOptions([], { ...env, [variableOf(released)]: `${value}` })).toHaveProperty(
      key,
      value,
    );
  });

  it.each([
    ["--auth-token-ttl=2", { tokenTtlMs: 2000 }],
    ["--grpc-keepalive-min-time=0", { grpcKeepaliveMinTimeMs: 300_000 }],
    ["--grpc-keepalive-interval=1ms", { grpcKeepaliveIntervalMs: 1000 }],
    ["--watch-progress-notify-interval=1m30s", { watchProgressNotifyMs: 90_000 }],
    ["--strict-reconfig-check=false", { strictReconfigCheck: false }],
    ["--log-level=WARNING", { logLevel: "warn" }],
    ["--log-level=FATAL", { logLevel: "error" }],
    ["--cluster=prod", { cluster: "prod" }],
    ["--initial-cluster-token=prod.eu", { cluster: expect.stringMatching(/^prod-eu-\w{16}$/) as string }],
  ])("reads %s as a member does", (flag, expected) => {
    expect(parseGatewayOptions([flag], {})).toMatchObject(expected);
    expect(parseMemberOptions([flag], {}).options).toMatchObject(expected);
  });

  it("prefers QUORATE_CLUSTER to a member's token", () => {
    const env = { QUORATE_CLUSTER: "a", QUORATE_INITIAL_CLUSTER_TOKEN: "b" };
    expect(parseGatewayOptions([], env).cluster).toBe("a");
  });
});

it("a member ignores the variables that only the services have", () => {
  const env = {
    QUORATE_CLUSTER: "a",
    QUORATE_LISTEN_CLIENT_URL: "http://127.0.0.1:1",
    QUORATE_TOKEN_TTL_MS: "1",
    QUORATE_ELECTION_TIMEOUT_MS: "1",
  };
  expect(parseMemberOptions([], env)).toEqual(parseMemberOptions([], {}));
});
