/**
 * A recovery leaves a cluster of one voter, and that cluster would call itself healthy. So `quorate recover`
 * records how many voters there were, and the recovered member reports the missing ones until they are back,
 * or the operator has lowered the number.
 */
import { readFile, rm } from "node:fs/promises";
import { join } from "node:path";
import { setAlignedInterval, hasErrorCode, type Clock, type Timer } from "@quorate/base";
import { ID, parseStoredJson, tryReadJsonFile, writeJsonFile } from "@quorate/storage";
import * as z from "zod";

/**
 * The file with the expected number of voters. Files that begin with `recovery.` stay when a raft-node's data
 * are quarantined.
 */
const FILE = "recovery.voters.json";
export const VOTERS_FORMAT = 1;
const VOTERS_JSON = {
  format: VOTERS_FORMAT,
  schema: z.object({ clusterIds: z.array(ID), voters: z.int().positive() }),
};
const CHECK_MS = 1000;

/**
 * Returns how many voters the cluster had before its recovery, or `undefined` unless the cluster with this id
 * waits for voters.
 *
 * @param directory The `--data-dir`.
 */
export function readExpectedVoters(directory: string, clusterId: bigint | undefined): number | undefined {
  // eslint-disable-next-line quorate/no-blocking-calls -- at the start, or in a command
  const stored = tryReadJsonFile(join(directory, FILE), VOTERS_JSON);
  return stored?.clusterIds.some((id) => id === clusterId) === true ? stored.voters : undefined;
}

export function writeExpectedVoters(directory: string, clusterIds: bigint[], voters: number): void {
  // eslint-disable-next-line quorate/no-blocking-calls -- in a command
  writeJsonFile(join(directory, FILE), VOTERS_JSON, { clusterIds, voters });
}

/** Polls the expected-voters file of a running member, and removes it once the voters are back. */
export class ExpectedVoters implements Disposable {
  #expected: number | undefined;
  readonly #timer: Timer | undefined;
  #isChecking = false;

  /**
   * @param voters Their number, or `undefined` while the member's state still lists those from before the
   *   recovery.
   */
  constructor(
    private readonly options: { readonly directory: string; readonly clusterId: bigint },
    private readonly dependencies: { readonly clock: Clock; readonly voters: () => number | undefined },
  ) {
    this.#expected = readExpectedVoters(options.directory, options.clusterId);
    if (this.#expected !== undefined)
      this.#timer = setAlignedInterval(dependencies.clock, CHECK_MS, () => void this.#check());
  }

  /** The number of voters that the cluster should have, while it has fewer. */
  get unmetVoterCount(): number | undefined {
    const expected = this.#expected;
    return expected !== undefined && (this.dependencies.voters() ?? 1) < expected ? expected : undefined;
  }

  [Symbol.dispose](): void {
    this.#timer?.cancel();
  }

  async #check(): Promise<void> {
    if (this.#isChecking) return;
    this.#isChecking = true;
    const path = join(this.options.directory, FILE);
    try {
      const stored = parseStoredJson(await readFile(path, "utf8"), VOTERS_JSON, path);
      // The file belongs to a later recovery.
      if (stored.clusterIds[0] !== this.options.clusterId) return;
      this.#expected = stored.voters;
      if (this.unmetVoterCount !== undefined) return;
      await rm(path);
      this.#end();
    } catch (error) {
      if (hasErrorCode(error, ["ENOENT"])) this.#end();
    } finally {
      this.#isChecking = false;
    }
  }

  #end(): void {
    this.#expected = undefined;
    this.#timer?.cancel();
  }
}
