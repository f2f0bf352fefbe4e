import { isParcel } from "@quorate/base";
import { packDelivery } from "./watch-parcels";
import type { WatchDeliveryMessage } from "./watch-stream";

const event = (bytes: number, batchBytes: number) => new Uint8Array(batchBytes).subarray(0, bytes);

/** Cuts a batch into events of 10,000 bytes. */
function cut(batchBytes: number): Uint8Array[] {
  const batch = new Uint8Array(batchBytes);
  return Array.from({ length: batchBytes / 10_000 }, (_, at) =>
    batch.subarray(at * 10_000, (at + 1) * 10_000),
  );
}

describe("packDelivery", () => {
  it.each([
    ["shares a small event of a small batch", [[event(100, 32_768)]], true],
    ["shares an event that fills a large batch", [[event(999_000, 1_000_000)]], true],
    ["shares the items that fill a large batch together", cut(200_000).map((one) => [one]), true],
    ["copies a small event of a large batch", [[event(100, 1_000_000)]], false],
    ["copies such an event also if many items have it", Array(20).fill([event(10_000, 200_000)]), false],
    ["copies small events of many batches", [[1, 2, 3].map(() => event(100, 32_768))], false],
  ])("%s", (_, eventsOfItems: readonly Uint8Array[][], isShared) => {
    const items = eventsOfItems.map((events) => ({
      kind: "events",
      watchers: [1],
      revision: 2,
      next: 3,
      events,
    }));
    const delivery = { stream: 1n, sequence: 1, commands: 1, items, revision: 2, behind: [] };
    const message = {
      kind: "delivery",
      source: 1n,
      origin: { clusterId: 1n, memberId: 1n, term: 1, authVersion: 2 },
      delivery,
    };
    expect(isParcel(packDelivery(message as unknown as WatchDeliveryMessage))).toBe(isShared);
  });
});
