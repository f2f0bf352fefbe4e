import type { Configuration, MemberId } from "@quorate/raft";
import { RemovalHandshake } from "./removal-handshake";

const id = (number: number): MemberId => BigInt(number) as MemberId;
const without: Configuration = { incoming: [2, 3, 4].map(id), outgoing: [], learners: [id(5)] };

function build() {
  const asked: MemberId[] = [];
  const reasons: string[] = [];
  const handshake = new RemovalHandshake(
    { memberId: id(1) },
    { queryRemoval: (member) => asked.push(member), retire: (why) => reasons.push(why) },
  );
  return { handshake, asked, reasons };
}

describe("RemovalHandshake", () => {
  it("waits until a majority of the others has applied the removal, and asks them until then", () => {
    const { handshake, asked, reasons } = build();
    handshake.configurationApplied(without, true);
    expect(asked.splice(0)).toEqual([2n, 3n, 4n]);
    handshake.confirm(id(2));
    handshake.confirm(id(2));
    handshake.confirm(id(5)); // a learner has no vote
    expect(reasons).toEqual([]);
    handshake.tick();
    expect(asked.splice(0)).toEqual([3n, 4n]);
    handshake.confirm(id(4));
    expect(reasons).toHaveLength(1);
    handshake.confirm(id(3));
    handshake.tick();
    expect(reasons).toHaveLength(1);
    expect(asked).toEqual([]);
  });

  it("asks nobody while it is a member", () => {
    const { handshake, asked } = build();
    handshake.configurationApplied({ ...without, incoming: [1, 2, 3].map(id) }, false);
    handshake.tick();
    expect(asked).toEqual([]);
  });

  it("retires when a majority says so, even if it missed its own removal", () => {
    const { handshake, reasons } = build();
    handshake.configurationApplied({ ...without, incoming: [1, 2, 3].map(id) }, false);
    handshake.confirm(id(2));
    expect(reasons).toEqual([]);
    handshake.confirm(id(3));
    expect(reasons).toHaveLength(1);
  });
});
