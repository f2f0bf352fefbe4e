import { operation, QuorateError, type KeyValue, type QuorateClient } from "@quorate/client";
import { CommandError } from "../../terminal/command-error";

/** Keys up to this length are accepted by every cluster, so they need no check. */
const ALWAYS_ACCEPTED_KEY_BYTES = 1024;
const SHOWN_KEY_CHARACTERS = 200;

/**
 * Checks that the cluster accepts the longest of the given keys. That key may have been written before the
 * cluster had a limit on key length. The check writes nothing: it puts the key in a transaction branch that
 * never runs, and the cluster enforces the limit even there.
 *
 * @throws {CommandError} The cluster rejects the key.
 */
export async function requireWritableKeys(
  keyValues: readonly KeyValue[],
  client: Pick<QuorateClient, "txn">,
): Promise<void> {
  let longestKeyValue: KeyValue | undefined;
  for (const keyValue of keyValues)
    if (keyValue.key.length > (longestKeyValue?.key.length ?? ALWAYS_ACCEPTED_KEY_BYTES))
      longestKeyValue = keyValue;
  if (longestKeyValue === undefined) return;
  try {
    await client.txn().else(operation.put(longestKeyValue.key, "")).commit();
  } catch (cause) {
    if (!(cause instanceof QuorateError) || cause.failure !== "key-too-large") throw cause;
    const quotedKeyStart = JSON.stringify(longestKeyValue.keyText.slice(0, SHOWN_KEY_CHARACTERS));
    throw new CommandError(
      [
        `The key that begins with ${quotedKeyStart} has ${longestKeyValue.key.length} bytes, which the cluster refuses: ${cause.message}`,
        "Nothing was changed. Choose a range without this key, or restore a backup, which keeps keys of any length.",
      ],
      1,
      { cause },
    );
  }
}
