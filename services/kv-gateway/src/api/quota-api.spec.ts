import { utf8, VirtualTime } from "@quorate/base";
import { quorate } from "@quorate/protocol";
import { testGateway } from "../../testing/test-gateway";
import type { ApiMethod } from "../call/api-method";
import { statusOf } from "../call/request-failure";

const { QuotaSetRequest, QuotaListResponse } = quorate.api.v1;

describe("quotas while a member runs an earlier build", () => {
  it("can't be set, are listed as none, and members see neither request", () => {
    const time = new VirtualTime();
    const { gateway, nodes } = testGateway({ clock: time, scheduler: time });
    for (const node of nodes) node.leader = nodes[0].options.member;
    nodes[0].announce();
    const call = (method: ApiMethod, bytes: Uint8Array): unknown => {
      let answer: unknown;
      method(bytes, { timeoutMs: 5000, requireLeader: false }, (outcome) => {
        answer =
          outcome.kind === "ok" ? QuotaListResponse.decode(outcome.bytes).quotas : statusOf(outcome.failure);
      });
      time.advance(5000);
      return answer;
    };

    const request = QuotaSetRequest.encode({ prefix: utf8("a"), limits: { keys: 1 } }).finish();
    expect(call(gateway.quotas.set, request)).toEqual({
      code: 9,
      message:
        "quorate: some members are down or run an earlier build, which has no quotas: start or upgrade them first",
    });
    expect(call(gateway.quotas.list, new Uint8Array(0))).toEqual([]);
    expect(nodes.flatMap(({ proposals }) => proposals)).toEqual([]);
    expect(nodes.flatMap(({ reads }) => reads.flatMap((seen) => seen.reads.map(({ kind }) => kind)))).toEqual(
      ["auth"],
    );
    gateway.close();
  });
});
