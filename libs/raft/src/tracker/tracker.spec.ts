import { at, member } from "../../testing/lone-member";
import { Tracker } from "./tracker";

const voters = (...ids: number[]) => ({ incoming: ids.map(member), outgoing: [], learners: [] });
const tracker = (): Tracker =>
  new Tracker(member(1), voters(1, 2, 3, 4), { messagesMax: 9, bytesMax: 100, pacedBytesMin: 10 }, at(9));

describe("Tracker", () => {
  it("names the voter with the longest log, unless that needs a snapshot", () => {
    const one = tracker();
    for (const id of [2, 3, 4]) one.peer(member(id))!.accepted(at(id));
    one.peer(member(4))!.needSnapshot(1, at(9));
    expect(one.mostCaughtUpVoter()).toBe(3n);
  });

  it("keeps a removed member that is added again before it has left", () => {
    const one = tracker();
    one.reconfigure(voters(1, 2, 3), at(9), 0, 5);
    one.reconfigure(voters(1, 2, 3, 4), at(9), 0, 5);
    one.tick(5);
    expect([...one.members.keys()]).toEqual([2n, 3n, 4n]);
  });
});
