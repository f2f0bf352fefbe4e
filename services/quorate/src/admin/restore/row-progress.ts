import type { BackupChain } from "@quorate/backup";
import { ProgressLine } from "../../terminal/progress-line";

/** Shows how many rows of a restore point's backups have been read. */
export class RowProgress implements Disposable {
  readonly #line = new ProgressLine(process.stderr, "rows");
  readonly #total: number;

  constructor({ chain }: BackupChain) {
    this.#total = chain.reduce((sum, { rows }) => sum + rows, 0);
  }

  readonly progress = (rows: number): void => this.#line.set("restored", rows, this.#total);

  /** Ends the progress line. Call this before printing anything else. */
  end(): void {
    this.#line.end();
  }

  [Symbol.dispose](): void {
    this.end();
  }
}
