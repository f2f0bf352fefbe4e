import {
  activeRecordWith,
  effectsOf,
  NO_EFFECT,
  runReview,
  createReviewInput,
} from "../../testing/running-member";
import {
  nextStepWithAdvice,
  createStartInput,
  FLAGS,
  serverInfo,
  IDENTITY,
  LEADER,
  LINEAGE,
  decideNext,
  usedDirectoryWith,
} from "../../testing/starting-member";
import type { PeerServerInfo, PeerLeaderNotice, ReviewInput } from "../inputs";
import { observe } from "../observations";
import type { VacatedAddress } from "../record";
import { abandonedPeerUrls, mergeVacated, recordAfterMove, stillVacated } from "./moves";

const own = (...urls: string[]) => urls.map((url) => ({ memberId: 1n, url }));
const moving = (from: string[], to: string[], vacated = own()) =>
  createStartInput({ peerUrls: to }, usedDirectoryWith({ addresses: { own: from, vacated } }));

describe("a starting member", () => {
  it("has left the addresses that neither it nor another member has now", () => {
    expect(abandonedPeerUrls(moving(["a", "b", "http://m2"], ["b", "c"]), IDENTITY)).toEqual(["a"]);
  });

  it("has left none if it starts at the address of another member", () => {
    expect(abandonedPeerUrls(moving(["a"], ["c", "http://m2"]), IDENTITY)).toEqual([]);
  });

  it("has returned if one of its addresses is a vacated one", () => {
    expect(recordAfterMove(moving(["b"], ["c", "a"], own("a")), IDENTITY)).toHaveProperty("addresses", {
      own: ["b"],
      vacated: undefined,
    });
  });

  it("notes eight addresses at most", () => {
    const after = (count: number) =>
      recordAfterMove(moving(["a"], ["b"], own(...Array.from("12345678").slice(0, count))), IDENTITY);
    expect([after(7)?.addresses.vacated?.length, after(8)]).toEqual([8, undefined]);
  });
});

describe("a member with data at a new address", () => {
  const vacated = own("http://old");
  const withVacated = (known: VacatedAddress[] | undefined) =>
    usedDirectoryWith({ addresses: { own: ["http://old"], vacated: known } });

  it("notes the old one first, and then says that its data may be a clone", () => {
    const identity = { ...IDENTITY, peers: [] };
    const alone = { record: { ...withVacated(vacated).record, identity } };
    const beforeMove = { record: { ...withVacated(undefined).record, identity } };
    expect(decideNext({}, beforeMove)).toEqual({ kind: "write", ...alone });
    expect(nextStepWithAdvice({}, alone)).toMatchObject({
      warnings: [{ kind: "moved", from: ["http://old"] }],
      texts: [expect.stringMatching(/http:..old.*--force-new-cluster/)],
    });
  });

  it("forgets all vacated addresses when it returns to one", () => {
    const directory = withVacated([...vacated, { memberId: 2n, url: "http://m2" }]);
    expect(decideNext({ peerUrls: ["http://old"] }, directory)).toEqual({
      kind: "write",
      ...withVacated(undefined),
    });
  });
});

it("all members list the vacated addresses in one order, so that none rewrites its record for ever", () => {
  expect(mergeVacated([{ sender: 1n, vacated: own("b", "a", "c", "a") }])).toEqual(own("a", "b", "c"));
});

describe("a running member", () => {
  const members = [
    { id: 1n, peerUrls: ["new"] },
    { id: 2n, peerUrls: ["m2"] },
  ];
  const notices = [{ ...LEADER, peerUrls: ["other", "m2"] }];
  const flags = { ...FLAGS, peerUrls: ["new"], seedPeerUrls: [] };

  it.each<[string, Partial<ReviewInput>, boolean]>([
    ["all members are where the list says", { responses: { notices } }, false],
    [
      "its flags still name the address",
      { responses: { notices }, flags: { ...flags, seedPeerUrls: ["http://old"] } },
      true,
    ],
    ["it knows no members yet", { members: [] }, true],
    ["a member doesn't say where it is", { responses: { notices: [LEADER] } }, true],
    [
      "another member is at a listed address",
      { responses: { notices: [{ ...notices[0]!, sender: 3n }] } },
      true,
    ],
    ["another process answers there", { responses: { serverInfos: [serverInfo("old")] } }, true],
    [
      "the list has given the address to another member",
      { members: [...members, { id: 3n, peerUrls: ["http://old"] }] },
      false,
    ],
  ])("knows whether a move is over if %s", (_, more, isKept) => {
    const record = activeRecordWith({ vacated: own("http://old") });
    const facts = createReviewInput({ flags, members, record, lineage: LINEAGE, ...more });
    expect(stillVacated(facts, observe(facts))).toEqual(isKept ? own("http://old") : []);
  });
});

describe("a running member that has moved", () => {
  const [mine, other] = [1n, 2n].map((memberId) => ({ memberId, url: `http://m${memberId}` })) as [
    VacatedAddress,
    VacatedAddress,
  ];
  const members = [mine, other].map(({ memberId, url }) => ({ id: memberId, peerUrls: [url] }));
  const at = (name: string, more = {}): PeerServerInfo => serverInfo(name, { brokerCluster: "c~9", ...more });
  const notice = (url: string, ...vacated: VacatedAddress[]): PeerLeaderNotice => ({
    sender: 2n,
    name: "m2",
    term: 1,
    leader: 1n,
    peerUrls: [url],
    vacated,
  });
  const moved = (heard: ReviewInput["responses"], more: Partial<ReviewInput> = {}) =>
    runReview({ record: activeRecordWith({ vacated: [mine] }), members, responses: heard, ...more });
  const changed = (...vacated: VacatedAddress[]) => ({
    changes: [{ kind: "set-addresses", addresses: { vacated } }],
    restarts: false,
  });

  it("calls a peer that answers, unless its original does too", () => {
    expect(moved({ serverInfos: [at("m2")] })).toMatchObject({
      urlsToDial: ["http://m2"],
      otherCluster: undefined,
    });
    expect(moved({ serverInfos: [at("m1"), at("m2")] })).toMatchObject({
      urlsToDial: [],
      otherCluster: { twin: "original", mayBeIdle: true },
    });
  });

  it("remembers what another member has vacated, until that one says otherwise", () => {
    const record = activeRecordWith({ vacated: [mine, other] });
    expect(effectsOf(moved({ notices: [notice("http://new2", other)] }))).toEqual(changed(mine, other));
    expect(effectsOf(moved({}, { record }))).toEqual(NO_EFFECT);
    expect(effectsOf(moved({ notices: [notice("http://new2")] }, { record }))).toEqual(changed(mine));
  });

  it("forgets an address at which it answers itself, or that another member has now", () => {
    expect(effectsOf(moved({ serverInfos: [at("m1", { isSelf: true })] }))).toEqual(changed());
    expect(effectsOf(moved({ notices: [notice("http://m1")] }))).toEqual(changed());
    expect(effectsOf(moved({}, { members: [{ id: 2n, peerUrls: [mine.url] }] }))).toEqual(changed());
  });

  it("forgets the move once it hears all members at their listed addresses", () => {
    const updated = { members: [{ id: 1n, peerUrls: ["http://new1"] }, members[1]!] };
    expect(effectsOf(moved({}, updated))).toEqual(NO_EFFECT);
    expect(effectsOf(moved({ notices: [notice("http://m2")] }, updated))).toEqual(changed());
  });
});
