import { createHash } from "node:crypto";
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { repositoryRoot } from "../../../harness/repository";

const CORPUS = join(repositoryRoot, "tests/faults/fuzz/corpus");

export interface CorpusInput {
  /** `seed-NN` is an input to start with. `failed-HASH` was a failure once. */
  readonly name: string;
  readonly input: Uint8Array;
}

/** The inputs of the target `name` in the repository. */
export function corpusOf(name: string): readonly CorpusInput[] {
  const directory = join(CORPUS, name);
  if (!existsSync(directory)) return [];
  return readdirSync(directory)
    .filter((file) => file.startsWith("seed-") || file.startsWith("failed-"))
    .sort()
    .map((file) => ({ name: file, input: new Uint8Array(readFileSync(join(directory, file))) }));
}

/**
 * Saves `input`.
 *
 * @returns The path of its file, relative to the repository.
 */
export function keepFailed(name: string, input: Uint8Array): string {
  const hash = createHash("sha256").update(input).digest("hex").slice(0, 12);
  const file = join("tests/faults/fuzz/corpus", name, `failed-${hash}`);
  mkdirSync(join(CORPUS, name), { recursive: true });
  writeFileSync(join(repositoryRoot, file), input);
  return file;
}
