import { seededPrng, VirtualTime } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import { parseClusterName } from "@quorate/protocol";
import { MemoryNetwork } from "../../../../libs/transport/testing/memory-network";
import type { SourceId } from "@quorate/watch";
import { encodePublisherElectionResponse, Subjects } from "@quorate/wire";
import type { PublisherElectionMessage } from "./event-publisher";
import type { MemberId } from "../feed/node-directory";
import { PublisherCandidate } from "./publisher-candidate";

const HOLD_MS = 3000;
const source = 7n as SourceId;
const leader = 1n as MemberId;

/** A candidate, and a leader that answers it after `respondAfterMs`, or never. */
class Bench {
  readonly time = new VirtualTime();
  readonly told: { readonly at: number; readonly held: boolean }[] = [];
  respondAfterMs: number | undefined = 0;
  holder = source;

  constructor() {
    const network = new MemoryNetwork({}, { clock: this.time, scheduler: this.time, prng: seededPrng(1) });
    const subjects = new Subjects(parseClusterName("test"));
    const node = network.connect("node");
    node.subscribe(subjects.node(leader, "seat"), ({ reply }) => {
      if (this.respondAfterMs === undefined) return;
      const response = encodePublisherElectionResponse({ holder: this.holder, published: 4 as Revision });
      this.time.setTimer(this.respondAfterMs, () => node.publish(reply!, response));
    });
    new PublisherCandidate(
      { source, renewMs: 1000, responseTimeoutMs: 1000, leaseMs: HOLD_MS },
      {
        transport: network.connect("fanout"),
        subjects,
        clock: this.time,
        leader: () => leader,
        findLeader: () => undefined,
        published: () => 0 as Revision,
        fanout: {
          tell: ({ isElected: held }: PublisherElectionMessage) =>
            void this.told.push({ at: this.time.now(), held }),
        },
      },
    );
  }

  /** The time at which it was told that it is not the publisher. */
  get lostAt(): number | undefined {
    return this.told.find(({ held }) => !held)?.at;
  }
}

describe("PublisherCandidate", () => {
  it("stays the publisher while the leader answers, however late", () => {
    const bench = new Bench();
    bench.respondAfterMs = 900;
    bench.time.advance(20_000);
    expect(bench.told.length).toBeGreaterThan(15);
    expect(bench.lostAt).toBeUndefined();
  });

  it("stops publishing a fixed time after its last request, not after the response", () => {
    const bench = new Bench();
    bench.respondAfterMs = 900; // asked at 0, answered at 900
    bench.time.advance(950);
    bench.respondAfterMs = undefined;
    bench.time.advance(10_000);
    // Each second it sees that its last request was not answered. If the time counted from the last response,
    // it would go on until 4000.
    expect(bench.lostAt).toBe(HOLD_MS);
  });

  it("stops publishing at once when the leader names another fan-out", () => {
    const bench = new Bench();
    bench.time.advance(100);
    bench.holder = 8n as SourceId;
    bench.time.advance(1000);
    expect(bench.lostAt).toBe(1000);
  });
});
