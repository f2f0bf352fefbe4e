import { seededPrng, VirtualTime } from "@quorate/base";
import { parseClusterName } from "@quorate/protocol";
import { encodeLeaderNotice, Subjects } from "@quorate/wire";
import { MemoryNetwork } from "../../../../libs/transport/testing/memory-network";
import { collectNotices } from "./query-leader";

describe("the notices that decide about a member's data", () => {
  it("are only answers, because gateways and backup agents may publish on the common subject", async () => {
    const clock = new VirtualTime();
    const subjects = new Subjects(parseClusterName("c"));
    const network = new MemoryNetwork({}, { clock, scheduler: clock, prng: seededPrng(1) });
    for (const sender of [1n, 2n, 3n]) {
      const transport = network.connect(`p${sender}`);
      const notice = encodeLeaderNotice({ sender, term: 1, leader: sender } as never);
      transport.subscribe(subjects.leader, ({ payload, reply = subjects.leader }) => {
        if (payload.length === 0) transport.publish(sender === 3n ? subjects.leader : reply, notice);
      });
    }
    const notices = collectNotices({ transport: network.connect("member"), subjects, clock });
    for (let steps = 0; steps < 10; steps += 1) {
      clock.advance(100);
      await new Promise(setImmediate);
    }
    expect((await notices).map(({ sender }) => sender).sort()).toEqual([1n, 2n]);
  });
});
