import { exactly, KeyValue, WatchCompactedError, type KeyRange, type WatchEvent } from "@quorate/client";
import * as fc from "fast-check";
import { historyWrites } from "./history-writes";

const UNTIL = 12;

/** The revisions of one part, how many come in a batch, and after how many of them it meets a compaction. */
const drawnPart = fc.record({
  revisions: fc.uniqueArray(fc.integer({ min: 2, max: UNTIL })).map((list) => list.toSorted((a, b) => a - b)),
  batchSize: fc.integer({ min: 1, max: 4 }),
  compactedAfter: fc.option(fc.nat(UNTIL), { freq: 2 }),
});

it("the history's parts give each write once and in order, up to the revision from which the backups go on", async () => {
  await fc.assert(
    fc.property(fc.array(drawnPart, { minLength: 1, maxLength: 4 }), async (drawn) => {
      const parts = drawn.map((_, at) => exactly(`${at}`));
      async function* pastEvents(range: KeyRange): AsyncGenerator<WatchEvent[], void> {
        const at = parts.indexOf(range);
        const { revisions, batchSize, compactedAfter } = drawn[at]!;
        const keyValue = new KeyValue({
          key: range.start,
          value: range.start,
          createRevision: 1,
          modRevision: 1,
          version: 1,
          lease: 0n,
        });
        const events = revisions
          .slice(0, compactedAfter ?? undefined)
          .map((revision) => ({ type: "put", revision, keyValue }) as WatchEvent);
        while (events.length > 0) yield await Promise.resolve(events.splice(0, batchSize));
        if (compactedAfter !== null) throw new WatchCompactedError(UNTIL);
      }
      const reading = historyWrites({ after: 1, until: UNTIL }, { parts }, { pastEvents }, () => undefined);
      const read: string[] = [];
      let step = await reading.next();
      for (; step.done !== true; step = await reading.next())
        if (step.value.kind === "writes")
          read.push(...step.value.writes.map(({ revision, key }) => `${revision} ${key}`));
      const reached = step.value?.reached ?? UNTIL;
      const expected = drawn
        .flatMap(({ revisions }, at) => revisions.map((revision) => ({ revision, at })))
        .filter(({ revision }) => revision <= reached)
        .toSorted((a, b) => a.revision - b.revision);
      expect(read).toEqual(expected.map(({ revision, at }) => `${revision} ${at}`));
    }),
    { numRuns: 500 },
  );
});
