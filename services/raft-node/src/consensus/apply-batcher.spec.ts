import { VirtualTime } from "@quorate/base";
import type { ApplierMessage } from "../messages/applier-messages";
import { APPLY_DELAY_MS, ApplyBatcher } from "./apply-batcher";

function apply(
  index: number,
  { type = "command", bytes = 1, isAnswered: hasResponse = false } = {},
): ApplierMessage {
  const entries = [{ index, term: 1, type, chain: 0, data: new Uint8Array(bytes) }];
  return { kind: "apply", raftTerm: 1, entries, awaited: hasResponse ? [{ index }] : [] } as never;
}

/** Entry 1 has been applied just now, and entries 2 and 3 are held. */
function holding() {
  const clock = new VirtualTime();
  const told: string[] = [];
  const tell = (message: ApplierMessage) =>
    told.push(message.kind === "apply" ? message.entries.map(({ index }) => index).join(" ") : message.kind);
  const held = new ApplyBatcher({ clock, applier: { tell } });
  for (const index of [1, 2, 3]) held.tell(apply(index));
  expect(told.splice(0)).toEqual(["1"]);
  return { clock, held, told };
}

describe("ApplyBatcher", () => {
  it("applies a stream of entries in batches, and an entry after a pause at once", () => {
    const { clock, held, told } = holding();
    clock.advance(APPLY_DELAY_MS);
    held.tell(apply(4));
    expect(told).toEqual(["2 3"]);
    clock.advance(2 * APPLY_DELAY_MS);
    held.tell(apply(5));
    expect(told).toEqual(["2 3", "4", "5"]);
  });

  it.each([
    [5, 80],
    [15, APPLY_DELAY_MS],
  ])("applies entries that come %d ms apart in a batch every %d ms", (gapMs, batchMs) => {
    const { clock, held, told } = holding();
    for (let index = 4; index < 4 + 2400 / gapMs; index += 1) {
      clock.advance(gapMs);
      held.tell(apply(index));
    }
    expect(Math.abs(told.length - 2400 / batchMs)).toBeLessThanOrEqual(4);
  });

  it.each<[string, ApplierMessage, string[]]>([
    ["a read", { kind: "read" } as never, ["2 3", "read"]],
    ["a request for history", { kind: "history" } as never, ["2 3", "history"]],
    ["an entry that a client waits for", apply(4, { isAnswered: true }), ["2 3", "4"]],
    ["a change of the members", apply(4, { type: "configuration" }), ["2 3", "4"]],
    ["a large entry", apply(4, { bytes: 1 << 20 }), ["2 3 4"]],
    ["an entry that is handed over again", apply(2), ["2 3"]],
  ])("ends the wait for %s", (_, message, expected) => {
    const { held, told } = holding();
    held.tell(message);
    expect(told).toEqual(expected);
  });

  it("holds no entry that an earlier read waits for", () => {
    const { held, told } = holding();
    held.tell({ kind: "read", minIndex: 5 } as never);
    for (const index of [4, 5, 6]) held.tell(apply(index));
    expect(told).toEqual(["2 3", "read", "4", "5"]);
  });

  it("holds nothing while watchers want events", () => {
    const { held, told } = holding();
    held.tell({ kind: "feed", mode: "full" });
    held.tell(apply(4));
    expect(told.at(-1)).toBe("4");
    held.tell({ kind: "feed", mode: "bare" });
    held.tell(apply(5));
    expect(told).toEqual(["2 3", "feed", "4", "feed"]);
    held.stop();
    expect(told.at(-1)).toBe("5");
  });
});
