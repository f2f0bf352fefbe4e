import { AFTER_FAILOVER } from "../../testing/recovered-cluster";
import {
  activeRecordWith,
  effectsOf,
  NO_EFFECT,
  noticeOfM2,
  OWN_LINEAGE,
  runReview,
} from "../../testing/running-member";
import {
  FLAGS,
  serverInfo,
  LINEAGE,
  USED_RECORD,
  matchesText,
  withAdvice,
} from "../../testing/starting-member";
import type { InitialMemberResponse, PeerLeaderNotice } from "../inputs";

const stranger = (name: string, leader?: bigint) =>
  noticeOfM2({ name, leader, lineage: { clusterId: 4n, ancestors: [] } });

describe("a forced member", () => {
  it("believes a peer that meets a cluster with a leader, and doesn't repeat it", () => {
    const rival = { url: "http://m3", isSuccessor: false };
    const notices = [{ sender: 2n, name: "m2", term: 1, leader: 1n, lineage: OWN_LINEAGE, rival }];
    expect(runReview({ responses: { notices } })).toEqual({
      otherCluster: rival,
      seesOtherBrokers: false,
      changes: [],
    });
  });

  it("leaves the others time to give way before it reports them", () => {
    const found = runReview({ responses: { serverInfos: [serverInfo("m2")] }, otherBrokersSeenMs: 0 });
    expect(found).toEqual({ seesOtherBrokers: true, changes: [] });
  });
});

describe("a running member", () => {
  it("restarts for an order of `quorate recover`", () => {
    expect(runReview({ hasRecoveryIntent: true })).toEqual({ restarts: true });
  });

  it("reports another cluster on its brokers at once, and as a rival only if that has a leader", () => {
    const other = { isSuccessor: false, isUnrelated: true };
    const met = (...notices: PeerLeaderNotice[]) =>
      runReview({ responses: { notices }, otherBrokersSeenMs: 0 });
    expect(met(stranger("m4"))).toMatchObject({
      otherCluster: { ...other, url: "m4", mayBeIdle: true },
      rival: undefined,
    });
    expect(met(stranger("m4"), stranger("m5", 5n)).rival).toEqual({ ...other, url: "m5", mayBeIdle: false });
  });

  it("believes neither its own notice nor that of another cluster about a rival", () => {
    const rival = { url: "http://m3", isSuccessor: false };
    const notices = [noticeOfM2({}), noticeOfM2({ sender: 1n, rival }), { ...stranger("m4"), rival }];
    expect(runReview({ responses: { notices } }).otherCluster).toHaveProperty("url", "m4");
    const told = [...notices, noticeOfM2({ rival })];
    expect(runReview({ responses: { notices: told } }).otherCluster).toEqual(rival);
  });

  it("forgets a former peer that is a member again", () => {
    const record = activeRecordWith({ formerPeers: ["a", "b"] });
    const members = ["c", "a"].map((url) => ({ id: 2n, peerUrls: [url] }));
    expect(effectsOf(runReview({ record, members }))).toEqual({
      changes: [{ kind: "set-addresses", addresses: { formerPeers: ["b"] } }],
      restarts: false,
    });
    expect(effectsOf(runReview({ record, members: members.slice(0, 1) }))).toEqual(NO_EFFECT);
  });
});

describe("a member without a leader", () => {
  it("ends once the voters in another cluster leave it no majority", () => {
    const copy = { clusterId: 4n, revision: 1, lastIndex: 2, appliedIndex: 2, hasLeader: false };
    const begun = { kind: "begun", agreement: undefined, copy } as const;
    const after = (...responses: (InitialMemberResponse | undefined)[]) => {
      const initialMembers = responses.map((response, at) => ({ id: 2n, name: `m${9 - at}`, response }));
      return runReview({ responses: { initialMembers } }, 3, false);
    };
    expect(effectsOf(after(begun, undefined))).toEqual(NO_EFFECT);
    expect(withAdvice(after(begun, begun).refusal)).toMatchObject({
      reason: { kind: "voters-began-other-cluster", cluster: "c", voters: [{ name: "m9" }, { name: "m8" }] },
      remedy: { kind: "choose-data" },
      ...matchesText(/^m9 .*, m8 .* began another cluster named c, without .*revision 5, raft index 9/),
    });
  });

  it("runs as the source of a recovery, although the former voters, whom its state still lists, answer from the former cluster", () => {
    const own = { ...AFTER_FAILOVER, revision: 6, lastIndex: 12, appliedIndex: 10, hasLeader: false };
    const initialMembers = [2n, 3n, 4n].map((id) => ({
      id,
      name: `m${id}`,
      response: { kind: "begun", agreement: undefined, copy: { ...own, ...LINEAGE } } as const,
    }));
    const writes = { writtenAfter: 0, isUnused: true, lacksEntry: () => false };
    expect(
      effectsOf(
        runReview({
          flags: FLAGS,
          record: USED_RECORD,
          otherBrokersSeenMs: 0,
          lineage: AFTER_FAILOVER,
          ownStatus: own,
          writes,
          responses: { initialMembers },
        }),
      ),
    ).toEqual(NO_EFFECT);
  });
});
