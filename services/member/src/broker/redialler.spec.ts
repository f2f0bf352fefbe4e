import { VirtualTime } from "@quorate/base";
import type { MemberId } from "@quorate/raft";
import { Redialler } from "./redialler";

/** Returns the seconds of one minute in which member 2 is dialled anew. */
function redialsOf(peerUrls: readonly string[], { isAbsent = true, unreached = ["2"] } = {}): number[] {
  const time = new VirtualTime();
  const seconds: number[] = [];
  using _redialler = new Redialler({
    members: () => peerUrls.map((url, at) => ({ id: BigInt(at + 1) as MemberId, peerUrls: [url] })),
    unreachableIds: () => unreached,
    probe: (_member, settled) => settled(isAbsent),
    redial: (urls) => urls.join() === peerUrls[1] && seconds.push(time.now() / 1000),
    clock: time,
  });
  time.advance(60_000);
  return seconds;
}

describe("Redialler", () => {
  const named = ["http://a:2380", "http://b:2380"];

  it("dials the name of an absent member less and less often", () => {
    expect(redialsOf(named)).toEqual([2, 4, 8, 16, 32, 48]);
  });

  it("leaves alone a member that answers, is only busy, has no name, or has a successor at its name", () => {
    expect(redialsOf(named, { unreached: [] })).toEqual([]);
    expect(redialsOf(named, { isAbsent: false })).toEqual([]);
    expect(redialsOf(["http://a:2380", "http://[fe80::2%25eth0]:2380"])).toEqual([]);
    expect(redialsOf([...named, "http://b:2380"])).toEqual([]);
  });
});
