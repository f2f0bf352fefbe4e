import type { OtherCluster } from "../inputs";
import {
  revisionRangeText,
  otherClusterText,
  remedyForOtherCluster,
  remedyText,
  type Remedy,
} from "./remedy";

it.each<[Partial<OtherCluster>, RegExp, Remedy["kind"]]>([
  [{ twin: "original" }, /runs on a copy of the data of the one at m2/, "separate-copy"],
  [{ twin: "copy" }, /^a copy of this cluster/, "separate-copy"],
  [{ isSuccessor: true }, /replaced this cluster by the one at m2/, "choose-cluster"],
  [{ isUnrelated: true }, /runs at m2, with other data/, "choose-cluster"],
  [{}, /replaced still runs at m2/, "choose-cluster"],
])("another cluster with %j has its own words and remedy", (facts, text, kind) => {
  const other = { url: "m2", isSuccessor: false, ...facts };
  expect([otherClusterText(other), remedyForOtherCluster(other)]).toEqual([
    expect.stringMatching(text),
    { kind },
  ]);
});

it.each<[Remedy, RegExp]>([
  [{ kind: "start", members: ["m2"] }, /^Start m2, or repair the network to it\./],
  [{ kind: "start", members: ["m2", "m3"] }, /^Start m2, m3, or repair the network to them\./],
  [{ kind: "restore-majority" }, /quorate recover/],
  [{ kind: "start-founders", members: ["m2", "m3"], mayLeaveOut: true }, /--initial-cluster-without m2,m3 /],
  [{ kind: "start-founders", members: ["m2"], mayLeaveOut: false }, /leave it out of every/],
  [
    { kind: "replace-member", name: "m1", id: "1f", peerUrls: ["http://a", "http://b"] },
    /etcdctl member remove 1f.*add m1 --learner --peer-urls=http:..a,http:..b`.*state existing.*etcdctl member promote/,
  ],
  [
    { kind: "add-member", name: "m1", peerUrls: [] },
    /^Add it.*quorate member add m1 --learner --peer-urls=http:..m1:2380`.*state join and the new --member-id/,
  ],
  [{ kind: "choose-cluster" }, /choose the one that stays/],
  [{ kind: "separate-copy" }, /--force-new-cluster --initial-cluster-token NEW-NAME/],
  [{ kind: "choose-data" }, /^To go on with these data/],
  [{ kind: "read-kept-writes", path: "/old" }, /cp -a .old kept.member/],
])("the advice %j names its commands", (remedy, text) => {
  expect(remedyText(remedy)).toMatch(text);
});

it.each([
  [3, undefined, "writes that could not be counted"],
  [undefined, 5, "the last revisions up to 5"],
  [6, 5, "log entries after revision 5 that change no key"],
  [5, 5, "revision 5"],
  [3, 5, "revisions 3 to 5"],
])("kept writes from %p to %p are %s", (fromRevision, toRevision, text) => {
  expect(revisionRangeText({ fromRevision, toRevision })).toBe(text);
});
