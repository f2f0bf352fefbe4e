import { VirtualTime } from "@quorate/base";
import type { LeaseId } from "@quorate/lease";
import type { Revision } from "@quorate/mvcc";
import type { ExpiredLeaseList } from "@quorate/wire";
import { memberId } from "../../../testing/routing-harness";
import type { NewEntry } from "./audit-log";
import { LeaseExpiries } from "./lease-expiries";

const expired = (id: number, index: number): ExpiredLeaseList["leases"][number] => ({
  id: BigInt(id) as LeaseId,
  revision: (index * 2) as Revision,
  index,
});

describe("the audit of expired leases", () => {
  it("asks for those that it has not recorded, and says if the member has forgotten some", () => {
    const time = new VirtualTime();
    const responses: (ExpiredLeaseList | undefined)[] = [
      { leases: [expired(255, 3), expired(1, 5)], forgottenUpTo: 2 },
      undefined,
      { leases: [expired(2, 9)], forgottenUpTo: 7 },
    ];
    const asked: number[] = [];
    const entries: NewEntry[] = [];
    const expiries = new LeaseExpiries(
      { record: (entry) => void entries.push(entry) },
      {
        expiredLeases: (_member, after, _timeoutMs, done) => {
          asked.push(after);
          done(responses.shift());
        },
      },
      () => memberId(1),
      time,
    );
    for (let at = 0; at < 4; at += 1) time.advance(1000);
    expiries.close();
    time.advance(10_000);
    expect(asked).toEqual([0, 5, 5, 9]);
    expect(entries).toEqual([
      { operation: "LeaseExpired", lease: "ff", revision: 6, outcome: "ok" },
      { operation: "LeaseExpired", lease: "1", revision: 10, outcome: "ok" },
      { operation: "LeaseExpired", outcome: "unknown", error: "member-has-forgotten" },
      { operation: "LeaseExpired", lease: "2", revision: 18, outcome: "ok" },
    ]);
  });
});
