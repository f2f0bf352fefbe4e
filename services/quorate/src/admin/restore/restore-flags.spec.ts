import { parseBumpRevision, parseRestoreTarget, type RestoreFlags } from "./restore-flags";

const FLAGS: RestoreFlags = { from: "/backups", clusterOf: "prod", dataDir: "/data", layout: "member" };

describe("parseRestoreTarget", () => {
  it.each([
    ["2026-01-31T12:00:00Z", "2026-01-31T12:00:00.000Z"],
    ["2026-01-31T12:00Z", "2026-01-31T12:00:00.000Z"],
    ["2026-01-31T12:00:00.250+01:00", "2026-01-31T11:00:00.250Z"],
    ["2026-01-31T23:30:00-05:30", "2026-02-01T05:00:00.000Z"],
  ])("reads the time %s as %s", (toTime, expected) => {
    const time = Date.parse(expected);
    expect(parseRestoreTarget({ ...FLAGS, toTime })).toEqual({ time });
  });

  it.each([
    "2026-01-31T12:00:00",
    "2026-01-31",
    "2026-01-31T25:00:00Z",
    "2026-02-31T12:00:00Z",
    "12:00:00Z",
    "now",
    "1769860800000",
    "",
  ])('refuses the time "%s"', (toTime) => {
    expect(() => parseRestoreTarget({ ...FLAGS, toTime })).toThrow(
      "--to-time needs an age such as 10m, or a time with its zone",
    );
  });

  it("selects one state, and the newest by default", () => {
    expect(parseRestoreTarget(FLAGS)).toEqual("newest");
    expect(parseRestoreTarget({ ...FLAGS, toRevision: "12" })).toEqual({ revision: 12 });
    expect(parseRestoreTarget({ ...FLAGS, backup: "id" })).toEqual({ backup: "id" });
    expect(() => parseRestoreTarget({ ...FLAGS, toRevision: "12", toTime: "2026-01-31T12:00:00Z" })).toThrow(
      "exclude",
    );
    for (const toRevision of ["0", "-1", "1.5", "1e3", "9007199254740993"])
      expect(() => parseRestoreTarget({ ...FLAGS, toRevision })).toThrow(
        "--to-revision needs a whole number of at least 1",
      );
  });
});

describe("parseBumpRevision", () => {
  it("refuses to raise revisions that shall be kept", () => {
    const both = { ...FLAGS, bumpRevision: "1000", markCompacted: true, keepRevisions: true };
    expect(() => parseBumpRevision(both)).toThrow("exclude each other");
  });

  it("raises revisions only together with --mark-compacted", () => {
    expect(parseBumpRevision(FLAGS)).toBe(0);
    expect(parseBumpRevision({ ...FLAGS, bumpRevision: "1000", markCompacted: true })).toBe(1000);
    expect(() => parseBumpRevision({ ...FLAGS, bumpRevision: "1000" })).toThrow("belong together");
    expect(() => parseBumpRevision({ ...FLAGS, markCompacted: true })).toThrow("belong together");
    for (const bumpRevision of ["4503599627370497", "9007199254740991", "9007199254740993", "0"])
      expect(() => parseBumpRevision({ ...FLAGS, bumpRevision, markCompacted: true })).toThrow(
        "--bump-revision needs a whole number from 1 to 4503599627370496",
      );
  });
});
