import { readFileSync } from "node:fs";
import { join } from "node:path";

/**
 * The checks that may catch a mutant. "simulation" runs seeds of a whole cluster. The others are specs:
 *
 * - of the Raft core: transcripts, the rules of the paper, random clusters of cores, and model checking
 *   ("search");
 * - on simulated time: scenarios ("scenes"), healing, the lifecycle ("lives"), recovery, clients and backups;
 * - rollbacks under a real Kubernetes;
 * - of one project ("unit:PROJECT"). A path after a slash selects some of its files.
 */
export type Suite = "simulation" | SpecSuite;
export type SpecSuite =
  | "transcripts"
  | "paper"
  | "core-random"
  | "search"
  | "scenes"
  | "healing"
  | "lives"
  | "recovery"
  | "client-policy"
  | "write-order"
  | "backups"
  | "kubernetes-undo"
  | `unit:${string}`;

/**
 * A deliberate bug for mutation testing, described as a text replacement. Production code knows nothing of
 * it.
 */
export interface Mutant {
  /** Unique, in kebab-case. */
  readonly name: string;
  /** The guarantee that the mutant breaks. */
  readonly breaks: string;
  /** The path of the source file, relative to the repository. */
  readonly file: string;
  /** A text that occurs exactly once in the file. */
  readonly find: string;
  readonly replace: string;
  /**
   * The checks that must catch it. "simulation" must do so with one of its first 2,000 seeds. Of specs one is
   * enough, and they run only if the simulation is left out or has failed to catch it.
   */
  readonly suites: readonly Suite[];
  /** Set if only the seeds with a witness can catch it. */
  readonly needsWitness?: true;
  /** Why the simulation can't catch it. Required exactly if `suites` lacks "simulation". */
  readonly unsimulated?: string;
}

/** The part of a mutant that a process needs to run with it. */
export type Mutation = Pick<Mutant, "file" | "find" | "replace">;

/** The environment variable with a {@link Mutation} as JSON. */
export const MUTATION_VARIABLE = "QUORATE_MUTATION";

/** The mutant doesn't fit the source any more. Change or remove it. */
export class MutantError extends Error {
  override readonly name = "MutantError";
}

/**
 * @returns The changed text of the mutant's file.
 * @throws {MutantError} `find` doesn't occur exactly once.
 */
export function mutatedSource(root: string, mutation: Mutation): string {
  return mutate(readFileSync(join(root, mutation.file), "utf8"), mutation);
}

/** @throws {MutantError} `find` doesn't occur exactly once in `source`. */
export function mutate(source: string, { file, find, replace }: Mutation): string {
  const parts = source.split(find);
  if (parts.length !== 2)
    throw new MutantError(
      `${file} has ${parts.length - 1} times, and not once, the text ${JSON.stringify(find)}`,
    );
  return parts.join(replace);
}
