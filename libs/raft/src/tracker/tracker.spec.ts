import { logIndex, member } from "../../testing/lone-member";
import { Tracker } from "./tracker";

const voters = (...ids: number[]) => ({ incoming: ids.map(member), outgoing: [], learners: [] });
const tracker = (): Tracker =>
  new Tracker(
    member(1),
    voters(1, 2, 3, 4),
    { messagesMax: 9, bytesMax: 100, pacedBytesMin: 10 },
    logIndex(9),
  );

describe("Tracker", () => {
  it("names the voter with the longest log, unless that needs a snapshot", () => {
    const one = tracker();
    for (const id of [2, 3, 4]) one.peer(member(id))!.accepted(logIndex(id));
    one.peer(member(4))!.needSnapshot(1, logIndex(9));
    expect(one.mostCaughtUpVoter()).toBe(3n);
  });

  it("keeps a removed member that is added again before it has left", () => {
    const one = tracker();
    one.reconfigure(voters(1, 2, 3), logIndex(9), 0, 5);
    one.reconfigure(voters(1, 2, 3, 4), logIndex(9), 0, 5);
    one.tick(5);
    expect([...one.members.keys()]).toEqual([2n, 3n, 4n]);
  });
});
