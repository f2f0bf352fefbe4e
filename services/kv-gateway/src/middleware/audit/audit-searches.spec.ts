import type { AuditQuery } from "./audit-query";
import { AuditSearches } from "./audit-searches";

describe("AuditSearches", () => {
  it("fails a search once if its thread can't be started", () => {
    const searches = new AuditSearches(() => {
      throw new Error("EAGAIN");
    }, "audit.log");
    const done = jest.fn();
    searches.run({ limit: 1 } satisfies AuditQuery, done);
    searches.close();
    expect(done.mock.calls).toEqual([["EAGAIN"]]);
  });
});
