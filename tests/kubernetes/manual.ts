import { readFileSync } from "node:fs";
import { join } from "node:path";

import { repositoryRoot } from "../harness/repository";

/** Gives the scenes the commands of a README word for word, so that a mistake there fails a test. */
class Manual {
  /** The blocks of code, and the code inside sentences. */
  readonly #code: readonly string[];

  constructor(private readonly path: string) {
    const text = readFileSync(join(repositoryRoot, path), "utf8");
    this.#code = Array.from(text.matchAll(/```\w*\n([^`]+)```|`([^`]+)`/g), ([, block, inline]) =>
      (block ?? inline)!.trim(),
    );
  }

  /**
   * Returns the piece of code that is `words`, or else the only one that contains them.
   *
   * @param filled What a reader puts in place of each placeholder, in this order.
   */
  quote(words: string, filled: Readonly<Record<string, string>> = {}): string {
    const found = this.#code.includes(words) ? [words] : this.#code.filter((code) => code.includes(words));
    if (found.length !== 1) throw new Error(`${this.path} has "${words}" in ${found.length} pieces of code`);
    return Object.entries(filled).reduce(
      (code, [placeholder, value]) => code.replaceAll(placeholder, value),
      found[0]!,
    );
  }
}

export const KUBEADM_MANUAL = new Manual("infra/kubeadm/README.md");
export const CHART_MANUAL = new Manual("infra/helm/quorate/README.md");
