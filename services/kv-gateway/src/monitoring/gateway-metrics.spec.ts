import { VirtualTime } from "@quorate/base";
import { MetricRegistry } from "@quorate/telemetry";
import { memberId } from "../../testing/routing-harness";
import { testGateway } from "../../testing/test-gateway";
import { GatewayMetrics } from "./gateway-metrics";

const RESPONSE_TIMEOUT_MS = 1000;

function build(homeMember: ReturnType<typeof memberId> | undefined) {
  const time = new VirtualTime();
  const { gateway, nodes } = testGateway({ clock: time, scheduler: time }, { homeMember });
  const metrics = new GatewayMetrics({ statusTimeoutMs: RESPONSE_TIMEOUT_MS }, gateway, new MetricRegistry());
  for (const node of nodes) node.metrics = `of_member ${node.options.member}\n`;
  const collect = (): string => {
    let text = "";
    metrics.collect((given) => (text = given));
    time.advance(2 * RESPONSE_TIMEOUT_MS + 1);
    return text;
  };
  const shown = (name: string): string | undefined => new RegExp(`^${name} (.*)$`, "m").exec(collect())?.[1];
  return { nodes, shown, settle: () => time.advance(10) };
}

describe("GatewayMetrics", () => {
  it("shows what the home member measures", () => {
    const { nodes, shown, settle } = build(memberId(2));
    nodes[0].leads(1);
    settle();
    expect([shown("of_member"), shown("etcd_server_is_leader")]).toEqual(["2", "0"]);
  });

  it("describes one member for as long as it answers, without a home member", () => {
    const { nodes, shown, settle } = build(undefined);
    expect(shown("of_member")).toBeUndefined();
    nodes[0].leads(1);
    settle();
    expect([shown("of_member"), shown("etcd_server_is_leader")]).toEqual(["1", "1"]);
    nodes[1].leads(2);
    settle();
    expect([shown("of_member"), shown("etcd_server_is_leader")]).toEqual(["1", "0"]);
    nodes[0].respondsToStatus = false;
    expect(shown("of_member")).toBeUndefined();
    expect([shown("of_member"), shown("etcd_server_is_leader")]).toEqual(["2", "1"]);
  });

  it.each([1, 2])("notices that the leader is gone, with home member %i", (home) => {
    const { nodes, shown, settle } = build(memberId(home));
    expect(shown("etcd_server_has_leader")).toBe("0");
    nodes[0].leads(1);
    settle();
    expect(shown("etcd_server_has_leader")).toBe("1");
    nodes[0].respondsToStatus = false;
    expect(shown("etcd_server_has_leader")).toBe("0");
  });
});
