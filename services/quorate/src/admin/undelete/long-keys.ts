import { operation, QuorateError, type KeyValue, type QuorateClient } from "@quorate/client";
import { CommandError } from "../../terminal/command-error";

/** Every cluster takes a key of so many bytes. */
const SHORT_KEY_BYTES = 1024;
const SHOWN_CHARACTERS = 200;

/**
 * Asks whether the cluster takes the longest key, which may be older than the limit for keys. A cluster checks that limit also for the
 * branch of a transaction that never runs.
 *
 * @throws {CommandError} It doesn't.
 */
export async function requireWritableKeys(
  keyValues: readonly KeyValue[],
  client: Pick<QuorateClient, "txn">,
): Promise<void> {
  let longest: KeyValue | undefined;
  for (const one of keyValues) if (one.key.length > (longest?.key.length ?? SHORT_KEY_BYTES)) longest = one;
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
