import { FeedSubscribers } from "./feed-subscribers";

describe("FeedSubscribers", () => {
  it("leaves out previous key-values on the shared subject until one of its fan-outs wants them", () => {
    const readers = new FeedSubscribers("shared");
    readers.renew("", true, 0, 10, false);
    expect([readers.requiredMode(0).mode, readers.wantsPrevious("shared", 0)]).toEqual(["events", false]);
    readers.renew("", true, 0, 10, true);
    readers.renew("", true, 0, 10, false);
    expect([readers.requiredMode(0).mode, readers.wantsPrevious("shared", 0)]).toEqual(["full", true]);
  });

  it("sends the feed to each fan-out that has asked lately, with events if it has watchers", () => {
    const readers = new FeedSubscribers("shared");
    expect(readers.subjects(0)).toEqual({ withEvents: [], withoutEvents: [] });
    const [a, b] = ["_INBOX.a.s.1", "_INBOX.b.s.1"] as const;
    expect(readers.renew(a, true, 0, 10)).toBe(true);
    expect(readers.renew(b, false, 5, 15)).toBe(true);
    expect(readers.subjects(9)).toEqual({ withEvents: [a], withoutEvents: [b] });
    expect(readers.subjects(10)).toEqual({ withEvents: [], withoutEvents: [b] });
    readers.renew(b, true, 11, 21);
    readers.renew(b, false, 12, 22);
    expect(readers.subjects(12)).toEqual({ withEvents: [b], withoutEvents: [] });
    expect(readers.subjects(21)).toEqual({ withEvents: [], withoutEvents: [b] });
  });

  it("lets fan-outs that name no subject, and too many of them, share a subject", () => {
    const readers = new FeedSubscribers("shared");
    expect(readers.renew("", true, 0, 10)).toBe(false);
    const own = Array.from({ length: 20 }, (_, at) => `_INBOX.${at}.s.1`);
    const served = own.filter((subject) => readers.renew(subject, false, 0, 10));
    expect(served.length).toBeLessThan(own.length);
    expect(served.every((subject) => readers.renew(subject, false, 1, 11))).toBe(true);
    // One of the fan-outs there has watchers.
    expect(readers.subjects(1)).toEqual({ withEvents: ["shared"], withoutEvents: served });
  });

  it("doesn't publish where only members may", () => {
    const readers = new FeedSubscribers("shared");
    expect(readers.renew("q.c.raft.1.2", true, 0, 10)).toBe(false);
    expect(readers.subjects(0)).toEqual({ withEvents: ["shared"], withoutEvents: [] });
  });
});
