import { parseMoment } from "./as-of";

const NOW = Date.UTC(2026, 0, 31, 13);

describe("--as-of", () => {
  it.each([
    ["10m", 600],
    ["10 minutes ago", 600],
    [" 1h30m ago", 5400],
    ["An hour ago", 3600],
    ["1.5 d", 129_600],
    ["-90s", 90],
  ])("takes the age %j", (text, seconds) =>
    expect(parseMoment(text, NOW)).toEqual({ time: NOW - seconds * 1000, age: seconds }),
  );

  it.each([
    "2026-01-31T12:00:00Z",
    "2026-01-31 12:00Z",
    "2026-01-31 12:00:00 UTC",
    "2026-01-31T13:00:00+0100",
    "2026-01-31T13:00:00+01:00",
    "2026-01-31 13:00:00.000 +0100 CET",
    "2026-01-31 07:00:00-05",
  ])("takes the time %j", (text) => expect(parseMoment(text, NOW)).toEqual({ time: NOW - 3_600_000 }));

  it.each(["10 months", "10m later", "ago", "", "2026-02-31 12:00Z", "2026-01-31 12:00", "99999999w"])(
    "refuses %j",
    (text) =>
      expect(() => parseMoment(text, NOW)).toThrow("--as-of needs a revision, an age such as 10m, or a time"),
  );
});
