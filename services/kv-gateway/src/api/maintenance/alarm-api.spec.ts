import { VirtualTime } from "@quorate/base";
import { etcdserverpb } from "@quorate/protocol";
import { decodeCommand } from "@quorate/wire";
import type { CallOutcome } from "../../call/routed-call";
import { testGateway, type TestGateway } from "../../../testing/test-gateway";

const CONTEXT = { timeoutMs: Infinity, requireLeader: false };
const { ACTIVATE, DEACTIVATE } = etcdserverpb.AlarmRequest.AlarmAction;
const { NOSPACE } = etcdserverpb.AlarmType;

describe("Maintenance.Alarm", () => {
  let time: VirtualTime;
  let parts: TestGateway;

  beforeEach(() => {
    time = new VirtualTime();
    parts = testGateway({ clock: time, scheduler: time });
    parts.nodes[0].leads(5);
    time.advance(10);
  });

  function call(request: etcdserverpb.AlarmRequest.$Properties): CallOutcome | undefined {
    let seen: CallOutcome | undefined;
    const bytes = etcdserverpb.AlarmRequest.encode(request).finish();
    parts.gateway.alarm(bytes, CONTEXT, (outcome) => void (seen = outcome));
    time.advance(100);
    return seen;
  }

  it("reads alarms from a quorum, without an entry in the log", () => {
    expect(call({ alarm: NOSPACE })).toMatchObject({ kind: "ok" });
    const reads = parts.nodes.flatMap((node) => node.reads);
    expect(reads).toMatchObject([{ serializable: false, reads: [{ kind: "alarms" }] }]);
    expect(parts.nodes.flatMap((node) => node.proposals)).toEqual([]);
  });

  it.each([
    ["activates", ACTIVATE, "activate"],
    ["deactivates", DEACTIVATE, "deactivate"],
  ] as const)("%s through the log", (_verb, action, expected) => {
    expect(call({ action, alarm: NOSPACE, memberID: 9 })).toMatchObject({ kind: "ok" });
    const commands = parts.nodes[0].proposals.flatMap((proposal) => proposal.commands);
    expect(commands.map(decodeCommand)).toEqual([
      { kind: "alarm", request: { action: expected, type: "no-space", memberId: 9n } },
    ]);
  });
});
