import type { Change } from "../../consistency/checkers/history";
import { HistoryViolation } from "../../consistency/checkers/violation";

interface Write {
  readonly key: string;
  readonly name: string;
  /**
   * The step at which the put was called. Calls and their ends share one counter, because many happen at the
   * same time.
   */
  readonly calledStep: number;
  endedStep: number;
  outcome: "pending" | "ok" | "definite" | "unknown";
}

/** The puts of one client. Each value begins with a name that no other has. */
export class WriteLedger {
  readonly #writes: Write[] = [];
  #steps = 0;

  count(outcome: Write["outcome"]): number {
    return this.#writes.filter((write) => write.outcome === outcome).length;
  }

  /** Records a put that has just been called, and later its outcome. */
  record<T>(key: string, name: string, put: Promise<T>): Promise<T> {
    const write: Write = { key, name, calledStep: ++this.#steps, endedStep: Infinity, outcome: "pending" };
    this.#writes.push(write);
    const end = (outcome: Write["outcome"]): void => {
      write.outcome = outcome;
      write.endedStep = ++this.#steps;
    };
    put.then(
      () => end("ok"),
      ({ outcome }) => end(outcome),
    );
    return put;
  }

  /**
   * @param log All changes of the store.
   * @throws {HistoryViolation}
   */
  check(log: readonly Change[]): void {
    const revisions = new Map(log.map(({ value = "", revision }) => [value.split(" ", 1)[0], revision]));
    const revisionOf = ({ name }: Write): number | undefined => revisions.get(name);
    const acknowledged = this.#writes.filter(({ outcome }) => outcome === "ok");
    const lastOfKey = new Map<string, Write>();
    for (const write of this.#writes) {
      const revision = revisionOf(write);
      if (write.outcome === (revision === undefined ? "ok" : "definite"))
        throw new HistoryViolation(`${write.name} is wrongly reported as ${write.outcome}`);
      if (revision === undefined) continue;
      const overwritten =
        write.outcome === "unknown" &&
        acknowledged.find((later) => later.calledStep > write.endedStep && revisionOf(later)! < revision);
      if (overwritten)
        throw new HistoryViolation(`the failed ${write.name} takes effect after ${overwritten.name}`);
      const earlier = lastOfKey.get(write.key);
      if (earlier !== undefined && revisionOf(earlier)! > revision)
        throw new HistoryViolation(`${write.name} passes ${earlier.name}, an earlier write of ${write.key}`);
      lastOfKey.set(write.key, write);
    }
  }
}
