import type { Cell, EventName, Topology } from "./table";

/**
 * A known fault of the product, and the findings that it explains. Any other finding in the same cell still
 * fails the drill.
 */
export interface ExpectedFailure {
  readonly fault: string;
  readonly topologies: readonly Topology[];
  readonly events: readonly EventName[];
  readonly findings: RegExp;
  /**
   * Why the cell may also pass. Without it, a cell that passes fails the drill, so that the entry gets
   * removed.
   */
  readonly dependsOn?: string;
}

export const EXPECTED_FAILURES: readonly ExpectedFailure[] = [
  {
    fault:
      "A leader needs up to 2 s to notice that its own nats-server hangs, and the election begins only then.",
    topologies: ["members", "witness", "standby"],
    events: ["silent-broker"],
    // The longest wait comes first. One of 5 s or more is not excused.
    findings: /^wait: more than 4 s after the fault: [^,]* 4\.\d s/,
    dependsOn: "the moment of the freeze between two pings, and the random election timeout",
  },
];

/**
 * Returns the findings that no expected failure explains. If there are none, it returns the expected failures
 * that did not occur.
 */
export function unexpectedResults(cell: Cell, list = EXPECTED_FAILURES): string[] {
  const expected = entriesFor(cell, list);
  const unexplained = cell.findings.filter(
    (finding) => !expected.some(({ findings }) => findings.test(finding)),
  );
  // Another failure may have ended the event before a known fault could show.
  if (unexplained.length > 0) return unexplained;
  const fixed = expected.filter((entry) => entry.dependsOn === undefined && !hasOccurred(entry, cell));
  return fixed.map(({ fault }) => `An expected failure did not occur. Remove it if it is mended: ${fault}`);
}

export function knownFaultsIn(cell: Cell): string[] {
  return entriesFor(cell, EXPECTED_FAILURES).flatMap((entry) =>
    hasOccurred(entry, cell) ? entry.fault : [],
  );
}

function entriesFor({ topology, event }: Cell, list: readonly ExpectedFailure[]): ExpectedFailure[] {
  return list.filter(({ topologies, events }) => topologies.includes(topology) && events.includes(event));
}

function hasOccurred(entry: ExpectedFailure, { findings }: Cell): boolean {
  return findings.some((finding) => entry.findings.test(finding));
}
