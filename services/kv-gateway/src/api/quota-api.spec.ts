import { utf8, VirtualTime } from "@quorate/base";
import { quorate } from "@quorate/protocol";
import { refuse } from "../../testing/scripted-node";
import { testGateway } from "../../testing/test-gateway";
import { toClientStatus } from "../call/request-failure";

describe("a change of a quota", () => {
  it("fails with the way on if the leader's cluster version has no quotas", () => {
    const time = new VirtualTime();
    const { gateway, nodes } = testGateway({ clock: time, scheduler: time });
    const [leader] = nodes;
    for (const node of nodes) node.leader = leader.options.member;
    leader.announce();
    leader.propose = () => refuse("malformed", leader.term, leader.leader);
    let response: unknown;

    const request = quorate.api.v1.QuotaSetRequest.encode({
      prefix: utf8("a"),
      limits: { keys: 1 },
    }).finish();
    gateway.quotas.set(request, { timeoutMs: 5000, requireLeader: false }, (outcome) => {
      response = outcome.kind === "ok" ? outcome : toClientStatus(outcome.failure).message;
    });
    time.advance(100);

    expect(response).toMatch(/could not read the proposal.*start and upgrade all members/);
    gateway.close();
  });
});
