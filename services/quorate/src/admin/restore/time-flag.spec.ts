import { withAbsoluteTimes } from "./time-flag";

it.each([
  ["restore --to-time 10m --name 10m", "restore --to-time 2026-01-31T11:50:00.000Z --name 10m"],
  ["undelete 1h --as-of=1h", "undelete 1h --as-of=2026-01-31T11:00:00.000Z"],
  ["undelete --as-of 17", "undelete --as-of 17"],
  ["undelete --as-of 1h --plan p", "undelete --as-of 1h --plan p"],
])("%s means the same time later as %s", (line, expected) => {
  expect(withAbsoluteTimes(line.split(" "), Date.UTC(2026, 0, 31, 12)).join(" ")).toBe(expected);
});
