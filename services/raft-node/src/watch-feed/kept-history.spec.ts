import { VirtualTime } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import { KEPT_IDLE_MS, KEPT_MS_MAX, KeptHistory } from "./kept-history";

/** Keeps a batch that begins at revision 11, and one that begins at 21, after a compaction. */
function twoBatches() {
  const time = new VirtualTime();
  const kept = new KeptHistory(time);
  kept.keep({ revision: 10 as Revision, compactRevision: 5 as Revision });
  kept.keep({ revision: 20 as Revision, compactRevision: 15 as Revision });
  const readFor = (durationMs: number, revision: number): void => {
    for (let passed = 0; passed < durationMs; passed += KEPT_IDLE_MS / 2) {
      kept.read(revision as Revision);
      time.advance(KEPT_IDLE_MS / 2);
    }
  };
  return { time, kept, readFor };
}

describe("KeptHistory", () => {
  it("frees a batch that the watchers have passed, while they read a later one", () => {
    const { kept, readFor } = twoBatches();
    readFor(KEPT_IDLE_MS, 21);
    expect(kept.compactRevision).toBe(15);
  });

  it("keeps a batch that a watcher has not reached yet", () => {
    const { kept, readFor } = twoBatches();
    readFor(3 * KEPT_IDLE_MS, 20);
    expect(kept.compactRevision).toBe(5);
    readFor(3 * KEPT_IDLE_MS, 21);
    expect(kept.read(21 as Revision)).toBe(15);
  });

  it("frees everything when nobody reads", () => {
    const { time, kept } = twoBatches();
    time.advance(KEPT_IDLE_MS);
    expect(kept.compactRevision).toBeUndefined();
  });

  it("frees everything at the time limit, although a watcher still reads", () => {
    const { kept, readFor } = twoBatches();
    readFor(KEPT_MS_MAX, 11);
    expect(kept.compactRevision).toBeUndefined();
  });
});
