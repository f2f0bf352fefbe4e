import {
  nextStepWithAdvice,
  queryStep,
  STORES_NEW_ID,
  EMPTY_DIRECTORY,
  emptyDirectoryWith,
  createStartInput,
  FOLLOWER,
  serverInfo,
  JOINING,
  LEADER,
  decideNext,
  NODE_WITHOUT_IDS,
  OFFLINE,
  matchesText,
  withAdvice,
  type FakeResponses,
} from "../../testing/starting-member";
import type { StartInput, Flags, BrokerNetwork } from "../inputs";
import { NO_RECORD, type MemberRecord } from "../record";
import { findCluster } from "./find-cluster";

const PEERS = ["http://m2", "http://m3"];
const FORCED = { cluster: "c", brokerCluster: "c~7" };
const RECOVERED = { cluster: "c", brokerCluster: "c~9", ancestors: [{ clusterId: 8n }] };
const OTHER = { cluster: "d", brokerCluster: "d" };
const silent = (name: string, isFinal = false) => ({
  url: `http://${name}`,
  problem: "down",
  isPermanent: isFinal,
});
const on = (brokers: Partial<BrokerNetwork> = {}): Partial<StartInput> => ({
  network: { cluster: "c", brokerCluster: "c", ancestors: [], peers: [], ...brokers },
});
const connects = (brokerCluster: string, more = {}) => ({
  kind: "connect",
  network: { brokerCluster, ...more },
});

/** The member is connected nowhere, unless `more` says so. */
function find(
  flags: Partial<Flags>,
  heard: FakeResponses = {},
  record: Partial<MemberRecord> = {},
  more: Partial<StartInput> = {},
) {
  return findCluster(
    createStartInput({ seedPeerUrls: PEERS, ...flags }, emptyDirectoryWith(record), heard, {
      ...OFFLINE,
      ...more,
    }),
  );
}

describe("an empty initial member", () => {
  const own = { kind: "connect", network: on().network };

  it("listens to the other initial members and for callers, and then connects under its own name", () => {
    expect(find({}, { serverInfos: undefined })).toEqual(
      queryStep("serverInfos", { urls: PEERS, purpose: "check" }),
    );
    expect(find({}, { callers: undefined })).toEqual(queryStep("callers"));
    expect(find({})).toEqual(own);
    expect(find({}, {}, {}, on())).toBeUndefined();
  });

  it("asks nobody if it has no broker of its own, or has agreed with the others", () => {
    const agreement = { clusterId: 8n, directories: new Map() };
    expect(find({ hasOwnBroker: false }, { serverInfos: undefined })).toEqual(own);
    expect(find({}, { serverInfos: undefined }, { agreement })).toEqual(own);
  });

  it("ignores a cluster of another name", () => {
    expect(find({}, { serverInfos: [serverInfo("m2", { ...RECOVERED, cluster: "d" })] })).toEqual(own);
  });

  it("changes to a forced cluster that greets or calls, although older brokers run too", () => {
    const serverInfos = [serverInfo("m2"), serverInfo("m3", FORCED)];
    expect(find({}, { serverInfos }, {}, on())).toMatchObject(connects("c~7", { peers: PEERS }));
    expect(find({}, { callers: [FORCED] }, {}, on())).toMatchObject(connects("c~7", { ancestors: [] }));
  });

  it("notes the members of the newest recovered cluster before it joins them", () => {
    const twice = { cluster: "c", brokerCluster: "c~11", ancestors: [{ clusterId: 9n }, { clusterId: 8n }] };
    expect(find({}, { serverInfos: [serverInfo("m2", RECOVERED), serverInfo("m3", twice)] })).toEqual({
      kind: "write",
      record: { ...EMPTY_DIRECTORY.record, addresses: { rejoin: ["http://m3"] } },
    });
  });

  it("never goes back to older brokers, where it could begin an empty cluster", () => {
    expect(find({}, { serverInfos: [serverInfo("m2")] }, {}, on(FORCED))).toBeUndefined();
  });

  it("changes between two forced clusters only once its own is gone", () => {
    const other = serverInfo("m2", { brokerCluster: "c~5" });
    const step = (heard: FakeResponses) => find({}, { serverInfos: [other], ...heard }, {}, on(FORCED));
    expect(step({})).toMatchObject(connects("c~5"));
    expect(step({ notices: undefined })).toEqual(queryStep("notices"));
    expect(step({ notices: [LEADER] })).toBeUndefined();
    expect(step({ serverInfos: [other, serverInfo("m3", FORCED)] })).toBeUndefined();
  });
});

describe("a member that a person has added", () => {
  const added = { whenEmpty: "added" } as const;

  it("waits for a member of --initial-cluster", () => {
    expect(find(added, { serverInfos: undefined })).toEqual(
      queryStep("serverInfos", { urls: PEERS, purpose: "find" }),
    );
    expect(withAdvice(find(added, { serverInfos: [silent("m2"), silent("m3")] }))).toMatchObject({
      ...{ kind: "wait", remedy: { kind: "restore-majority" } },
      reason: { kind: "initial-cluster-silent", problems: PEERS.map((url) => ({ url, problem: "down" })) },
      ...matchesText(/http:..m2: down; http:..m3: down$/),
    });
  });

  it("connects under its own name if its flags name no other member", () => {
    expect(find({ ...added, seedPeerUrls: [] })).toMatchObject(connects("c"));
  });

  it("takes the name of its token, or else the name that most members tell", () => {
    const heard = { serverInfos: [serverInfo("m2"), serverInfo("m3", OTHER), serverInfo("m4", OTHER)] };
    expect(find(added, heard)).toMatchObject(connects("d", { cluster: "d" }));
    expect(find({ ...added, explicitCluster: "c" }, heard)).toMatchObject(connects("c"));
  });

  it("follows the members to newer or older brokers, but no caller", () => {
    expect(find(added, { serverInfos: [serverInfo("m2", RECOVERED)] }, {}, on())).toMatchObject(
      connects("c~9"),
    );
    expect(find(added, { serverInfos: [serverInfo("m2")] }, {}, on(FORCED))).toMatchObject(connects("c"));
    expect(find(added, { callers: [FORCED] }, {}, on())).toBeUndefined();
  });
});

describe("a member with --join", () => {
  const join = { mustJoin: true, joinWaitMs: 5000 };

  it("joins the newest cluster that greets, whatever its name", () => {
    expect(find(join, { serverInfos: undefined })).toEqual(
      queryStep("serverInfos", { urls: PEERS, purpose: "join" }),
    );
    const serverInfos = [serverInfo("m2", OTHER), serverInfo("m3", RECOVERED)];
    expect(find(join, { serverInfos })).toMatchObject(connects("c~9", { ancestors: RECOVERED.ancestors }));
    expect(find({ ...join, explicitCluster: "d" }, { serverInfos })).toMatchObject(connects("d"));
  });

  it("joins a cluster that calls if no address answers", () => {
    expect(find(join, { callers: undefined })).toEqual(queryStep("callers"));
    expect(find(join, { callers: [OTHER] })).toMatchObject(connects("d", { isFromIncomingConnection: true }));
  });

  it("doesn't follow a caller once it is connected", () => {
    expect(find(join, { callers: [FORCED] }, {}, on())).toBeUndefined();
  });

  it("ends at once if no address can ever be right", () => {
    const serverInfos = [silent("m2", true), serverInfo("m3")];
    const flags = { ...join, explicitCluster: "d" };
    expect(withAdvice(find(flags, { serverInfos }), flags)).toMatchObject({
      reason: {
        kind: "join-refused",
        problems: [
          { url: "http://m2", problem: "down" },
          { url: "http://m3", problem: undefined },
        ],
      },
      code: "join-refused",
      ...matchesText(/m2: down; http:..m3: its cluster is not d/),
    });
  });

  it.each([[[]], [[silent("m2", true), silent("m3")]]])(
    "waits for %j until its time is over",
    (serverInfos) => {
      expect(find(join, { serverInfos }, {}, { elapsedMs: 4999 })).toMatchObject({ kind: "wait" });
      expect(withAdvice(find(join, { serverInfos }, {}, { elapsedMs: 5000 }), join)).toMatchObject({
        reason: { kind: "join-unanswered" },
        code: "join-unanswered",
        ...matchesText(/within 5 s/),
      });
    },
  );

  it("waits a while for any member at shared brokers", () => {
    const flags = { mustJoin: true, hasOwnBroker: false, joinWaitMs: 5000 };
    expect(decideNext(flags, EMPTY_DIRECTORY, { notices: undefined })).toEqual(queryStep("notices"));
    expect(decideNext(flags, EMPTY_DIRECTORY, {}, { elapsedMs: 4999 })).toEqual({ kind: "wait" });
    expect(nextStepWithAdvice(flags, EMPTY_DIRECTORY, {}, { elapsedMs: 5000 })).toMatchObject({
      reason: { kind: "brokers-unanswered" },
      code: "join-unanswered",
      ...matchesText(/within 5 s/),
    });
    expect(decideNext(flags, EMPTY_DIRECTORY, { notices: [FOLLOWER] })).toMatchObject(STORES_NEW_ID);
    const joining = emptyDirectoryWith({ membership: JOINING });
    expect(decideNext(flags, joining, {}, { elapsedMs: 5000 }).kind).toBe("wait");
    expect(decideNext({ ...flags, hasOwnBroker: true }, EMPTY_DIRECTORY)).toMatchObject(STORES_NEW_ID);
  });

  it("does not join as a raft-node under the name of a member that runs", () => {
    expect(
      nextStepWithAdvice({ ...NODE_WITHOUT_IDS, mustJoin: true, name: LEADER.name }, EMPTY_DIRECTORY, {
        notices: [LEADER],
      }),
    ).toMatchObject({ reason: { kind: "name-in-use" }, ...matchesText(/another --name/) });
  });
});

describe("a former member of a recovered cluster", () => {
  const record = { addresses: { rejoin: ["http://m4"] } };

  it("looks for it at the noted addresses too, and waits without a limit", () => {
    expect(find({}, { serverInfos: undefined }, record)).toMatchObject(
      queryStep("serverInfos", { urls: ["http://m4", ...PEERS] }),
    );
    expect(withAdvice(find({}, { serverInfos: [serverInfo("m2")] }, record))).toMatchObject({
      ...{ kind: "wait", remedy: { kind: "restore-majority" } },
      reason: { kind: "rejoin-silent", problems: [{ url: "http://m2", problem: undefined }] },
      ...matchesText(/m2: it belongs to the cluster that was replaced/),
    });
    expect(find({}, { serverInfos: [serverInfo("m4", RECOVERED)] }, record)).toMatchObject(connects("c~9"));
  });

  it("waits for it in a new directory, although the one that it has left answers", () => {
    const left = { ...EMPTY_DIRECTORY, record: { ...NO_RECORD, addresses: { rejoin: ["http://m2"] } } };
    const serverInfos = [{ url: "http://m3", cluster: "c", brokerCluster: "c", ancestors: [] }];
    expect(decideNext({}, left, { serverInfos }, { network: undefined }).kind).toBe("wait");
  });

  it("stays with it, although the replaced cluster answers", () => {
    for (const one of [serverInfo("m2"), serverInfo("m4", RECOVERED)])
      expect(find({}, { serverInfos: [one] }, record, on(RECOVERED))).toBeUndefined();
  });
});
