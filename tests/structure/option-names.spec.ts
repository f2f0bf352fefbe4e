import { mkdtempDisposableSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Environment, InformationRequest } from "@quorate/options";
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
    /^(?:target|continuous|.*-schedule|time-zone|keep-.*|encryption-key-file|unencrypted|scratch-directory|late-after|bytes-per-second)$/,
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

// tests/upgrades/public-api checks that each released flag and variable is still there.
describe.each(SERVICES)("%s", (_, parse, ownFlags) => {
  it("names its options as a member does", () => {
    const flags = (thrownBy(parse, ["--help"]) as InformationRequest).options.map(({ flag }) => flag);
    expect(refusedBy(parseMemberOptions, flags)).toEqual(flags.filter((flag) => ownFlags.test(flag)));
  });
});

describe("a gateway", () => {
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

describe("a member", () => {
  it("ignores the cluster's name for the client commands, without a warning", () => {
    expect(parseMemberOptions([], { QUORATE_CLUSTER: "a" })).toEqual(parseMemberOptions([], {}));
  });

  it("warns of the variables that set none of its options", () => {
    const env = { ETCD_PORT: "1", QUORATE_TOKEN_TTL_MS: "1", QUORATE_EMPTY: "", QUORATE_LOG_LEVEL: "info" };
    expect(parseMemberOptions([], env)).toEqual({
      ...parseMemberOptions([], {}),
      warnings: [expect.stringContaining("ignoring ETCD_PORT, QUORATE_TOKEN_TTL_MS: ")],
    });
  });

  it("warns of them beside a configuration file too", () => {
    using directory = mkdtempDisposableSync(join(tmpdir(), "options-"));
    const file = join(directory.path, "member.yaml");
    writeFileSync(file, "name: m1\n");
    const { warnings } = parseMemberOptions([], { QUORATE_CONFIG_FILE: file, QUORATE_TOKEN_TTL_MS: "1" });
    expect(warnings).toEqual([expect.stringContaining("ignoring QUORATE_TOKEN_TTL_MS: ")]);
  });
});
