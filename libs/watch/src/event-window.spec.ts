import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import type { Revision } from "@quorate/mvcc";
import { EventWindow } from "./event-window";
import type { WatchEvent } from "./types";

async function collectGarbage(): Promise<void> {
  await new Promise(setImmediate); // a new WeakRef holds its target until the end of the turn
  setFlagsFromString("--expose-gc");
  runInNewContext("gc()");
  setFlagsFromString("--no-expose-gc");
}

describe("EventWindow", () => {
  it.each([
    [199, [199, 200]],
    [300, []],
  ])("drops the events before revision %i", (revision, left) => {
    const window = new EventWindow(Infinity, 0 as Revision);
    for (let at = 1; at <= 200; at += 1) {
      const main = at as Revision;
      window.append([{ kind: "put", main, key: "k", bytes: new Uint8Array(1), headBytes: 0 }], main);
    }
    window.dropBefore(revision as Revision);
    expect(window.readFrom(window.start, 0 as Revision, 200).events.map(({ main }) => main)).toEqual(left);
  });

  it("keeps few of the large events that it has dropped in memory", async () => {
    const window = new EventWindow(1_000_000, 0 as Revision);
    const events = Array.from({ length: 100 }, (_, at) => {
      const main = (at + 1) as Revision;
      const event: WatchEvent = { kind: "put", main, key: "k", bytes: new Uint8Array(100_000), headBytes: 0 };
      window.append([event], main);
      return new WeakRef(event);
    });
    await collectGarbage();
    expect(events.filter((event) => event.deref() !== undefined).length).toBeLessThan(20);
    expect(window.readFrom(window.start, 0 as Revision, 100).events).toHaveLength(9);
  });
});
