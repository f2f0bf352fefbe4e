import { VirtualTime } from "@quorate/base";
import { RequestThrottle } from "./request-throttle";

function start(waitMsMax?: number) {
  const time = new VirtualTime();
  const line = new RequestThrottle(time, waitMsMax);
  const ends: (() => void)[] = [];
  for (let count = 0; count < 20_000; count += 1) line.whenFree(() => ends.push(line.take()));
  return { time, ends };
}

describe("RequestThrottle", () => {
  it("sends the next request for each one that has ended", () => {
    const { ends } = start();
    expect(ends).toHaveLength(128);
    ends[5]!();
    expect(ends).toHaveLength(129);
  });

  it("lets no request wait longer than it may, also if none is answered", () => {
    const { time, ends } = start(1000);
    time.advance(990);
    expect(ends.length).toBeLessThan(3000);
    time.advance(10);
    expect(ends).toHaveLength(20_000);
  });
});
