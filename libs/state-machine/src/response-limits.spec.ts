import type { MemberId } from "@quorate/raft";
import { deleteRequest, putRequest, rangeRequest, txnRequest } from "../../mvcc/testing/requests";
import { StateFixture } from "../testing/state-fixture";
import type { Command, CommandOutcome } from "./types";

jest.mock("./response-limits", () => ({
  RESPONSE_LIMITS: { responseBytesMax: 1000, keyValueBytesMax: 500 },
}));

function applied(state: StateFixture, ...commands: readonly Command[]): readonly CommandOutcome[] {
  return state.apply([state.entry(...commands)]).outcomes[0]!;
}

const put = (key: string): Command => ({ kind: "put", request: putRequest(key, "x".repeat(400)) });

/** A store with "a", "b" and "c", whose values together exceed the limit of a response. */
function prepared(clusterVersion: number): StateFixture {
  const state = new StateFixture();
  const members = [{ id: 1n as MemberId, name: "", peerUrls: ["http://n1"], clientUrls: [] }];
  applied(state, {
    kind: "membership",
    request: { changeId: 0n, change: { kind: "found", clusterId: 9n, members } },
  });
  const change = { kind: "raise-version", version: clusterVersion } as const;
  applied(state, { kind: "membership", request: { changeId: 0n, change } });
  applied(state, put("a"), put("b"));
  applied(state, put("c"));
  return state;
}

const returning: Command = { kind: "delete-range", request: { ...deleteRequest("a", "z"), prevKv: true } };
const silent: Command = { kind: "delete-range", request: deleteRequest("a", "z") };
const mixed: Command = {
  kind: "txn",
  request: txnRequest({
    success: [
      { kind: "put", request: putRequest("d") },
      { kind: "range", request: rangeRequest("a", "z") },
    ],
  }),
};
const TOO_LARGE = { ok: false, error: { code: "answer-too-large" } };

describe("a write whose response is too large", () => {
  it("is refused and changes nothing", () => {
    const state = prepared(3);
    const { revision } = state.machine.position;
    expect(applied(state, returning, mixed)).toEqual([TOO_LARGE, TOO_LARGE]);
    expect(state.machine.position.revision).toBe(revision);
    expect(applied(state, silent)[0]).toMatchObject({ ok: true, response: { response: { deleted: 3 } } });
  });

  it("is refused if keys of the same batch make it too large", () => {
    const state = prepared(3);
    applied(state, silent);
    expect(applied(state, put("a"), put("b"), put("c"), returning).at(-1)).toEqual(TOO_LARGE);
  });

  it("is done under cluster version 2", () => {
    const state = prepared(2);
    expect(applied(state, mixed, returning).map(({ ok }) => ok)).toEqual([true, true]);
  });
});
