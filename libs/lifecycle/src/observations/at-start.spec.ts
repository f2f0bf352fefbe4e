import { AFTER_FAILOVER, FOLLOWER_INTENT } from "../../testing/recovered-cluster";
import { queryStep, next, OFFLINE, RAFT_NODE, RUN, successor, usedWith } from "../../testing/starting-member";
import { afterRecovery } from "../recovery";

describe("a starting member with data", () => {
  it("first greets every address that it knows, and waits for its own ones", () => {
    const directory = usedWith({ addresses: { own: ["http://old"], formerPeers: ["http://m4"] } });
    const [own, others] = [
      ["http://m1", "http://old"],
      ["http://m2", "http://m3", "http://m4"],
    ];
    expect(next({ givenPeers: ["http://m3"] }, directory, { greetings: undefined }, OFFLINE)).toEqual(
      queryStep("greetings", { urls: [...own, ...others], purpose: "start", waitsFor: own }),
    );
    expect(next({}, {}, { greetings: undefined })).toEqual(
      queryStep("greetings", { urls: ["http://m2"], purpose: "check" }),
    );
  });

  it("greets nobody if it has no broker of its own, but looks for a failover even if it was restored on purpose", () => {
    expect(next({ hasOwnBroker: false }, {}, { greetings: undefined }).kind).toBe("run");
    expect(
      next({}, usedWith({ etcdRestore: { revivedClusterId: 8n } }), { greetings: undefined }),
    ).toMatchObject(queryStep("greetings"));
  });

  it("greets as a possible clone that was restored on purpose, and keeps its data", () => {
    const directory = usedWith({
      etcdRestore: { revivedClusterId: 8n },
      addresses: { vacated: [{ memberId: 1n, url: "http://old" }] },
    });
    expect(next({}, directory, { greetings: undefined })).toMatchObject(queryStep("greetings"));
    expect(next({}, directory, { greetings: [successor(5)] }).kind).toBe("run");
  });

  it("keeps its data if the recovery was one of an earlier cluster with the same id", () => {
    expect(next({}, {}, { greetings: [successor(4)] })).toMatchObject({ kind: "run" });
  });

  it("keeps its data beside a successor if they were restored on purpose", () => {
    const record = { ...RUN, etcdRestore: { revivedClusterId: 8n } };
    expect(next({}, { record }, { greetings: [successor(5)] })).toMatchObject({ kind: "run" });
  });

  it("doesn't give way to a recovery of its original", () => {
    const addresses = { own: ["http://m1"], vacated: [{ memberId: 1n, url: "http://old" }] };
    const serverInfos = [{ ...successor(5), url: "http://old" }];
    expect(next({}, usedWith({ addresses }), { greetings: serverInfos })).toMatchObject({ kind: "run" });
  });

  it("runs after a failover as a raft-node whose flags have the former id", () => {
    expect(next(RAFT_NODE, { record: afterRecovery(RUN, FOLLOWER_INTENT) })).toMatchObject({
      kind: "run",
      lineage: AFTER_FAILOVER,
    });
  });
});
