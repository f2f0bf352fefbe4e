import { factsOf, greeting, IDENTITY, LEADER, RUN } from "../testing/starting-member";
import {
  isRelistedByForce,
  leftUrls,
  membersToCall,
  safeUrls,
  stillVacated,
  urlsAfterRecovery,
  vacatedBy,
  withMove,
  type Places,
} from "./moves";

const own = (...urls: string[]) => urls.map((url) => ({ memberId: 1n, url }));
const moving = (from: string[], to: string[], vacated = own()) =>
  factsOf({ peerUrls: to }, { record: { ...RUN, peerUrls: from, vacated } });

describe("a starting member", () => {
  it("has left the addresses that neither it nor another member has now", () => {
    expect(leftUrls(moving(["a", "b", "http://m2"], ["b", "c"]), IDENTITY)).toEqual(["a"]);
  });

  it("has left none if it starts at the address of another member", () => {
    expect(leftUrls(moving(["a"], ["c", "http://m2"]), IDENTITY)).toEqual([]);
  });

  it("has returned if one of its addresses is a vacated one", () => {
    expect(withMove(moving(["b"], ["c", "a"], own("a")), IDENTITY)).toHaveProperty("vacated", undefined);
  });

  it("notes eight addresses at most", () => {
    const after = (count: number) =>
      withMove(moving(["a"], ["b"], own(...Array.from("12345678").slice(0, count))), IDENTITY);
    expect([after(7)?.vacated?.length, after(8)]).toEqual([8, undefined]);
  });
});

it("a cautious member heeds only the greetings of its own brokers", () => {
  const greetings = [greeting("m2"), ...["m3", "old"].map((name) => greeting(name, { brokerCluster: "d" }))];
  expect(safeUrls(["http://m2", "http://m3"], greetings, { vacated: own("http://old") }, "c")).toEqual([
    "http://m2",
  ]);
});

it("all members list the vacated addresses in one order, so that none rewrites its record for ever", () => {
  expect(vacatedBy([{ sender: 1n, vacated: own("b", "a", "c", "a") }])).toEqual(own("a", "b", "c"));
});

describe("a running member", () => {
  const members = [
    { id: 1n, peerUrls: ["new"] },
    { id: 2n, peerUrls: ["m2"] },
  ];
  const notices = [{ ...LEADER, peerUrls: ["other", "m2"] }];
  const flags = { peerUrls: ["new"], givenPeers: [] };

  it.each<[string, Partial<Places>, boolean]>([
    ["all members are where the list says", { notices }, false],
    ["its flags still name the address", { notices, flags: { ...flags, givenPeers: ["http://old"] } }, true],
    ["it knows no members yet", { members: [] }, true],
    ["a member of an earlier build doesn't say where it is", { notices: [LEADER] }, true],
    ["another member is at a listed address", { notices: [{ ...notices[0]!, sender: 3n }] }, true],
    ["another process answers there", { greetings: [greeting("old")] }, true],
    [
      "the list has given the address to another member",
      { members: [...members, { id: 3n, peerUrls: ["http://old"] }] },
      false,
    ],
  ])("knows whether a move is over if %s", (_, more, isKept) => {
    const places = { memberId: 1n, flags, members, notices: [], greetings: [], ...more };
    expect(stillVacated(own("http://old"), places)).toEqual(isKept ? own("http://old") : []);
  });
});

describe("a recovered member", () => {
  const listed = ["a", "b", "c"];

  it("keeps its listed address, and calls all others", () => {
    expect(urlsAfterRecovery({ peerUrls: ["x"], formerPeers: ["c", "d"] }, ["a"], listed)).toEqual({
      peerUrls: ["a"],
      formerPeers: ["b", "c", "d"],
    });
  });

  it("neither takes nor calls an address at which its original may run", () => {
    expect(urlsAfterRecovery({ peerUrls: ["x"], vacated: own("a", "b") }, ["a"], listed)).toEqual({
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
  const chosen = membersToCall({ id: 1n, peerUrls: [url] }, members, Array.from(called));
  expect(chosen.flatMap(({ peerUrls }) => peerUrls).join("")).toBe(calls);
});

it("the only member calls nobody, also after a swap", () => {
  expect(membersToCall({ id: 1n, peerUrls: ["b"] }, [{ id: 1n, peerUrls: ["a"] }], ["a", "b"])).toEqual([]);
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
    expect(isRelistedByForce({ id: 1n, peerUrls: [url] }, members, isRenamed)).toBe(changes);
  },
);
