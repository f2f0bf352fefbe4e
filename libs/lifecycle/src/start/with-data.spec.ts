import { AFTER_FAILOVER, FAILED_OVER, FOLLOWER_INTENT } from "../../testing/recovered-cluster";
import {
  nextStepWithAdvice,
  dataUpTo,
  STORES_NEW_ID,
  emptyDirectoryWith,
  serverInfo,
  IDENTITY,
  LEADER,
  LINEAGE,
  decideNext,
  OFFLINE,
  USED_RECORD,
  usedDirectoryWith,
} from "../../testing/starting-member";
import { NO_RECORD, NONE } from "../record";
import { recordAfterRecovery } from "../recovery";

describe("a start with sound data", () => {
  it("connects to the known peers, and runs without a warning", () => {
    expect(
      decideNext({}, usedDirectoryWith({ addresses: { formerPeers: ["http://m3"] } }), {}, OFFLINE),
    ).toEqual({
      kind: "connect",
      network: { cluster: "c", brokerCluster: "c", ancestors: [], peers: ["http://m2", "http://m3"] },
    });
    expect(decideNext({}, {}, {}, OFFLINE)).toHaveProperty("network.peers", ["http://m2"]);
    expect(decideNext({ explicitCluster: "c" })).toEqual({
      kind: "run",
      identity: IDENTITY,
      lineage: LINEAGE,
      data: "open",
      warnings: [],
    });
  });

  it("says once how to separate a clone that has another token or address", () => {
    const advice = expect.stringMatching(/--force-new-cluster/);
    const ignored = { kind: "token-ignored", cluster: "c" };
    expect(nextStepWithAdvice({ explicitCluster: "d" })).toMatchObject({
      warnings: [{ ...ignored, hasMoved: false }],
      texts: [advice],
    });
    const addresses = { own: ["http://old"], vacated: [{ memberId: 1n, url: "http://old" }] };
    const identity = { ...IDENTITY, peers: [] };
    expect(
      nextStepWithAdvice({ explicitCluster: "d" }, usedDirectoryWith({ addresses, identity })),
    ).toMatchObject({
      warnings: [
        { kind: "moved", from: ["http://old"] },
        { ...ignored, hasMoved: true },
      ],
      texts: [advice, expect.stringMatching(/name already, c$/)],
    });
  });
});

describe("a member with data", () => {
  it.each([
    ["its own address", "http://m1", "m1", "member-claimed"],
    ["the address of its last start", "http://old", "m1", "member-claimed"],
    ["an address that it has left to another member", "http://old", "m4", undefined],
  ])("is a clone if its name answers before it listens: %s", (_, url, name, code) => {
    const serverInfos = [{ url, name, cluster: "c", brokerCluster: "c", ancestors: [] }];
    const step = nextStepWithAdvice(
      {},
      usedDirectoryWith({ addresses: { own: ["http://old"] } }),
      { serverInfos },
      { network: undefined },
    );
    expect(step).toMatchObject(
      code
        ? { kind: "refuse", reason: { kind: "clone-of-running-member", name, url }, code }
        : { kind: "connect" },
    );
  });

  it("is no clone if it has swapped its volume with another member", () => {
    const serverInfos = [{ url: "http://old", name: "m1", cluster: "c", brokerCluster: "c", ancestors: [] }];
    const record = { ...USED_RECORD, addresses: { own: ["http://old"] } };
    const flags = { name: "m2", peerUrls: ["http://m2"] };
    expect(decideNext(flags, { record }, { serverInfos }, { network: undefined }).kind).toBe("connect");
  });

  it("is no clone if it is the only member, because its clone takes no vote from it", () => {
    const serverInfos = [{ url: "http://m1", name: "m1", cluster: "c", brokerCluster: "c", ancestors: [] }];
    const record = { ...USED_RECORD, identity: { ...IDENTITY, peers: [] } };
    expect(decideNext({}, { record }, { serverInfos }, { network: undefined }).kind).toBe("connect");
  });

  it.each([
    ["under its name at another member's address", serverInfo("m1", { url: "http://m2" }), OFFLINE],
    ["under its name in another cluster", serverInfo("m1", { brokerCluster: "c~9" }), OFFLINE],
    ["at its address while it listens there itself", serverInfo("m1"), {}],
  ])("is no clone of what answers %s", (_, response, more) => {
    expect(decideNext({}, {}, { serverInfos: [response] }, more).kind).not.toBe("refuse");
  });
});

describe("a member that has followed a failover", () => {
  it("keeps the log of a voter, which then asks for its place, and joins anew if it was removed", () => {
    const serverInfos = [serverInfo("m2", { brokerCluster: "c~19", ancestors: [FAILED_OVER] })];
    const ownData = { ...dataUpTo(10), isLearner: false, lastWriteAt: 4000 };
    expect(decideNext({}, {}, { serverInfos, ownData })).toMatchObject({
      record: { recovery: { state: "applying", order: { mayBeUnlisted: true } } },
    });
    const record = recordAfterRecovery(USED_RECORD, { ...FOLLOWER_INTENT, mayBeUnlisted: true });
    const notices = [{ ...LEADER, lineage: AFTER_FAILOVER }];
    const after = (verdict: object) =>
      decideNext({}, { record }, { notices, admission: { ...verdict, requestedId: 1n } });
    expect(after({ kind: "wait", why: "" })).toMatchObject({ kind: "wait" });
    expect(after({ kind: "granted" })).toEqual({ kind: "write", record: { ...record, recovery: NONE } });
    expect(after({ kind: "expired" })).toMatchObject({ record: { retirement: { state: "replaced" } } });
  });
});

describe("healing", () => {
  it("replaces a member whose directory is empty, unless it was the only one", () => {
    // The identity is stored beside the directory, and outlasts it.
    const emptied = { contents: "empty", record: { ...NO_RECORD, identity: IDENTITY } } as const;
    expect(decideNext({ autoHeal: true }, emptied)).toMatchObject(STORES_NEW_ID);
    expect(decideNext({ autoHeal: true }, emptied, {}, OFFLINE).kind).toBe("connect");
    expect(
      decideNext({ autoHeal: true }, emptyDirectoryWith({ identity: { ...IDENTITY, peers: [] } })).kind,
    ).toBe("refuse");
    expect(decideNext({}, { ...emptied, hasQuarantined: true }).kind).toBe("write");
  });
});
