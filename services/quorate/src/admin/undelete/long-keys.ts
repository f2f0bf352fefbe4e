import { operation, QuorateError, type KeyValue, type QuorateClient } from "@quorate/client";
import { CommandError } from "../../terminal/command-error";

/** The key length that every cluster accepts. */
const SHORT_KEY_BYTES = 1024;
const SHOWN_CHARACTERS = 200;

/**
 * Checks that the cluster accepts the longest key, which may have been written before there was a limit on
 * key length. The check writes nothing, because a cluster enforces that limit even in a branch of a
 * transaction that never runs.
 *
 * @throws {CommandError} The cluster rejects the key.
 */
export async function requireWritableKeys(
  keyValues: readonly KeyValue[],
  client: Pick<QuorateClient, "txn">,
): Promise<void> {
  let longest: KeyValue | undefined;
  for (const keyValue of keyValues)
    if (keyValue.key.length > (longest?.key.length ?? SHORT_KEY_BYTES)) longest = keyValue;
  if (longest === undefined) return;
  try {
    await client.txn().else(operation.put(longest.key, "")).commit();
  } catch (cause) {
    if (!(cause instanceof QuorateError) || cause.failure !== "key-too-large") throw cause;
    const name = JSON.stringify(longest.keyText.slice(0, SHOWN_CHARACTERS));
    throw new CommandError(
      [
        `The key that begins with ${name} has ${longest.key.length} bytes, which the cluster refuses: ${cause.message}`,
        "Nothing was changed. Choose a range without this key, or restore a backup, which keeps keys of any length.",
      ],
      1,
      { cause },
    );
  }
}
