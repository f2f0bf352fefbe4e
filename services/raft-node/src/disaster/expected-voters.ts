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
 * The file with the expected number of voters. Files whose names begin with `recovery.` stay in place when a
 * raft-node's data are quarantined.
 */
const EXPECTED_VOTERS_FILE = "recovery.voters.json";
export const EXPECTED_VOTERS_FORMAT = 1;
const EXPECTED_VOTERS_JSON = {
  format: EXPECTED_VOTERS_FORMAT,
  schema: z.object({ clusterIds: z.array(ID), voters: z.int().positive() }),
};
const POLL_INTERVAL_MS = 1000;

/**
 * Returns how many voters the cluster had before its recovery. Returns `undefined` if the cluster with this
 * id isn't waiting for voters.
 *
 * @param directory The `--data-dir`.
 */
export function readExpectedVoters(directory: string, clusterId: bigint | undefined): number | undefined {
  // eslint-disable-next-line quorate/no-blocking-calls -- at the start, or in a command
  const stored = tryReadJsonFile(join(directory, EXPECTED_VOTERS_FILE), EXPECTED_VOTERS_JSON);
  return stored?.clusterIds.some((id) => id === clusterId) === true ? stored.voters : undefined;
}

export function writeExpectedVoters(directory: string, clusterIds: bigint[], voters: number): void {
  // eslint-disable-next-line quorate/no-blocking-calls -- in a command
  writeJsonFile(join(directory, EXPECTED_VOTERS_FILE), EXPECTED_VOTERS_JSON, { clusterIds, voters });
}

/** Polls the expected-voters file of a running member, and removes it once the voters are back. */
export class ExpectedVoters implements Disposable {
  #expectedVoterCount: number | undefined;
  readonly #timer: Timer | undefined;
  #isChecking = false;

  /**
   * @param dependencies `voters` returns the current number of voters, or `undefined` while the member's
   *   state still lists the voters from before the recovery.
   */
  constructor(
    private readonly options: { readonly directory: string; readonly clusterId: bigint },
    private readonly dependencies: { readonly clock: Clock; readonly voters: () => number | undefined },
  ) {
    this.#expectedVoterCount = readExpectedVoters(options.directory, options.clusterId);
    if (this.#expectedVoterCount !== undefined)
      this.#timer = setAlignedInterval(dependencies.clock, POLL_INTERVAL_MS, () => void this.#check());
  }

  /**
   * The total number of voters that the cluster should have, if it currently has fewer. Otherwise
   * `undefined`.
   */
  get unmetVoterCount(): number | undefined {
    const expectedCount = this.#expectedVoterCount;
    return expectedCount !== undefined && (this.dependencies.voters() ?? 1) < expectedCount
      ? expectedCount
      : undefined;
  }

  [Symbol.dispose](): void {
    this.#timer?.cancel();
  }

  async #check(): Promise<void> {
    if (this.#isChecking) return;
    this.#isChecking = true;
    const path = join(this.options.directory, EXPECTED_VOTERS_FILE);
    try {
      const stored = parseStoredJson(await readFile(path, "utf8"), EXPECTED_VOTERS_JSON, path);
      // A file with another cluster id belongs to a later recovery.
      if (stored.clusterIds[0] !== this.options.clusterId) return;
      this.#expectedVoterCount = stored.voters;
      if (this.unmetVoterCount !== undefined) return;
      await rm(path);
      this.#stopPolling();
    } catch (error) {
      if (hasErrorCode(error, ["ENOENT"])) this.#stopPolling();
    } finally {
      this.#isChecking = false;
    }
  }

  #stopPolling(): void {
    this.#expectedVoterCount = undefined;
    this.#timer?.cancel();
  }
}
