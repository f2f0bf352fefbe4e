import { PREFETCH_BYTES, StreamingSlots } from "./streaming-slots";

describe("StreamingSlots", () => {
  it("leaves half of the places to other connections, and passes a free one on", () => {
    const passing = new StreamingSlots(4 * PREFETCH_BYTES);
    const places: { name: string; release(): void }[] = [];
    for (const name of ["a1", "a2", "a3", "b1", "c1", "d1"])
      passing.acquire(["host", name[0]!], (place) => places.push({ name, ...place }));
    const admitted = (): string => places.map(({ name }) => name).join(" ");
    expect([admitted(), passing.hasWaiting]).toEqual(["a1 a2 b1 c1", true]);
    places[0]!.release();
    places[2]!.release();
    expect([admitted(), passing.hasWaiting]).toEqual(["a1 a2 b1 c1 d1 a3", false]);
  });
});
