import {
  queryStep,
  emptyDirectoryWith,
  createStartInput,
  IDENTITY,
  LEADER,
  LINEAGE,
  OFFLINE,
  withAdvice,
  type FakeResponses,
} from "../../testing/starting-member";
import type { StartInput } from "../inputs";
import type { MemberRecord } from "../record";
import { startFirstRun } from "./first-run";

const NETWORK = { cluster: "d", brokerCluster: "d", ancestors: [], peers: [] };
const ANCESTORS = [{ clusterId: 3n }];

describe("a member before its first run", () => {
  const ids = { memberId: 1n, clusterId: 8n, origin: "joined" } as const;
  const step = (heard: FakeResponses, record: Partial<MemberRecord> = {}, more = {}) =>
    startFirstRun(createStartInput({}, emptyDirectoryWith(record), heard, more), ids);
  const follower = (mark: number, more = {}) => ({
    ...LEADER,
    sender: 3n,
    lineage: { ...LINEAGE, mark },
    ...more,
  });
  const stored = { identity: IDENTITY, lineage: LINEAGE };

  it.each<Partial<MemberRecord>>([
    { identity: { ...IDENTITY, memberId: 4n } },
    { identity: { ...IDENTITY, clusterId: 4n } },
    { lineage: { ...LINEAGE, clusterId: 4n } },
    { lineage: undefined },
    { directoryId: undefined },
  ])("writes its record first if a part is missing or of another start: %#", (change) => {
    expect(step({}, stored).kind).toBe("run");
    expect(step({}, { ...stored, ...change })).toMatchObject({
      record: { identity: { ...ids, hasRun: true, peers: IDENTITY.peers }, directoryId: expect.any(String) },
    });
  });

  it("takes the lineage of the leader, or else the one on which the members agree", () => {
    expect(step({ notices: undefined })).toEqual(queryStep("notices"));
    expect(step({ notices: [follower(6), LEADER] })).toHaveProperty("record.lineage", LINEAGE);
    const [earlier, stranger] = [undefined, { ...LINEAGE, clusterId: 9n }].map((lineage) => ({
      ...LEADER,
      lineage,
    }));
    expect(step({ notices: [earlier, stranger, follower(5), follower(5)] })).toHaveProperty(
      "record.lineage",
      LINEAGE,
    );
    expect(withAdvice(step({ notices: [follower(5), follower(5), follower(6)] }))).toMatchObject({
      reason: { kind: "two-clusters" },
      remedy: { kind: "choose-cluster" },
    });
  });

  it("takes the name and the ancestors from the brokers if no member tells them", () => {
    expect(step({}, {}, { network: { ...NETWORK, ancestors: ANCESTORS } })).toMatchObject({
      record: { identity: { cluster: "d" }, lineage: { clusterId: 8n, ancestors: ANCESTORS } },
    });
    expect(step({}, {}, OFFLINE)).toMatchObject({
      record: { identity: { cluster: "c" }, lineage: { ancestors: [] } },
    });
  });

  it("asks nobody for the lineage that it has agreed on, unless it is admitted anew", () => {
    const directory = emptyDirectoryWith({ agreement: { clusterId: 8n, directories: new Map() } });
    const facts = createStartInput({}, directory, { notices: undefined });
    expect(startFirstRun(facts, ids).kind).toBe("write");
    expect(startFirstRun(facts, ids, "admitted")).toEqual(queryStep("notices"));
  });

  it("learns the addresses that the members of its cluster have vacated", () => {
    const [own, other] = ["http://a", "http://b"].map((url) => [{ memberId: 3n, url }]);
    const notices = [LEADER, follower(5, { vacated: own }), follower(6, { vacated: other })];
    expect(step({ notices })).toHaveProperty("record.addresses.vacated", own);
  });

  it("stops calling such an address if its flags have it", () => {
    const notices = [LEADER, follower(5, { vacated: [{ memberId: 3n, url: "http://a" }] })];
    const { record } = step({ notices }) as { record: MemberRecord };
    const after = (givenPeers: string[], network: StartInput["network"]) =>
      startFirstRun(
        createStartInput({ seedPeerUrls: givenPeers }, emptyDirectoryWith(record), { notices }, { network }),
        ids,
      );
    const avoiding = { ...NETWORK, blockedUrls: ["http://a"] };
    expect(after(["http://a", "http://b"], NETWORK)).toEqual({ kind: "connect", network: avoiding });
    expect(after(["http://a", "http://b"], avoiding).kind).toBe("run");
    expect(after(["http://b"], NETWORK).kind).toBe("run");
  });
});
