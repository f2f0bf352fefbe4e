import { CLIENTS_MAX, WriteFence } from "./write-fence";

const stamp = (client: number, sequence: number, givenUp = 0, generation = 0) =>
  ({ position: 0, count: 1, after: 0, client, sequence, givenUp, generation }) as const;

describe("WriteFence", () => {
  it("refuses only the messages up to one that their own client has given up", () => {
    const fence = new WriteFence();
    expect(fence.admits(stamp(1, 9, 5))).toBe(true);
    const late = [stamp(1, 5), stamp(1, 4), stamp(1, 6), stamp(1, 7, 2), stamp(1, 5), stamp(2, 5)];
    expect(late.map((one) => fence.admits(one))).toEqual([false, false, true, true, false, true]);
  });

  it("refuses all earlier messages once it has forgotten its clients", () => {
    const fence = new WriteFence();
    for (let client = 1; client <= CLIENTS_MAX; client += 1) fence.admits(stamp(client, 2, 1));
    expect([fence.admits(stamp(1, 4, 3)), fence.admits(stamp(0, 1)), fence.generation]).toEqual([
      true,
      true,
      0,
    ]);
    expect([fence.admits(stamp(0, 2, 1)), fence.generation]).toEqual([false, 1]);
    expect([fence.admits(stamp(7, 1)), fence.admits(stamp(7, 3, 1, 1))]).toEqual([false, true]);
  });
});
