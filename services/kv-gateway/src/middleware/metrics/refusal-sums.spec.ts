import { utf8 } from "@quorate/base";
import { visibleEvents, mergeEventRecords, AGGREGATION_PERIOD_MS } from "@quorate/inspection";
import { RefusalSums, SUMMED_QUOTAS_MAX } from "./refusal-sums";

const refusal = (prefix: string, use = 5) =>
  ({
    code: "quota-exceeded",
    quota: { prefix: utf8(prefix), user: "", name: "keys", limit: 5, use },
  }) as const;

describe("RefusalSums", () => {
  it("adds up the refusals of all gateways, also if they are told twice, for root only", () => {
    const records = ["a", "b"].flatMap((gateway) => {
      const sums = new RefusalSums(() => 1000);
      sums.add({ code: "timeout" });
      return [5, 6].flatMap((use) => {
        sums.add(refusal("jobs/", use));
        return [...sums.unreported(gateway).events, ...sums.unreported(gateway).events];
      });
    });
    expect(visibleEvents(mergeEventRecords(records), { isRoot: true }).map(({ text }) => text)).toEqual([
      'a request was refused: prefix "jobs/" has a limit of 5 keys (4 times)',
    ]);
    expect(visibleEvents(records, { isRoot: false })).toEqual([]);
  });

  it("repeats what no member has got, also after the end of its period", () => {
    let now = 0;
    const sums = new RefusalSums(() => now);
    sums.add(refusal("a/"));
    now = AGGREGATION_PERIOD_MS;
    sums.add(refusal("a/"));
    const { events, markReported: told } = sums.unreported("g");
    expect(events.map(({ time }) => time)).toEqual([0, AGGREGATION_PERIOD_MS]);
    told();
    expect(sums.unreported("g").events).toEqual([]);
  });

  it("gives one sum to the quotas beyond its limit", () => {
    const sums = new RefusalSums(() => 0);
    for (let at = 0; at < 1000; at += 1) sums.add(refusal(`${at}/`));
    expect(sums.unreported("g").events.slice(SUMMED_QUOTAS_MAX)).toMatchObject([
      { counts: { g: 1000 - SUMMED_QUOTAS_MAX } },
    ]);
  });
});
