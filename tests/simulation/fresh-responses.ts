import { isOk, isSerializable, type Operation } from "../consistency/checkers/history";
import { HistoryViolation } from "../consistency/checkers/violation";

/**
 * Checks that every response includes all revisions that any member had reached when the request was sent.
 * This is stricter than linearizability, which only includes acknowledged writes. It holds because a quorum
 * confirms each read.
 *
 * @param revisionTimes The time when the first member reached each revision, ascending.
 * @throws {HistoryViolation}
 */
export function expectFresh(operations: readonly Operation[], revisionTimes: readonly number[]): void {
  const successful = operations.filter(isOk).filter((operation) => !isSerializable(operation));
  let newest = 0;
  for (const { client, calledAt, outcome } of successful.sort((a, b) => a.calledAt - b.calledAt)) {
    while ((revisionTimes[newest + 1] ?? Infinity) < calledAt) newest += 1;
    if (outcome.revision < newest)
      throw new HistoryViolation(
        `client ${client} sent a request at ${calledAt} and got revision ${outcome.revision}, but revision ${newest} already existed`,
      );
  }
}
