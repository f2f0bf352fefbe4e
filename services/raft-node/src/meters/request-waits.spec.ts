import { VirtualTime } from "@quorate/base";
import { readMemberWaits } from "@quorate/wire";
import { RequestWaits, waitHistograms } from "./request-waits";

describe("RequestWaits", () => {
  it.each([
    ["a write", "write", ["synced", "committed"], { disk: 30, majority: 30, apply: 30 }],
    ["a write that followers store first", "write", ["committed", "synced"], { disk: 30, apply: 60 }],
    ["a linearizable read", "read", ["committed"], { majority: 30, read: 30 }],
    ["a serializable read", "read", [], { read: 30 }],
  ] as const)("divides the time of %s", (_what, kind, steps, expected) => {
    const clock = new VirtualTime();
    const waits = new RequestWaits(kind, undefined, { clock, waits: waitHistograms() });
    for (const step of [...steps, "end"] as const) {
      clock.advance(30);
      waits[step](undefined);
    }
    expect(readMemberWaits(waits.headers)).toEqual(expected);
  });

  it("counts a fast answer, and gives it no header", () => {
    const [clock, histograms] = [new VirtualTime(), waitHistograms()];
    const waits = new RequestWaits("read", undefined, { clock, waits: histograms });
    clock.advance(5);
    waits.end(undefined);
    expect([waits.headers, histograms.read.sum]).toEqual([undefined, 0.005]);
  });
});
