import { VirtualTime } from "@quorate/base";
import { adaptHeapGrowth } from "./heap-growth";
import { measureQuietTime } from "./quiet-time";

function build() {
  const clock = new VirtualTime();
  const percents: number[] = [];
  let usedMs = 5000;
  const quietMs = measureQuietTime(clock, () => usedMs);
  adaptHeapGrowth({ clock, quietMs, setGrowthPercent: (one) => percents.push(one) });
  const work = (seconds: number, share: number) => {
    for (let second = 0; second < seconds; second += 1) {
      usedMs += share * 1000;
      clock.advance(1000);
    }
  };
  return { percents, work };
}

describe("the growth of the heaps", () => {
  it("is small under a light load, and large from the first busy second on", () => {
    const { percents, work } = build();
    work(600, 0.1);
    expect(percents).toEqual([300, 40]);
    work(1, 0.5);
    expect(percents).toEqual([300, 40, 300]);
  });

  it("stays large through short pauses between bursts", () => {
    const { percents, work } = build();
    for (let burst = 0; burst < 10; burst += 1) {
      work(1, 1);
      work(50, 0.02);
    }
    expect(percents).toEqual([300]);
  });
});
