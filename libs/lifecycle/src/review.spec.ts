import { greeting, IDENTITY, says } from "../testing/starting-member";
import type { Flags, Greeting, Notice } from "./facts";
import type { Vacated } from "./record";
import { review, sortVoters, watchedUrls } from "./review";
import type { RunningFacts } from "./running-facts";

const LINEAGE = { clusterId: 9n, ancestors: [] };
const LONG_MS = 60_000;

/** Reviews m1, whose brokers are those of a forced or recovered cluster if its id is odd. */
function reviewed(more: Partial<RunningFacts>, founders = 3, hasLeader = true) {
  const flags = {
    hasOwnBroker: true,
    founders: Array.from({ length: founders }, (_, at) => ({ id: BigInt(at + 1), name: `m${at + 1}` })),
    ...{ peerUrls: ["http://new1"], givenPeers: [] },
    brokersOf: (cluster, id) => (id % 2n === 1n ? `${cluster}~${id}` : cluster),
  } satisfies Partial<Flags> as unknown as Flags;
  const own = { clusterId: 9n, revision: 5, lastIndex: 9, appliedIndex: 9, hasLeader };
  return review({
    ...{ flags, own, record: { hasBegun: true }, cluster: "c", lineage: LINEAGE },
    ...{ memberId: 1n, members: [], heard: {}, metMs: LONG_MS },
    ...{ writes: { after: 0, isUnused: false, lacks: () => false }, ...more },
  });
}

describe("a forced member", () => {
  it.each([
    [3, ["m2"], true],
    [3, ["m2", "m3"], false],
    [5, ["m2", "m3"], true],
    [5, ["m2", "m3", "m4"], false],
    [1, ["m2"], true],
  ])("of %i founders takes %p for a minority: %p", (founders, names, mayBeIdle) => {
    const greetings = names.map((name) => greeting(name));
    expect(reviewed({ heard: { greetings } }, founders).otherCluster).toMatchObject({ mayBeIdle });
  });

  it.each([
    [["m2", "m3", "spare"], true],
    [["m2", "m3", "m4"], false],
  ])("counts %p among the voters that it has left, whatever its flags say", (names, mayBeIdle) => {
    const voters = [1, 2, 3, 4, 5].map((n) => ({ name: `m${n}`, peerUrls: [] }));
    const record = { hasBegun: true, forcedFrom: { clusterId: 7n, voters } };
    const greetings = names.map((name) => greeting(name, { brokerCluster: "c~7" }));
    expect(reviewed({ record, heard: { greetings } }, 1).otherCluster).toMatchObject({ mayBeIdle });
  });

  it("believes another member that meets a cluster with a leader, and doesn't repeat it", () => {
    const rival = { url: "http://m3", isSuccessor: false };
    const notices = [{ sender: 2n, name: "m2", term: 1, leader: 1n, lineage: LINEAGE, rival }];
    expect(reviewed({ heard: { notices } })).toEqual({ otherCluster: rival, meetsOtherBrokers: false });
  });

  it("leaves the others time to give way before it reports them", () => {
    const found = reviewed({ heard: { greetings: [greeting("m2")] }, metMs: 0 });
    expect(found).toEqual({ meetsOtherBrokers: true });
  });

  it("ignores a cluster with another name", () => {
    const greetings = [greeting("m2", { cluster: "d", brokerCluster: "d" })];
    expect(reviewed({ heard: { greetings } })).toEqual({ meetsOtherBrokers: false });
  });
});

describe("a founder that has restored the initial backup", () => {
  const agreement = { clusterId: 4n, directories: new Map([[2n, "second"]]) };
  const empty = { clusterId: 4n, revision: 1, lastIndex: 1, appliedIndex: 1, hasLeader: false };

  it.each([
    ["still restores it for one of its cluster", undefined, 0],
    ["has begun without it for one of another cluster", empty, 1],
  ])("takes a founder that %s", (_, copy, others) => {
    const founders = [{ id: 2n, name: "m2", answer: { kind: "begun", agreement, copy } }] as const;
    const facts: Partial<RunningFacts> = {
      heard: { founders },
      lineage: LINEAGE,
      record: { hasBegun: true, agreement },
    };
    expect(sortVoters(facts as RunningFacts).inOtherCluster).toHaveLength(others);
  });
});

describe("a member that has moved", () => {
  const [own, other] = [1n, 2n].map((memberId) => ({ memberId, url: `http://m${memberId}` })) as [
    Vacated,
    Vacated,
  ];
  const members = [own, other].map(({ memberId, url }) => ({ id: memberId, peerUrls: [url] }));
  const at = (name: string, more = {}): Greeting => greeting(name, { brokerCluster: "c~9", ...more });
  const notice = (url: string, ...vacated: Vacated[]): Notice => ({
    sender: 2n,
    name: "m2",
    term: 1,
    leader: 1n,
    peerUrls: [url],
    vacated,
  });
  const moved = (heard: RunningFacts["heard"], more: Partial<RunningFacts> = {}) =>
    reviewed({ record: { hasBegun: true, vacated: [own] }, members, heard, ...more });
  const changed = (...vacated: Vacated[]) => ({ kind: "change", changes: { vacated } });

  it("calls a peer that answers, unless its original does too", () => {
    expect(moved({ greetings: [at("m2")] })).toMatchObject({ calls: ["http://m2"], otherCluster: undefined });
    expect(moved({ greetings: [at("m1"), at("m2")] })).toMatchObject({
      calls: [],
      otherCluster: { twin: "original", mayBeIdle: true },
    });
  });

  it("remembers what another member has vacated, until that one says otherwise", () => {
    const record = { hasBegun: true, vacated: [own, other] };
    expect(moved({ notices: [notice("http://new2", other)] }).step).toEqual(changed(own, other));
    expect(moved({}, { record }).step).toBeUndefined();
    expect(moved({ notices: [notice("http://new2")] }, { record }).step).toEqual(changed(own));
  });

  it("forgets an address at which it answers itself, or that another member has now", () => {
    expect(moved({ greetings: [at("m1", { isSelf: true })] }).step).toEqual(changed());
    expect(moved({ notices: [notice("http://m1")] }).step).toEqual(changed());
    expect(moved({}, { members: [{ id: 2n, peerUrls: [own.url] }] }).step).toEqual(changed());
  });

  it("forgets the move once it hears all members at their listed addresses", () => {
    const updated = { members: [{ id: 1n, peerUrls: ["http://new1"] }, members[1]!] };
    expect(moved({}, updated).step).toBeUndefined();
    expect(moved({ notices: [notice("http://m2")] }, updated).step).toEqual(changed());
  });
});

describe("a running member", () => {
  const notice = (more: Partial<Notice>): Notice => ({
    sender: 2n,
    name: "m2",
    term: 1,
    leader: undefined,
    ...more,
  });
  const stranger = (name: string, leader?: bigint) =>
    notice({ name, leader, lineage: { clusterId: 4n, ancestors: [] } });

  it("restarts for an order of `quorate recover`", () => {
    expect(reviewed({ hasOrder: true })).toEqual({ step: { kind: "restart" } });
  });

  it("reports another cluster on its brokers at once, and as a rival only if that has a leader", () => {
    const other = { isSuccessor: false, isUnrelated: true };
    const met = (...notices: Notice[]) => reviewed({ heard: { notices }, metMs: 0 });
    expect(met(stranger("m4"))).toMatchObject({
      otherCluster: { ...other, url: "m4", mayBeIdle: true },
      rival: undefined,
    });
    expect(met(stranger("m4"), stranger("m5", 5n)).rival).toEqual({ ...other, url: "m5", mayBeIdle: false });
  });

  it("believes neither its own notice nor that of another cluster about a rival", () => {
    const rival = { url: "http://m3", isSuccessor: false };
    const notices = [notice({}), notice({ sender: 1n, rival }), { ...stranger("m4"), rival }];
    expect(reviewed({ heard: { notices } }).otherCluster).toHaveProperty("url", "m4");
    const told = [...notices, notice({ rival })];
    expect(reviewed({ heard: { notices: told } }).otherCluster).toEqual(rival);
  });

  it("takes a forced cluster that calls for one with a leader, after eight seconds", () => {
    const callers = ["c~9", "c~5"].map((brokerCluster) => ({ cluster: "c", brokerCluster }));
    expect(reviewed({ heard: { callers }, metMs: 8000 }).rival).toEqual({
      url: "the brokers c~5",
      isSuccessor: false,
      isUnrelated: true,
      mayBeIdle: false,
    });
  });

  it("takes a single member of a cluster that it has replaced for one with a leader", () => {
    const lineage = { clusterId: 9n, ancestors: [{ clusterId: 7n }, { clusterId: 4n }] };
    expect(reviewed({ lineage, heard: { greetings: [greeting("m2")] } }).rival).toMatchObject({
      isUnrelated: false,
    });
    const other = greeting("m2", { brokerCluster: "c~5" });
    expect(reviewed({ lineage, heard: { greetings: [other] } }).rival).toMatchObject({ isUnrelated: true });
  });

  it("stays ready after a restore beside one member of a cluster that was recovered before", () => {
    const greetings = [greeting("m3", { brokerCluster: "c~5", ancestors: [{ clusterId: 4n }] })];
    const met = (restoredIndex?: number) =>
      reviewed({ lineage: { ...LINEAGE, restoredIndex }, heard: { greetings } });
    expect([met(7).otherCluster?.mayBeIdle, met().otherCluster?.mayBeIdle]).toEqual([true, false]);
  });

  it("counts the voters that it has left only for their own cluster", () => {
    const voters = ["m1", "m2", "m3"].map((name) => ({ name, peerUrls: [] }));
    const record = { hasBegun: true, forcedFrom: { clusterId: 7n, voters } };
    const greetings = [greeting("m2", { brokerCluster: "c~5" })];
    expect(reviewed({ record, heard: { greetings } }).otherCluster).toMatchObject({ mayBeIdle: false });
  });

  it("reports a copy that has called, and stays ready", () => {
    expect(reviewed({ isCalledByCopy: true }).otherCluster).toMatchObject({
      twin: "copy",
      isSuccessor: false,
      isUnrelated: true,
      mayBeIdle: true,
    });
  });

  it("forgets a former peer that is a member again", () => {
    const record = { hasBegun: true, formerPeers: ["a", "b"] };
    const members = ["c", "a"].map((url) => ({ id: 2n, peerUrls: [url] }));
    expect(reviewed({ record, members }).step).toEqual({ kind: "change", changes: { formerPeers: ["b"] } });
    expect(reviewed({ record, members: members.slice(0, 1) }).step).toBeUndefined();
  });

  it("watches the members, or the peers of its record, and all that it has left", () => {
    const record = {
      ...{
        hasBegun: true,
        identity: IDENTITY,
        rejoin: ["r"],
        formerPeers: ["f"],
        vacated: [{ memberId: 1n, url: "v" }],
      },
      forcedFrom: { clusterId: 7n, voters: [{ name: "m3", peerUrls: ["l"] }] },
    };
    expect(watchedUrls({ record, members: [{ id: 2n, peerUrls: ["m"] }] })).toEqual(["m", "f", "v", "l"]);
    expect(watchedUrls({ record, members: [] })).toEqual(["http://m2", "r", "f", "v", "l"]);
    expect(watchedUrls({ record: { hasBegun: true }, members: [] })).toEqual([]);
  });
});

describe("a member without a leader", () => {
  const agreed = (clusterId: bigint, directory: string) => ({
    clusterId,
    directories: new Map([[2n, directory]]),
  });
  const begun = (clusterId: bigint, agreement?: object) => ({
    kind: "begun",
    agreement,
    copy: { clusterId, revision: 1, lastIndex: 2 },
  });
  const asked = (...answers: (object | undefined)[]) =>
    answers.map((answer, at) => ({ id: 2n, name: `m${9 - at}`, answer })) as NonNullable<
      RunningFacts["heard"]["founders"]
    >;

  it("ends once the voters in another cluster leave it no majority", () => {
    const step = (...answers: (object | undefined)[]) =>
      reviewed({ heard: { founders: asked(...answers) } }, 3, false).step;
    expect(step(begun(4n), undefined)).toBeUndefined();
    expect(step(begun(4n), begun(4n))).toMatchObject({
      remedy: { kind: "choose-data" },
      ...says(/^m9 .*, m8 .* began another cluster named c, without .*revision 5, raft index 9/),
    });
  });

  it("sorts the other voters by their answers", () => {
    const empty = { kind: "empty" };
    const starting = (agreement?: object) => ({ kind: "begun", agreement });
    const founders = asked(
      ...[
        begun(9n),
        begun(9n, agreed(9n, "a")),
        starting(),
        begun(9n, agreed(9n, "b")),
        starting(agreed(4n, "a")),
      ],
      ...[empty, empty, undefined],
    );
    const facts = {
      heard: { founders },
      lineage: LINEAGE,
      record: { hasBegun: true, agreement: agreed(9n, "a") },
    };
    const named = (...names: string[]) => names.map((name) => ({ name }));
    expect(sortVoters(facts as Partial<RunningFacts> as RunningFacts)).toMatchObject({
      ...{ copies: named("m9", "m8", "m7"), inOtherCluster: named("m6", "m5") },
      ...{ empty: ["m3", "m4"], silent: ["m2"] },
    });
    const joined = { ...facts, heard: { founders: founders.slice(0, 4) }, record: { hasBegun: true } };
    expect(sortVoters(joined as Partial<RunningFacts> as RunningFacts).inOtherCluster).toEqual([]);
  });
});
