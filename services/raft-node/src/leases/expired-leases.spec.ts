import type { LeaseId } from "@quorate/lease";
import type { Revision } from "@quorate/mvcc";
import type { AppliedPosition, LeaseChange } from "@quorate/state-machine";
import { ExpiredLeases } from "./expired-leases";

const at = (index: number): AppliedPosition => ({ index }) as AppliedPosition;
const expired = (id: number): LeaseChange => ({
  kind: "ended",
  id: BigInt(id) as LeaseId,
  sequence: 1,
  expiredAt: (100 + id) as Revision,
});

describe("ExpiredLeases", () => {
  it("returns the leases that expired after an entry, but not those that were revoked", () => {
    const leases = new ExpiredLeases();
    leases.applied(at(7), [expired(1), { kind: "ended", id: 2n as LeaseId, sequence: 1 }]);
    leases.applied(at(9), [expired(3)]);
    expect(leases.expiredAfter(0)).toEqual({
      leases: [
        { id: 1n, revision: 101, index: 7 },
        { id: 3n, revision: 103, index: 9 },
      ],
      forgottenUpTo: 0,
    });
    expect(leases.expiredAfter(7).leases.map(({ id }) => id)).toEqual([3n]);
  });

  it("says up to where it has forgotten them", () => {
    const leases = new ExpiredLeases();
    for (let index = 1; index <= 10_001; index += 1) leases.applied(at(index), [expired(index)]);
    const { leases: left, forgottenUpTo } = leases.expiredAfter(0);
    expect([left[0]!.index, left.length, forgottenUpTo]).toEqual([5002, 5000, 5001]);
  });
});
