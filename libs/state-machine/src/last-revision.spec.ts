import type { Revision } from "@quorate/mvcc";
import { deleteRequest, lease, putRequest, rangeRequest } from "../../mvcc/testing/requests";
import { LAST_REVISION } from "./last-revision";
import { EMPTY_MEMBERSHIP } from "./membership/membership";
import { storeMembership } from "./membership/membership-row";
import { storePosition } from "./meta-rows";
import { StateFixture } from "../testing/state-fixture";
import type { Command } from "./types";

const put = (key: string): Command => ({ kind: "put", request: putRequest(key, "v") });

/** A state at the revision before the last one. */
function nearTheEnd(clusterVersion: number): StateFixture {
  const state = new StateFixture();
  const batch = state.store.batch();
  storeMembership(batch, { ...EMPTY_MEMBERSHIP, isBootstrapped: true, clusterVersion });
  storePosition(batch, { ...state.machine.position, revision: (LAST_REVISION - 1) as Revision });
  batch.write({ sync: false });
  state.restart();
  return state;
}

describe("the last revision", () => {
  it("is given to one change, and later changes are refused", () => {
    const state = nearTheEnd(3);
    const remove: Command = { kind: "delete-range", request: deleteRequest("a") };
    const grant: Command = { kind: "lease-grant", request: { id: lease(5n), ttlSeconds: 100 } };
    const { outcomes, events } = state.apply([state.entry(put("a"), put("b"), remove, grant)]);

    const refused = { ok: false, error: { code: "no-revision-left" } };
    expect(outcomes).toMatchObject([[{ ok: true }, refused, refused, { ok: true }]]);
    expect(events.map(({ main }) => main)).toEqual([LAST_REVISION]);
    expect(state.machine.position.revision).toBe(LAST_REVISION);
    state.restart();
    const read = state.machine.read({ kind: "range", request: rangeRequest("a") });
    expect(read).toMatchObject({ response: { kvs: [{ modRevision: LAST_REVISION }] } });
  });

  it("refuses nothing under earlier cluster versions, whose members don't know this error", () => {
    const state = nearTheEnd(2);
    const { outcomes } = state.apply([state.entry(put("a"), put("b"))]);
    expect(outcomes).toMatchObject([[{ ok: true }, { ok: true }]]);
  });
});
