import { tmpdir } from "node:os";
import { historyOfCluster } from "@quorate/backup";
import { KeyValue, type KeyRange } from "@quorate/client";
import { scratchRange } from "@quorate/restore";
import { CommandError } from "../../terminal/command-error";
import type { BackupChoice } from "../restore/restore-flags";
import { openRestorePoint } from "../restore/restore-point";

export interface KeyPage {
  readonly revision: number;
  /** Set for the keys of a backup. */
  readonly clusterId?: bigint;
  readonly keyValues: readonly KeyValue[];
}

/**
 * Restores a backup into a temporary directory, and reads a range of it.
 *
 * @param ownId The running cluster, whose history is preferred to others in the same target.
 * @throws {CommandError} The backup can't be read.
 */
export async function* backupPages(
  choice: BackupChoice,
  { start, end }: KeyRange,
  ownId: bigint,
): AsyncGenerator<KeyPage, void> {
  try {
    await using opened = await openRestorePoint(choice, (all) => historyOfCluster(all, { clusterId: ownId }));
    const request = { ...opened.state, scratchDirectory: tmpdir() };
    const { clusterId } = opened.point.chain[0]!;
    for await (const page of scratchRange(request, { key: start, rangeEnd: end }))
      yield { revision: request.revision, clusterId, keyValues: page.map((fields) => new KeyValue(fields)) };
  } catch (error) {
    // An error without a code is unexpected, and its stack is shown.
    if (error instanceof CommandError || !(error instanceof Error && "code" in error)) throw error;
    throw new CommandError(error.message, 1, { cause: error });
  }
}
