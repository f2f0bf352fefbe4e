import { parseGatewayOptions } from "@quorate/kv-gateway";
import { parseNodeOptions } from "@quorate/raft-node";
import type { InformationRequest, OptionsParser } from "@quorate/service";
import { parseFanoutOptions } from "@quorate/watch-fanout";
import { parseMemberOptions } from "../options/member-options";
import { fanoutOptionsOf, gatewayOptionsOf, memberSettingsOf, nodeOptionsOf } from "./service-options";

function servicesOf(argv: string[]) {
  const { options } = parseMemberOptions(argv, {});
  const settings = memberSettingsOf(options);
  const identity = { name: "a", cluster: "c", memberId: 1n, clusterId: 1n, hasRun: true, peers: [] };
  return {
    node: nodeOptionsOf(options, settings, { ...identity, origin: "founder" }),
    gateway: gatewayOptionsOf(options, settings, 1n),
    fanout: fanoutOptionsOf(options, settings),
  };
}

function flagsOf(parse: (...given: Parameters<OptionsParser<never>>) => unknown): string[] {
  try {
    parse(["--help"], {});
  } catch (help) {
    return (help as InformationRequest).options.map(({ flag }) => flag);
  }
  throw new Error("--help gave no help");
}

/** Flags of the services that a member has under etcd's name. */
const RENAMED: Record<string, string> = {
  "advertise-client-url": "advertise-client-urls",
  "client-urls": "advertise-client-urls",
  cluster: "initial-cluster-token",
  "election-timeout-ms": "election-timeout",
  "grpc-keepalive-interval-ms": "grpc-keepalive-interval",
  "grpc-keepalive-min-time-ms": "grpc-keepalive-min-time",
  "grpc-keepalive-timeout-ms": "grpc-keepalive-timeout",
  "listen-client-http-url": "listen-client-http-urls",
  "listen-client-url": "listen-client-urls",
  "listen-metrics-url": "listen-metrics-urls",
  "log-keep-entries": "snapshot-catchup-entries",
  "peer-urls": "initial-advertise-peer-urls",
  "token-ttl-ms": "auth-token-ttl",
  "watch-progress-notify-ms": "watch-progress-notify-interval",
};

describe("the options of the services", () => {
  it("can all be set on a member, except those that a member works out itself", () => {
    const ofMember = flagsOf(parseMemberOptions);
    const ofServices = [parseNodeOptions, parseGatewayOptions, parseFanoutOptions].flatMap(flagsOf);
    expect(ofServices.filter((flag) => !ofMember.includes(RENAMED[flag] ?? flag))).toEqual([
      "member-id",
      "cluster-id",
      "auto-tls-directory",
      "home-member",
    ]);
  });

  it("reach the service that they are for", () => {
    const { node, gateway, fanout } = servicesOf([
      ...["--reads-max=7", "--auto-compaction-retention=2", "--quota-backend-bytes=-1", "--scrub-interval=0"],
      ...["--large-answer-bytes-max=2000000", "--spool-directory=/spool", "--streams-max=9"],
      ...["--auth-token-ttl=2", "--broker-wait-ms=5"],
    ]);
    expect(node).toMatchObject({
      readsMax: 7,
      quotaBytes: Infinity,
      scrubIntervalMs: undefined,
      brokerWaitMs: 5,
    });
    expect(node.autoCompaction).toMatchObject({ mode: "periodic" });
    expect(gateway).toMatchObject({
      largeAnswerBytesMax: 2_000_000,
      spoolDirectory: "/spool",
      tokenTtlMs: 2000,
    });
    expect(fanout).toMatchObject({ streamsMax: 9, tokenTtlMs: 2000 });
  });

  it("are checked before a member starts anything", () => {
    expect(() => parseMemberOptions(["--auto-compaction-retention=soon"], {})).toThrow("needs a time");
  });
});
