import {
  queryStep,
  GRANTED,
  LEADER,
  decideNext,
  OFFLINE,
  retiredDirectory,
  USED_RECORD,
  matchesText,
  successorWithMark,
  withAdvice,
  type FakeResponses,
} from "../../testing/starting-member";

describe("a member of a replaced cluster", () => {
  it.each([
    [{ kind: "wait", why: "" }, { kind: "wait" }],
    [{ kind: "refused", why: "" }, { kind: "refuse" }],
    [
      { kind: "granted", clusterId: 9n },
      { kind: "quarantine", part: "member" },
    ],
  ])("quarantines its data only if the recovered cluster would admit it: %p", (dryRun, step) => {
    const record = {
      ...USED_RECORD,
      retirement: { state: "replaced", clusterId: 8n },
      addresses: { rejoin: ["http://m2"] },
    } as const;
    const network = {
      cluster: "c",
      brokerCluster: "c~9",
      ancestors: successorWithMark(5).ancestors,
      peers: [],
    };
    expect(decideNext({}, { record }, { notices: [LEADER], dryRun }, { network })).toMatchObject(step);
  });

  it("asks the successor for a vote, and says which writes it quarantines", () => {
    const extraWrites = { fromRevision: 7, toRevision: 8 };
    const { record } = retiredDirectory("replaced", { extraWrites });
    const directory = {
      record: {
        ...record,
        addresses: { rejoin: ["http://m2"] },
        agreement: { clusterId: 8n, directories: new Map() },
      },
    };
    const step = (heard: FakeResponses, more = {}) =>
      decideNext({}, directory, { notices: [LEADER], ...heard }, more);
    expect(step({ serverInfos: [successorWithMark(5)] }, OFFLINE)).toHaveProperty(
      "network.brokerCluster",
      "c~9",
    );
    expect(step({})).toMatchObject(queryStep("dryRun", { request: { id: 77n, requestedRole: "voter" } }));
    expect(step({ dryRun: { kind: "expired", why: "" } }).kind).toBe("refuse");
    expect(withAdvice(step(GRANTED))).toMatchObject({
      warning: { kind: "member-quarantined", after: "recovery", extraWrites },
      ...matchesText(/hold revisions 7 to 8/),
    });
  });
});
