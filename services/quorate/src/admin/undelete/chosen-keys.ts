/** Chooses the deleted keys that come back, and reads the values that they had. */
import { binaryString, pushAll, successorOf } from "@quorate/base";
import {
  between,
  QuorateError,
  type KeyRange,
  type DeletedKey,
  type DeletedKeys,
  type KeyValue,
  type QuorateClient,
} from "@quorate/client";
import { CALL_TIMEOUT_MS, forEachConcurrently, withRetries } from "../../connection/retries";
import type { ValueSpool } from "./value-spool";

export type Restorable = DeletedKey & { readonly previous: KeyValue };

export interface ChosenKeys {
  /** With values, in key order. */
  readonly keys: readonly Restorable[];
  /** The number of keys whose values are gone. */
  readonly lost: number;
  /** The last deletion before those of the chosen keys. */
  readonly earlier: number | undefined;
}

type Client = Pick<QuorateClient, "get" | "range" | "pages">;

/** The client library sends concurrent reads in one message. */
const READS_AT_ONCE = 200;

/** @param given Default: only the last deletion counts. If its keys are back, a repeated call must not take an earlier one. */
export async function choose(
  { keys, lastRevision }: DeletedKeys,
  given: number | undefined,
  client: Client,
  spool: ValueSpool,
): Promise<ChosenKeys> {
  const after = given ?? lastRevision - 1;
  const chosen = keys.filter(({ revision }) => revision > after);
  const restorable: Restorable[] = [];
  const keep = (deleted: DeletedKey | undefined, previous: KeyValue | undefined): void => {
    if (deleted && previous) restorable.push({ ...deleted, previous: spool.keep(previous) });
  };
  const scattered: DeletedKey[] = [];
  for (const [revision, together] of Map.groupBy(chosen, (one) => one.revision))
    await unlessCompacted(async () => {
      const range = await rangeAround(together, revision - 1, client);
      if (range === undefined) return pushAll(scattered, together);
      const byKey = new Map(together.map((one) => [binaryString(one.key), one]));
      for await (const page of client.pages(range, { revision: revision - 1, timeoutMs: CALL_TIMEOUT_MS }))
        for (const previous of page.keyValues) keep(byKey.get(binaryString(previous.key)), previous);
    });
  const read = (one: DeletedKey): Promise<void> =>
    unlessCompacted(async () =>
      keep(
        one,
        await withRetries((options) => client.get(one.key, { ...options, revision: one.revision - 1 })),
      ),
    );
  await forEachConcurrently(scattered, read, READS_AT_ONCE);
  return {
    keys: restorable.sort((a, b) => Buffer.compare(a.key, b.key)),
    lost: chosen.length - restorable.length,
    earlier: keys.find(({ revision }) => revision <= after)?.revision,
  };
}

/**
 * Returns the range around many keys, unless most of its keys were others at that revision. A list costs half as much as single reads.
 *
 * @param keys In key order.
 */
async function rangeAround(
  keys: readonly DeletedKey[],
  revision: number,
  client: Client,
): Promise<KeyRange | undefined> {
  if (keys.length < READS_AT_ONCE) return undefined;
  const range = between(keys[0]!.key, successorOf(keys.at(-1)!.key));
  const { count } = await withRetries((options) =>
    client.range(range, { ...options, revision, countOnly: true }),
  );
  return count <= 2 * keys.length ? range : undefined;
}

async function unlessCompacted(read: () => Promise<void>): Promise<void> {
  try {
    await read();
  } catch (error) {
    if (!(error instanceof QuorateError && error.code === "OUT_OF_RANGE")) throw error;
  }
}
