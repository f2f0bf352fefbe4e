import { SERVING } from "../../testing/recovered-cluster";
import { IDENTITY, USED_RECORD } from "../../testing/starting-member";
import { ACTIVE_RECORD } from "../record";
import {
  forceReplacesPeerUrls,
  membersToDial,
  urlsAfterRecovery,
  urlsToProbeForOtherClusters,
} from "./peer-urls";

describe("a running member", () => {
  it("watches the members, or the peers of its record, and all that it has left", () => {
    const addresses = {
      ...{ rejoin: ["r"], formerPeers: ["f"], vacated: [{ memberId: 1n, url: "v" }] },
      forcedFrom: { clusterId: 7n, voters: [{ name: "m3", peerUrls: ["l"] }] },
    };
    const record = { ...ACTIVE_RECORD, identity: IDENTITY, addresses };
    expect(urlsToProbeForOtherClusters({ record, members: [{ id: 2n, peerUrls: ["m"] }] })).toEqual([
      "m",
      "f",
      "v",
      "l",
    ]);
    expect(urlsToProbeForOtherClusters({ record, members: [] })).toEqual(["http://m2", "r", "f", "v", "l"]);
    expect(urlsToProbeForOtherClusters({ record: ACTIVE_RECORD, members: [] })).toEqual([]);
  });

  it("in a split brain looks for the predecessor at addresses that it no longer lists", () => {
    const identity = { ...IDENTITY, clusterId: 9n, peers: [] };
    const record = { ...USED_RECORD, identity, addresses: { predecessorPeers: ["http://m3"] } };
    expect(urlsToProbeForOtherClusters({ record, members: [] })).toEqual([]);
    expect(urlsToProbeForOtherClusters({ record: { ...record, splitBrain: SERVING }, members: [] })).toEqual([
      "http://m3",
    ]);
  });
});

describe("a recovered member", () => {
  const listed = ["a", "b", "c"];

  it("keeps its listed address, and calls all others", () => {
    expect(urlsAfterRecovery({ own: ["x"], formerPeers: ["c", "d"] }, ["a"], listed)).toEqual({
      peerUrls: ["a"],
      formerPeers: ["b", "c", "d"],
    });
  });

  it("neither takes nor calls an address at which its original may run", () => {
    const vacated = ["a", "b"].map((url) => ({ memberId: 1n, url }));
    expect(urlsAfterRecovery({ own: ["x"], vacated }, ["a"], listed)).toEqual({
      peerUrls: ["x"],
      formerPeers: ["c"],
    });
  });
});

it.each([
  ["a", "b", "b"],
  ["b", "b", "ab"],
  ["c", "b", "b"],
  ["c", "abc", "ab"],
  ["a", "ab", "b"],
])("the member of address a runs at %s and has called %s, so it calls %s", (url, called, calls) => {
  const members = ["a", "b"].map((listed, at) => ({ id: BigInt(at + 1), peerUrls: [listed] }));
  const chosen = membersToDial({ id: 1n, peerUrls: [url] }, members, Array.from(called));
  expect(chosen.flatMap(({ peerUrls }) => peerUrls).join("")).toBe(calls);
});

it("the only member calls nobody, also after a swap", () => {
  expect(membersToDial({ id: 1n, peerUrls: ["b"] }, [{ id: 1n, peerUrls: ["a"] }], ["a", "b"])).toEqual([]);
});

it.each([
  ["a", true, false],
  ["b", false, true],
  ["c", false, false],
  ["c", true, true],
  ["http://localhost:2380", true, false],
  ["http://0.0.0.0:2380", true, false],
])(
  "the member of address a is forced at %s, with a new name: %s; the list changes: %s",
  (url, isRenamed, changes) => {
    const members = ["a", "b"].map((listed, at) => ({ id: BigInt(at + 1), peerUrls: [listed] }));
    expect(forceReplacesPeerUrls({ id: 1n, peerUrls: [url] }, members, isRenamed)).toBe(changes);
  },
);
