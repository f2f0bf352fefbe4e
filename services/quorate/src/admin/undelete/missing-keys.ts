import { tmpdir } from "node:os";
import { KeyValue, type KeyRange, type QuorateClient } from "@quorate/client";
import { scratchRange } from "@quorate/restore";
import { CommandError } from "../../terminal/command-error";
import type { BackupChoice } from "./restore-flags";
import { openRestorePoint } from "./restore-point";

export interface MissingKeys {
  /** The revision of the backup. */
  readonly revision: number;
  readonly keyValues: readonly KeyValue[];
  /** True if further keys are missing. */
  readonly more: boolean;
}

/** The values are in memory until they are written. */
const BYTES_MAX = 512 * 1024 * 1024;

/** Returns the keys of a range that a backup has and the cluster lacks. @throws {CommandError} The backup can't be read. */
export async function missingKeys(
  choice: BackupChoice,
  { range, keysMax }: { readonly range: KeyRange; readonly keysMax: number },
  client: QuorateClient,
): Promise<MissingKeys> {
  const keyValues: KeyValue[] = [];
  let [revision, bytes] = [0, 0];
  for await (const page of pagesOf(choice, range)) {
    revision = page.revision;
    const current = await Promise.all(
      page.keyValues.map(({ key }) => client.range(key, { countOnly: true })),
    );
    for (const keyValue of page.keyValues.filter((_, at) => current[at]!.count === 0)) {
      if (keyValues.length >= keysMax || bytes >= BYTES_MAX) return { revision, keyValues, more: true };
      keyValues.push(keyValue);
      bytes += keyValue.value.length;
    }
  }
  return { revision, keyValues, more: false };
}

async function* pagesOf(
  choice: BackupChoice,
  { start, end }: KeyRange,
): AsyncGenerator<Omit<MissingKeys, "more">, void> {
  try {
    await using opened = await openRestorePoint(choice);
    const request = { ...opened.state, scratchDirectory: tmpdir() };
    for await (const page of scratchRange(request, { key: start, rangeEnd: end }))
      yield { revision: request.revision, keyValues: page.map((fields) => new KeyValue(fields)) };
  } catch (error) {
    // An error without a code is unexpected, and its stack is shown.
    if (error instanceof CommandError || !(error instanceof Error && "code" in error)) throw error;
    throw new CommandError(error.message, 1, { cause: error });
  }
}
