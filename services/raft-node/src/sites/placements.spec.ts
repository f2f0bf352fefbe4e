import type { MemberId } from "@quorate/raft";
import { Placements } from "./placements";

const [A, B, C] = [0xan, 0xbn, 0xcn] as [MemberId, MemberId, MemberId];
const placed = (id: MemberId, site?: string, leaderPriority = 1): Placements =>
  new Placements(id, { site, leaderPriority });
const tell = (from: Placements, to: Placements, now: number): void =>
  to.receiveAnnouncement(from.takeAnnouncement(1, now)!, now);

describe("Placements", () => {
  it("send nothing without sites and priorities, not even after move-leader", () => {
    const plain = placed(A);
    plain.choose({ id: B, term: 2 });
    expect(plain.takeAnnouncement(1, 0)).toBeUndefined();
  });

  it("pass on the site of a member that is down, but let its priority end", () => {
    const [b, c] = [placed(B, "west"), placed(C)];
    tell(placed(A, "east", 5), b, 0);
    tell(b, c, 0);
    expect([c.siteOf(A), b.priorityOf(A, 9999), b.priorityOf(A, 10_000)]).toEqual(["east", 5, 1]);
  });

  it("forget the site of a member that was started again without it", () => {
    const [again, b] = [placed(A), placed(B, "west")];
    tell(placed(A, "east"), b, 0);
    tell(b, again, 0);
    tell(again, b, 0);
    expect([b.sites, again.takeAnnouncement(1, 60_000)]).toEqual([{ b: "west" }, undefined]);
  });
});
