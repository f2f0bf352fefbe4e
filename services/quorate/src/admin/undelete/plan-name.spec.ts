import { prefix } from "@quorate/client";
import { parseMoment } from "../past/as-of";
import { pinnedMoment, planName, parsePlanName } from "./plan-name";

const NOW = Date.UTC(2026, 0, 31, 13);
const facts = { source: "history", pastRevision: 5, plannedAt: 9, isUnreviewed: true } as const;
const request = {
  ...{ range: prefix("config/"), namespace: undefined, moment: parseMoment("10m", NOW) },
  ...{ replaced: [], rerun: [], clusterId: 1n },
};
const name = planName(facts, request);

describe("the name of a plan", () => {
  it("tells its revisions when the same age is given later", () => {
    const moment = pinnedMoment(parseMoment("10 minutes ago", NOW + 5000), name);
    expect([moment, parsePlanName(name, { ...request, moment })]).toEqual([request.moment, facts]);
  });

  it.each([
    ["cluster", { clusterId: 2n }],
    ["age", { moment: pinnedMoment(parseMoment("5h", NOW), name) }],
    ["prefix", { range: prefix("other/") }],
    ["--rerun", { rerun: ["config/a"] }],
    ["--replace", { replaced: ["config/a"] }],
  ])("is refused with another %s", (_, change) =>
    expect(() => parsePlanName(name, { ...request, ...change })).toThrow("That plan was made for other keys"),
  );

  it("is refused with a checksum that leaves the cluster out", () => {
    const moment = parseMoment("2026-01-31T12:00:00Z", NOW);
    expect(() => parsePlanName("history-5-9-a079", { ...request, moment })).toThrow("leave --plan out");
  });
});
