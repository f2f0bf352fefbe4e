import { VirtualTime } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import { RETAIN_IDLE_MS, RETAIN_MS_MAX, RetainedHistory } from "./retained-history";

/** Keeps a batch that begins at revision 11, and one that begins at 21, after a compaction. */
function twoBatches() {
  const time = new VirtualTime();
  const kept = new RetainedHistory(time);
  kept.retain({ revision: 10 as Revision, compactRevision: 5 as Revision });
  kept.retain({ revision: 20 as Revision, compactRevision: 15 as Revision });
  const readFor = (durationMs: number, revision: number): void => {
    for (let passed = 0; passed < durationMs; passed += RETAIN_IDLE_MS / 2) {
      kept.read(revision as Revision);
      time.advance(RETAIN_IDLE_MS / 2);
    }
  };
  return { time, kept, readFor };
}

describe("RetainedHistory", () => {
  it("frees a batch that the watchers have passed, while they read a later one", () => {
    const { kept, readFor } = twoBatches();
    readFor(RETAIN_IDLE_MS, 21);
    expect(kept.compactRevision).toBe(15);
  });

  it("keeps a batch that a watcher has not reached yet", () => {
    const { kept, readFor } = twoBatches();
    readFor(3 * RETAIN_IDLE_MS, 20);
    expect(kept.compactRevision).toBe(5);
    readFor(3 * RETAIN_IDLE_MS, 21);
    expect(kept.read(21 as Revision)).toBe(15);
  });

  it("frees everything when nobody reads", () => {
    const { time, kept } = twoBatches();
    time.advance(RETAIN_IDLE_MS);
    expect(kept.compactRevision).toBeUndefined();
  });

  it("frees everything at the time limit, although a watcher still reads", () => {
    const { kept, readFor } = twoBatches();
    readFor(RETAIN_MS_MAX, 11);
    expect(kept.compactRevision).toBeUndefined();
  });
});
