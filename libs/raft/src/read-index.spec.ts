import { ReadIndexQueue } from "./read-index";
import type { LogIndex, MemberId } from "./types";

const at = (index: number): LogIndex => index as LogIndex;

describe("ReadIndexQueue", () => {
  it("is not confirmed by a round that was sent before the read", () => {
    const queue = new ReadIndexQueue(10);
    queue.addLocal(1);
    queue.begin(5, at(7));
    expect(queue.confirm(4)).toBeUndefined();
    expect(queue.confirm(6)).toMatchObject({ index: 7, reads: { local: [1] } });
  });

  it("lets reads that arrive during a round wait for the next", () => {
    const queue = new ReadIndexQueue(10);
    queue.addLocal(1);
    queue.begin(1, at(7));
    queue.addPeer({ member: 2n as MemberId, id: 9 });
    expect(queue.needsRound).toBe(false);
    expect(queue.confirm(1)?.reads).toEqual({ local: [1], peers: [] });
    expect(queue.needsRound).toBe(true);
  });

  it("counts waiting reads and those of the current round against its limit, and returns all of them when drained", () => {
    const queue = new ReadIndexQueue(2);
    queue.addLocal(1);
    queue.begin(1, at(7));
    expect([queue.addLocal(2), queue.addLocal(3)]).toEqual([true, false]);
    expect(queue.drain()).toEqual({ local: [1, 2], peers: [] });
    expect(queue.pending).toBe(0);
  });
});
