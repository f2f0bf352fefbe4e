import { deriveLineageMark } from "@quorate/lineage";
import {
  peerResponses,
  begunResponse,
  EMPTY_RESPONSE,
  INITIAL_MEMBERS,
  initialMemberStep,
} from "../../testing/empty-initial-member";
import {
  nextStepWithAdvice,
  AGREEMENT,
  queryStep,
  EMPTY_DIRECTORY,
  emptyDirectoryWith,
  IDENTITY,
  LEADER,
  decideNext,
  RAFT_NODE,
  matchesText,
  UNUSED_DIRECTORY,
} from "../../testing/starting-member";
import type { QueryResponses, StartInput, Flags } from "../inputs";
import { NO_RECORD } from "../record";

describe("the only initial member", () => {
  it("begins a cluster if it hears nobody", () => {
    expect(decideNext({}, EMPTY_DIRECTORY)).toMatchObject({ record: { agreement: { clusterId: 8n } } });
  });

  it.each<[string, Partial<Flags>, Partial<QueryResponses>, Partial<StartInput>]>([
    ["others may still call", { incomingWaitMs: 3500 }, {}, {}],
    ["it hears a member", {}, { notices: [{ ...LEADER, leader: undefined }] }, {}],
    ["it has heard a member before", {}, {}, { seenMembers: ["m2"] }],
  ])("begins none if %s", (_why, flags, heard, more) => {
    expect(decideNext(flags, EMPTY_DIRECTORY, heard, more).kind).toBe("wait");
  });
});

describe("an empty initial member", () => {
  it("gives its directory an id, asks the others, agrees with them, and stores who it is", () => {
    expect(decideNext({ initialMembers: INITIAL_MEMBERS }, UNUSED_DIRECTORY)).toEqual({
      kind: "write",
      record: { ...NO_RECORD, directoryId: "new" },
    });
    expect(initialMemberStep({ initialMembers: undefined })).toEqual(
      queryStep("initialMembers", { self: 1n }),
    );
    expect(
      initialMemberStep({ ...peerResponses(EMPTY_RESPONSE, EMPTY_RESPONSE), notices: undefined }),
    ).toEqual(queryStep("notices"));
    expect(initialMemberStep(peerResponses(EMPTY_RESPONSE, EMPTY_RESPONSE))).toHaveProperty(
      "record.lineage",
      {
        clusterId: 8n,
        ancestors: [],
      },
    );
    expect(
      decideNext({ initialMembers: INITIAL_MEMBERS }, emptyDirectoryWith({ agreement: AGREEMENT })),
    ).toHaveProperty("record.identity", {
      ...IDENTITY,
      hasRun: false,
      peers: [],
    });
  });

  it("marks a cluster whose id comes from the flags", () => {
    expect(decideNext(RAFT_NODE, EMPTY_DIRECTORY)).toHaveProperty(
      "record.lineage.mark",
      deriveLineageMark(AGREEMENT.directories),
    );
  });

  it("follows an agreement that names its directory, although the cluster runs", () => {
    expect(
      initialMemberStep({ ...peerResponses(begunResponse("d"), undefined), notices: [LEADER] }),
    ).toHaveProperty("record.agreement", AGREEMENT);
  });

  it("begins with the initial backup, or not at all", () => {
    const directory = emptyDirectoryWith({ agreement: { ...AGREEMENT, hasInitialBackup: true } });
    expect(decideNext({ hasInitialBackup: true }, directory)).toEqual({
      kind: "finish",
      work: "initial-backup",
    });
    expect(nextStepWithAdvice({}, directory)).toMatchObject({
      reason: { kind: "needs-initial-backup" },
      ...matchesText(/same --initial-backup/),
    });
  });

  it("listens for calls since its broker runs, before it says that it is empty, unless it hears its cluster", () => {
    const patient = { incomingWaitMs: 1500 };
    const after = (connectedMs: number, heard: object) =>
      initialMemberStep(heard, patient, { connectedMs, elapsedMs: 9000 });
    expect(after(1499, { initialMembers: undefined })).toEqual({ kind: "wait" });
    expect(after(1500, peerResponses(EMPTY_RESPONSE, EMPTY_RESPONSE))).toHaveProperty("kind", "write");
    expect(after(0, { initialMembers: undefined, notices: [LEADER] })).toEqual(
      queryStep("initialMembers", { self: 1n }),
    );
    const network = { cluster: "c", brokerCluster: "c~9", ancestors: [], peers: [] };
    expect(nextStepWithAdvice(patient, EMPTY_DIRECTORY, {}, { network })).toMatchObject({
      reason: { kind: "cluster-has-run" },
      ...matchesText(/it has run/),
    });
  });

  it("names the initial members that are missing, and waits in silence for the one that decides", () => {
    const reason = { kind: "founders-missing", names: ["m3"], mayLeaveOut: true };
    const remedy = { kind: "start-founders", members: ["m3"], mayLeaveOut: true };
    expect(initialMemberStep(peerResponses(EMPTY_RESPONSE, undefined))).toMatchObject({
      kind: "wait",
      reason,
      remedy,
      isExpected: true,
    });
    expect(initialMemberStep(peerResponses(EMPTY_RESPONSE, undefined), RAFT_NODE)).toMatchObject({
      reason: { mayLeaveOut: false },
      remedy: { mayLeaveOut: false },
    });
    expect(
      initialMemberStep({ ...peerResponses(EMPTY_RESPONSE, undefined), notices: [LEADER] }),
    ).toMatchObject({
      reason: { kind: "cluster-has-run" },
      ...matchesText(/it has run/),
    });
    const first = { initialMembers: [{ id: 0n, name: "m0", response: EMPTY_RESPONSE }], notices: undefined };
    expect(initialMemberStep(first)).toEqual({ kind: "wait" });
  });

  it("waits for a member that it has met with data, until that one is empty or given up", () => {
    const met = { seenMembers: ["m3"] };
    expect(initialMemberStep(peerResponses(EMPTY_RESPONSE, undefined), {}, met)).toMatchObject({
      reason: { kind: "cluster-has-run", hasLostData: false, copies: [{ name: "m3" }] },
      ...matchesText(/has none of its data. They are on m3$/),
    });
    expect(initialMemberStep(peerResponses(EMPTY_RESPONSE, EMPTY_RESPONSE), {}, met)).toHaveProperty(
      "kind",
      "write",
    );
    expect(
      initialMemberStep(peerResponses(EMPTY_RESPONSE, undefined), { without: [3n] }, met),
    ).toHaveProperty("kind", "write");
  });
});

describe("an empty initial member with a backup target", () => {
  const flags = { backupTarget: "/backups" };
  const allEmpty = peerResponses(EMPTY_RESPONSE, EMPTY_RESPONSE);
  const backups = {
    kind: "listed",
    last: { id: "b7", time: 7000, timeText: "1970-01-01T00:00:07Z" },
    listedAt: 9000,
  };

  it("looks there only when all initial members are empty", () => {
    expect(initialMemberStep(allEmpty, flags)).toEqual(queryStep("backups"));
    expect(initialMemberStep(peerResponses(EMPTY_RESPONSE, undefined), flags)).toHaveProperty(
      "reason.kind",
      "founders-missing",
    );
    expect(initialMemberStep({ ...allEmpty, notices: [LEADER] }, flags)).toHaveProperty(
      "reason.kind",
      "cluster-has-run",
    );
  });

  it("refuses beside backups, and names both ways on", () => {
    expect(initialMemberStep({ ...allEmpty, backups }, flags)).toMatchObject({
      code: "member-identity",
      ...matchesText(
        /\/backups has backups of c, up to b7.*quorate restore.* --ignore-backups-until 1970-01-01T00:00:07Z\.$/,
      ),
    });
  });

  it.each([
    [6999, "refuse"],
    [7000, "write"],
    [9000, "write"],
    [9001, "refuse"],
  ])(
    "gives up only the runHistory: with --ignore-backups-until %i the step is %s",
    (ignoreBackupsUntil, kind) => {
      expect(initialMemberStep({ ...allEmpty, backups }, { ...flags, ignoreBackupsUntil })).toHaveProperty(
        "kind",
        kind,
      );
    },
  );

  it("judges --initial-backup before any initial member agrees", () => {
    const restoring = { hasInitialBackup: true };
    const old = { kind: "old-initial-backup", backupId: "b1", newest: "b7", last: backups.last };
    expect(initialMemberStep(allEmpty, restoring)).toEqual(queryStep("initialBackup"));
    const refusal = initialMemberStep({ ...allEmpty, initialBackup: old }, restoring);
    expect(refusal).toMatchObject({ kind: "refuse", ...matchesText(/--initial-backup b7/) });
    expect(refusal).not.toHaveProperty("record.agreement");
    expect(initialMemberStep({ ...allEmpty, initialBackup: "allowed" }, restoring)).toHaveProperty(
      "record.agreement.hasInitialBackup",
      true,
    );
  });

  it("doesn't speak of an empty cluster if --initial-backup is in another store", () => {
    expect(
      initialMemberStep(
        { ...allEmpty, backups, initialBackup: "allowed" },
        { ...flags, hasInitialBackup: true },
      ),
    ).toMatchObject(matchesText(/^Cannot begin a cluster with --initial-backup.*names another store/));
  });

  it("waits until the others have looked at theirs", () => {
    const heard = peerResponses(EMPTY_RESPONSE, { ...EMPTY_RESPONSE, awaitsTarget: true });
    expect(initialMemberStep(heard)).toMatchObject({ reason: { kind: "targets-unchecked", names: ["m3"] } });
  });
});
