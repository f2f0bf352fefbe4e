import { seededPrng, VirtualTime } from "@quorate/base";
import { parseClusterName } from "@quorate/protocol";
import type { MemberId } from "@quorate/raft";
import { MemoryNetwork } from "../../../../libs/transport/testing/memory-network";
import { MetricRegistry } from "@quorate/telemetry";
import { Subjects } from "@quorate/wire";
import { RoundTripProber } from "./round-trip-prober";

const [self, other] = [0xa1n, 0xb2n] as [MemberId, MemberId];

describe("RoundTripProber", () => {
  it("asks an answering member now and then, a silent member all the time, and doesn't list a removed member", () => {
    const time = new VirtualTime();
    const network = new MemoryNetwork({}, { clock: time, scheduler: time, prng: seededPrng(1) });
    const subjects = new Subjects(parseClusterName("c"));
    const registry = new MetricRegistry();
    const members = [{ id: self }, { id: other }];
    const trips = new RoundTripProber(
      { memberId: self, everyMs: 30_000, responseTimeoutMs: 2000 },
      {
        transport: network.connect("a1"),
        subjects,
        clock: time,
        members: () => members,
      },
    );
    trips.registerIn(registry);
    const asked = (): string | undefined => /_count\{To="b2"\} (\d+)/.exec(registry.text())?.[1];

    time.advance(7000);
    expect([trips.responsiveIds, trips.failuresTo("b2"), asked()]).toEqual([[], 3, "0"]);

    const peer = network.connect("b2");
    peer.subscribe(subjects.node(other, "maintenance"), ({ reply }) =>
      peer.publish(reply!, new Uint8Array(1)),
    );
    time.advance(60_000);
    expect([trips.responsiveIds, trips.failuresTo("b2"), asked()]).toEqual([["b2"], 3, "2"]);

    members.pop();
    expect(trips.responsiveIds).toEqual([]);
    trips[Symbol.dispose]();
  });
});
