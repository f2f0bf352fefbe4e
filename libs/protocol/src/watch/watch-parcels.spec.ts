import { isParcel } from "@quorate/base";
import { packDelivery } from "./watch-parcels";
import type { WatchDeliveryMessage } from "./watch-stream";

const event = (bytes: number, batchBytes: number) => new Uint8Array(batchBytes).subarray(0, bytes);

describe("packDelivery", () => {
  it.each([
    ["shares a small event of a small batch", [event(100, 32_768)], true],
    ["shares an event that fills a large batch", [event(999_000, 1_000_000)], true],
    ["copies a small event of a large batch", [event(100, 1_000_000)], false],
    ["copies small events of many batches", [1, 2, 3].map(() => event(100, 32_768)), false],
  ])("%s", (_, events, isShared) => {
    const items = [{ kind: "events", watchers: [1], revision: 2, next: 3, events }];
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
