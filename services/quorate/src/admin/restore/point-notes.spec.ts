import { historiesOf, planRestore, type Manifest, type RestoreTarget } from "@quorate/backup";
import { notesOn } from "./point-notes";

const NOON = Date.UTC(2026, 0, 31, 12);
const MINUTE = 60_000;

function full(revision: number, minutes: number, fields: Partial<Manifest> = {}): Manifest {
  return {
    ...{ id: `full-${revision}`, kind: "full", parent: undefined, clusterId: 0xc1n, sinceRevision: 0 },
    ...{ revision, compactRevision: revision, appliedIndex: revision, createdAt: NOON + minutes * MINUTE },
    ...{ marks: [], data: { bytes: 1, sha256: `${revision}` } },
    ...fields,
  } as unknown as Manifest;
}

function notes(backups: readonly Manifest[], target: RestoreTarget): string[] {
  const contents = { histories: historiesOf(backups), problems: [], unfinished: [] };
  return notesOn(contents, target, planRestore(contents, { target }));
}

describe("the notes about a restored state", () => {
  const backups = [full(10, 0), full(20, 5)];

  it("are empty if the state is exactly the requested one", () => {
    expect(notes(backups, "newest")).toEqual([]);
    expect(notes(backups, { revision: 10 })).toEqual([]);
    expect(notes(backups, { time: NOON })).toEqual([]);
    const marks = [{ time: NOON + 4 * MINUTE, revision: 10 }];
    expect(notes([full(10, 0), full(20, 5, { marks })], { time: NOON + MINUTE })).toEqual([]);
  });

  it("name the revisions that may belong to it", () => {
    expect(notes(backups, { time: NOON + MINUTE })).toEqual([
      "Revision 10 is the last one that was certainly written by 2026-01-31T12:01:00.000Z. Revisions 11 to 20 were written between " +
        "2026-01-31T12:00:00.000Z and 2026-01-31T12:05:00.000Z. To include one of them, restore again with --to-revision.",
    ]);
  });

  it("say that no backup covers a later time", () => {
    expect(notes(backups, { time: NOON + 60 * MINUTE })).toEqual([
      "No backup covers 2026-01-31T13:00:00.000Z. The last known revision is 20 at 2026-01-31T12:05:00.000Z. Later writes are not restored.",
    ]);
  });

  it("tell of later backups that can't be restored, and of a gap in a continuous backup", () => {
    const inStream = (id: string, sinceIndex = 0) => ({ stream: { id, sinceIndex, pieces: 1 } });
    const [base, cutOff] = [
      full(10, 0, inStream("a")),
      full(15, 2, { ...inStream("a", 12), kind: "incremental", sinceRevision: 12 }),
    ];
    for (const target of ["newest", { time: NOON + 9 * MINUTE }] as const)
      expect(notes([base, cutOff], target)[0]).toMatch(
        /after revision 10 are left out. There are backups up to revision 15 /,
      );
    expect(notes([base, full(20, 5, inStream("b"))], { time: NOON + MINUTE })).toEqual([
      expect.stringMatching(/^The backups have a gap at 2026-01-31T12:01:00.000Z, .* is revision 20, of/),
    ]);
  });

  it("name a later backup of the same revision", () => {
    const parent = { id: "full-10", sha256: "10" };
    const later = full(10, 5, {
      id: "later",
      kind: "incremental",
      parent,
      sinceRevision: 10,
      appliedIndex: 11,
    });
    expect(notes([full(10, 0), later], { time: NOON + MINUTE })).toEqual([
      expect.stringMatching(/between \S+T12:00:00.000Z and \S+T12:05:00.000Z\. .* --backup later\.$/),
    ]);
    expect(notes([full(10, 0), later], { time: NOON + 5 * MINUTE })).toEqual([]);
  });

  it("mention clock jumps", () => {
    const jumped = [full(10, 0), full(20, 24 * 60), full(30, 5)];
    expect(notes(jumped, { time: NOON + 5 * MINUTE })).toEqual([
      expect.stringMatching(/^The clock of a backup agent jumped: full-30 was made after full-20/),
    ]);
  });
});
