import { VirtualTime } from "@quorate/base";
import type { NodeStatus } from "@quorate/wire";
import type { LeaderTracker } from "../../routing/leader-tracker";
import type { LeaderTerm, LeaderReport } from "../../routing/leader-view";
import type { NodeQueries } from "../../routing/node-queries";
import { LeaderProbe } from "./leader-probe";

const leaderAt = (member: bigint, term: number): LeaderTerm => ({ member, term }) as unknown as LeaderTerm;

/** A probe whose requests are answered by the test. */
class Bench {
  readonly time = new VirtualTime();
  readonly doubted: LeaderTerm[] = [];
  readonly learned: LeaderReport[] = [];
  readonly asked: { readonly at: number; readonly respond: (status: NodeStatus | undefined) => void }[] = [];
  readonly tracker = {
    leader: leaderAt(1n, 5),
    suspect: (suspect: LeaderTerm) => void this.doubted.push(suspect),
    learn: (belief: LeaderReport) => void this.learned.push(belief),
  };
  readonly probe: LeaderProbe;

  constructor() {
    this.probe = new LeaderProbe(1000, {
      clock: this.time,
      tracker: this.tracker as unknown as LeaderTracker,
      queries: {
        status: (_member: bigint, _timeoutMs: number, respond: (status: NodeStatus | undefined) => void) =>
          void this.asked.push({ at: this.time.now(), respond }),
      } as unknown as NodeQueries,
    });
  }
}

describe("LeaderProbe", () => {
  it("doubts the leader that it asked, even if another one leads by then", () => {
    const bench = new Bench();
    bench.probe.acquire();
    bench.time.advance(1500);
    bench.tracker.leader = leaderAt(2n, 6);
    bench.asked[0]!.respond(undefined);
    expect(bench.doubted).toEqual([leaderAt(1n, 5)]);
  });

  it("sends one request in each interval, even if responses are late", () => {
    const bench = new Bench();
    bench.probe.acquire();
    for (let times = 0; times < 3; times += 1) {
      bench.time.advance(1900);
      bench.asked.at(-1)!.respond({ memberId: 1n, term: 5, leader: 1n } as unknown as NodeStatus);
    }
    expect(bench.asked.map(({ at }) => at)).toEqual([1000, 2000, 3000, 4000, 5000]);
    expect(bench.learned.at(-1)).toEqual({ sender: 1n, term: 5, leader: 1n });
  });

  it("sends no requests without users", () => {
    const bench = new Bench();
    bench.probe.acquire();
    bench.probe.acquire();
    bench.probe.release();
    bench.time.advance(1000);
    bench.probe.release();
    bench.time.advance(10_000);
    expect(bench.asked.length).toBe(1);
  });
});
