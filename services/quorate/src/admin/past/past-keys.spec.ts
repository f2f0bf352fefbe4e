import { exactly, QuorateError, type QuorateClient } from "@quorate/client";
import { parseMoment, type Moment } from "./as-of";
import { pastKeys } from "./past-keys";

const MINUTE = 60_000;

/**
 * Revisions up to 10 have no time, those up to 50 are known to five minutes, and the later ones to a second.
 * The newest has none yet.
 */
function timeOf(revision: number) {
  if (revision <= 10 || revision === 100) return undefined;
  const [earliest, length] =
    revision <= 50 ? [Math.ceil(revision / 10) * 5 * MINUTE, 5 * MINUTE] : [revision * MINUTE, 1000];
  return { revision, earliest, latest: earliest + length };
}

async function sourceOf(
  moment: Moment,
  { compacted = 0, hasBackups = false, failsAt = 0 } = {},
): Promise<string> {
  const client = {
    range: async (_range: unknown, asked: { readonly revision: number }) => {
      const revision = asked.revision || 100;
      if (revision < compacted) throw new QuorateError("OUT_OF_RANGE", "compacted", "definite");
      return { revision, header: { revision } };
    },
    pages: () => [{ keyValues: [] }],
    inspection: {
      revisionTimes: async ([revision = 0]) => {
        if (revision === failsAt) throw new QuorateError("INTERNAL", "no answer", "definite");
        return new Map([[revision, timeOf(revision)]]);
      },
    },
  } as unknown as QuorateClient;
  const request = { moment, selection: { range: exactly("k") }, hasBackups, needsBackups: false };
  const {
    source,
    pages,
    warnings: notes,
  } = await pastKeys({ ...request, findBackups: async () => ({ from: "" }) }, client);
  if (source === "history")
    for await (const { revision } of pages) return `${revision}${notes.length > 0 ? ", roughly" : ""}`;
  return source;
}

describe("the keys of the past", () => {
  it.each<[string, Moment, Parameters<typeof sourceOf>[1], string]>([
    ["a revision", { revision: 5 }, {}, "5"],
    ["a compacted revision", { revision: 5 }, { compacted: 6 }, "backups"],
    ["a time between two writes", { time: 70.5 * MINUTE }, { hasBackups: true }, "70"],
    ["a time within a second of writes", { time: 70 * MINUTE + 500 }, {}, "69"],
    ["a time that is known roughly", { time: 18 * MINUTE }, {}, "20, roughly"],
    ["the same with backups", { time: 18 * MINUTE }, { hasBackups: true }, "backups"],
    ["a time before all known ones", { time: MINUTE }, {}, "backups"],
    ["a time after all known ones", { time: 500 * MINUTE }, {}, "99"],
  ])("are found for %s", async (_, moment, options, expected) =>
    expect(await sourceOf(moment, options)).toBe(expected),
  );

  it("are not guessed if the cluster fails to tell a time", async () => {
    await expect(sourceOf({ time: 90 * MINUTE }, { failsAt: 75 })).rejects.toThrow("no answer");
  });

  it("are refused for the future, and for a time without its zone", async () => {
    await expect(sourceOf({ revision: 101 })).rejects.toThrow("the cluster is at 100");
    expect(() => parseMoment("2026-01-31T14:00:00Z", Date.UTC(2026, 0, 31, 13))).toThrow("is in the future");
    expect(() => parseMoment("2026-01-31 12:00")).toThrow("or a time with its zone");
  });
});
