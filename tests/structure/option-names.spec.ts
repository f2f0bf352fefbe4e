import type { Environment, InformationRequest } from "@quorate/service";
import { parseAgentOptions } from "../../services/backup-agent/src/options";
import { parseGatewayOptions } from "../../services/kv-gateway/src/options";
import { parseMemberOptions } from "../../services/member/src/options/member-options";
import { parseNodeOptions } from "../../services/raft-node/src/options";
import { parseFanoutOptions } from "../../services/watch-fanout/src/options";

type Parser = (argv: readonly string[], env: Environment) => unknown;

/** The flags of the services in the released commit c79b34b0. Each had a variable of the same name. */
const RELEASED_FLAGS = {
  "raft-node": `name member-id cluster cluster-id data-dir nats-url broker-credentials broker-trusted-ca-file
    broker-cert-file broker-key-file initial-cluster initial-cluster-state force-new-cluster client-urls
    peer-urls election-timeout-ms quota-backend-bytes alarm-clear auto-compaction-mode
    auto-compaction-retention default-auto-compaction-mode auto-heal auto-heal-after auto-heal-limit
    site standby leader-priority witness direct-connections memory-limit apply-backlog-max reads-max
    log-keep-bytes anchor snapshot-bytes-per-second ballast-bytes void-entry broker-wait-ms
    log-keep-entries corrupt-check-time initial-corrupt-check scrub-interval listen-metrics-url
    cert-file key-file trusted-ca-file client-cert-auth client-crl-file client-cert-allowed-hostname
    cipher-suites tls-min-version tls-max-version log-level`,
  "kv-gateway": `name cluster nats-url broker-credentials broker-trusted-ca-file broker-cert-file broker-key-file
    broker-wait-ms log-level listen-client-url listen-client-http-url listen-metrics-url cert-file
    key-file trusted-ca-file client-cert-auth client-crl-file client-cert-allowed-hostname auto-tls
    self-signed-cert-validity cipher-suites tls-min-version tls-max-version memory-limit
    request-timeout-ms max-request-bytes max-txn-ops max-learners auth-token bcrypt-cost audit-log
    audit-log-file-bytes audit-log-files audit-log-requests audit-log-except-users audit-log-prefixes
    audit-log-when-behind audit-log-subject cors-origins enable-grpc-gateway host-whitelist page
    listen-page-urls prefix-depth max-connections max-connections-per-address max-concurrent-streams
    user-request-rate connection-request-rate read-preference write-batches-in-flight
    read-batches-in-flight queue-calls-max queue-bytes-max large-answer-bytes-max
    watch-stream-window-bytes watch-stream-watchers-max shutdown-grace-ms auto-tls-directory
    advertise-client-url home-member token-ttl-ms grpc-keepalive-min-time-ms grpc-keepalive-interval-ms
    grpc-keepalive-timeout-ms strict-reconfig-check election-timeout-ms watch-progress-notify-ms
    shutdown-delay-ms spool-directory`,
  "watch-fanout": `name cluster nats-url broker-credentials broker-trusted-ca-file broker-cert-file broker-key-file
    broker-wait-ms log-level listen-metrics-url cert-file key-file trusted-ca-file client-cert-auth
    client-crl-file client-cert-allowed-hostname cipher-suites tls-min-version tls-max-version
    memory-limit window-bytes-max streams-max event-subjects event-prefixes auth-token token-ttl-ms`,
  "backup-agent": `name cluster nats-url broker-credentials broker-trusted-ca-file broker-cert-file broker-key-file
    broker-wait-ms log-level listen-metrics-url cert-file key-file trusted-ca-file client-cert-auth
    client-crl-file client-cert-allowed-hostname cipher-suites tls-min-version tls-max-version target
    full-schedule incremental-schedule verify-schedule time-zone keep-last keep-hourly keep-daily
    keep-weekly keep-monthly encryption-key-file scratch-directory late-after bytes-per-second`,
};

/** Each service, and its flags that a member doesn't have. */
const SERVICES: [keyof typeof RELEASED_FLAGS, Parser, RegExp][] = [
  ["raft-node", parseNodeOptions, /^(?:member-id|cluster-id)$/],
  ["kv-gateway", parseGatewayOptions, /^(?:home-member|auto-tls-directory)$/],
  ["watch-fanout", parseFanoutOptions, /^$/],
  [
    "backup-agent",
    parseAgentOptions,
    /^(?:target|.*-schedule|time-zone|keep-.*|encryption-key-file|scratch-directory|late-after|bytes-per-second)$/,
  ],
];

function thrownBy(parse: Parser, argv: string[], env: Environment = {}): unknown {
  try {
    return void parse(argv, env);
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

describe.each(SERVICES)("%s", (service, parse, ownFlags) => {
  const released = RELEASED_FLAGS[service].split(/\s+/);

  it("takes every released flag", () => {
    expect(refusedBy(parse, [...released, "made-up"])).toEqual(["made-up"]);
  });

  it("reads every released variable", () => {
    const read = new Set<string | symbol>();
    thrownBy(parse, [], new Proxy({}, { get: (_, name) => void read.add(name) }));
    expect(released.map(variableOf).filter((name) => !read.has(name))).toEqual([]);
  });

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
