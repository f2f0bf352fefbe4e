import {
  nextStepWithAdvice,
  IDENTITY,
  memberListWith,
  listedMember,
  decideNext,
  OFFLINE,
  successorWithMark,
  usedDirectoryWith,
} from "../../testing/starting-member";
import type { Addresses } from "../record";
import { recordAfterRecovery } from "../recovery";

const MOVED: Addresses = { own: ["http://old"], vacated: [{ memberId: 1n, url: "http://old" }] };
const DIRECTORY = usedDirectoryWith({ addresses: { own: MOVED.own } });
const CONFIRMED = { kind: "write", record: { addresses: { ...MOVED, own: ["http://m1"] } } };

describe("data at a new peer URL", () => {
  it("start if their own member list has it", () => {
    const storedPeerUrls = ["http://m1"];
    expect(decideNext({}, DIRECTORY, { storedPeerUrls }, OFFLINE)).toMatchObject(CONFIRMED);
  });

  it("start if the cluster's member list has got it while they were down", () => {
    const storedPeerUrls = ["http://old"];
    expect(decideNext({}, DIRECTORY, { storedPeerUrls }, OFFLINE).kind).toBe("connect");
    expect(
      decideNext({}, DIRECTORY, { members: memberListWith(listedMember(1n, "m1", true)) }),
    ).toMatchObject(CONFIRMED);
  });

  it("start if --moved-from names their last address, and not an earlier one", () => {
    expect(decideNext({ movedFrom: "http://old" }, DIRECTORY)).toMatchObject(CONFIRMED);
    expect(nextStepWithAdvice({ movedFrom: "http://older" }, DIRECTORY)).toMatchObject({
      kind: "refuse",
      text: expect.stringContaining("--moved-from names another address, http://older"),
    });
  });

  it.each([
    ["has the old address", memberListWith(listedMember(1n, "old", true))],
    [
      "has the address for another member",
      memberListWith(listedMember(1n, "old", true), listedMember(5n, "m1", false)),
    ],
    ["is that of another cluster", { ...memberListWith(listedMember(1n, "m1", true)), clusterId: 6n }],
  ])("are refused with both ways on, if the member list %s", (_, members) => {
    expect(nextStepWithAdvice({}, DIRECTORY, { members })).toMatchObject({
      reason: { kind: "move-unlisted" },
      code: "member-identity",
      text: expect.stringMatching(/member update 1 --peer-urls=http:..m1.*--moved-from http:..old/),
    });
  });

  it("store nothing while they are unconfirmed, and keep away from their last address", () => {
    expect(decideNext({}, DIRECTORY, {}, OFFLINE)).toMatchObject({
      kind: "connect",
      network: { blockedUrls: expect.arrayContaining(["http://old"]) },
    });
    expect(decideNext({}, DIRECTORY)).toEqual({ kind: "refuse", reason: expect.anything() });
  });

  it("are refused after a recovery too, because the former members would not find them", () => {
    const record = recordAfterRecovery(DIRECTORY.record, {
      lineage: { clusterId: 9n, ancestors: [] },
      isSource: true,
    });
    expect(nextStepWithAdvice({}, { record })).toMatchObject({
      kind: "refuse",
      text: expect.stringMatching(/quorate recover.*--moved-from/),
    });
  });

  it("wait a while for a leader, and then exit so that a supervisor tries again", () => {
    expect(decideNext({ joinWaitMs: 1000 }, DIRECTORY, {}, { elapsedMs: 999 }).kind).toBe("wait");
    expect(nextStepWithAdvice({ joinWaitMs: 1000 }, DIRECTORY, {}, { elapsedMs: 1000 })).toMatchObject({
      reason: { kind: "move-unconfirmed" },
      code: "join-unanswered",
    });
  });

  it("don't give way to a recovery before the move is confirmed", () => {
    expect(decideNext({}, DIRECTORY, { serverInfos: [successorWithMark(5)] })).toMatchObject({
      reason: { kind: "move-unconfirmed" },
    });
  });

  it("need no confirmation if they know no other member, or if only the scheme has changed", () => {
    const identity = { ...IDENTITY, peers: [] };
    expect(decideNext({}, usedDirectoryWith({ addresses: MOVED, identity })).kind).toBe("run");
    expect(decideNext({ peerUrls: ["https://old"] }, usedDirectoryWith({ addresses: MOVED })).kind).toBe(
      "run",
    );
  });

  it("need one if they are alone, but still watch former members", () => {
    const addresses = { ...MOVED, formerPeers: ["http://m2"] };
    expect(decideNext({}, usedDirectoryWith({ addresses, identity: { ...IDENTITY, peers: [] } })).kind).toBe(
      "refuse",
    );
  });
});
