import type { BackupChain } from "@quorate/backup";
import { ProgressLine } from "../../terminal/progress-line";

/** A progress line that shows how many database rows have been read from the backups during a restore. */
export class RowProgress implements Disposable {
  readonly #progressLine = new ProgressLine(process.stderr, "rows");
  readonly #totalRowCount: number;

  constructor({ chain }: BackupChain) {
    this.#totalRowCount = chain.reduce((sum, { rows }) => sum + rows, 0);
  }

  /** Shows that this many rows have been restored so far. */
  readonly progress = (restoredRowCount: number): void =>
    this.#progressLine.set("restored", restoredRowCount, this.#totalRowCount);

  /** Ends the progress line. Call this before printing anything else. */
  end(): void {
    this.#progressLine.end();
  }

  [Symbol.dispose](): void {
    this.end();
  }
}
