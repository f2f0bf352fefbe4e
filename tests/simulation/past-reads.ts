import { binaryString } from "@quorate/base";
import type { RangeRequest, Revision } from "@quorate/mvcc";
import type { StateMachine } from "@quorate/state-machine";
import type { Change } from "../consistency/checkers/history";
import { HistoryViolation } from "../consistency/checkers/violation";

const EVERYTHING: Omit<RangeRequest, "revision"> = {
  key: Uint8Array.of(0),
  rangeEnd: Uint8Array.of(0),
  limit: 0,
  sortOrder: "none",
  sortTarget: "key",
  serializable: true,
  keysOnly: false,
  countOnly: false,
  minModRevision: 0 as Revision,
  maxModRevision: 0 as Revision,
  minCreateRevision: 0 as Revision,
  maxCreateRevision: 0 as Revision,
};

/**
 * Checks reads of old revisions. At a revision that is kept, a read must return the result of `log` up to
 * there. Below the compact revision, it must be refused.
 *
 * @throws {HistoryViolation}
 */
export function expectPast(store: StateMachine, log: readonly Change[], revisions: readonly number[]): void {
  const { compactRevision } = store.position;
  for (const revision of revisions.filter((candidate) => candidate > 0)) {
    const outcome = store.read({ kind: "range", request: { ...EVERYTHING, revision: revision as Revision } });
    const read = outcome.ok
      ? outcome.kind === "range" &&
        formatContents(outcome.response.kvs.map(({ key, value }) => [binaryString(key), binaryString(value)]))
      : outcome.error.code;
    const expected =
      revision < compactRevision ? "compacted" : formatContents([...contentsAt(log, revision)]);
    if (read !== expected)
      throw new HistoryViolation(`revision ${revision} is read as ${String(read)}, but was ${expected}`);
  }
}

function contentsAt(log: readonly Change[], revision: number): Map<string, string> {
  const contents = new Map<string, string>();
  for (const { revision: changeRevision, key, value } of log) {
    if (changeRevision > revision) break;
    if (value === undefined) contents.delete(key);
    else contents.set(key, value);
  }
  return contents;
}

function formatContents(contents: readonly (readonly [key: string, value: string])[]): string {
  return JSON.stringify([...contents].sort(([a], [b]) => (a < b ? -1 : 1)));
}
