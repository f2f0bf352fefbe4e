// Reads and writes keys through the gateway's HTTP/JSON API. In this file a key is a string, in which
// `keyText` has percent-encoded the unprintable bytes. In etcd's JSON, bytes are base64, numbers are strings,
// and zero values are omitted.
import { parseKeyText, keyText } from "@quorate/inspection";
import { latin1ToBytes, bytesToLatin1 } from "../values/latin1";
import { call, OUT_OF_RANGE, RefusedError } from "./requests";

/** A version of a key, or its deletion. */
export interface KeyVersion {
  readonly key: string;
  readonly revision: number;
  /** The value, or `undefined` if the key was deleted. */
  readonly value: Uint8Array | undefined;
  /** etcd's version counter of the key: 1 for the put that created it. */
  readonly version: number;
  /** The id of the key's lease, in decimal. */
  readonly lease: string | undefined;
}

export type KeyValueJson = Partial<Record<"key" | "value" | "mod_revision" | "version" | "lease", string>>;

export function encodedKey(key: string): string {
  return toBase64(parseKeyText(key));
}

export function decodedKey(base64: string): string {
  return keyText(latin1ToBytes(atob(base64)));
}

/**
 * Reads a key at a revision, and the store's current revision.
 *
 * @param atRevision 0 means the current revision.
 */
export async function readKey(
  key: string,
  atRevision: number,
  signal: AbortSignal,
): Promise<{ readonly keyVersion: KeyVersion | undefined; readonly revision: number }> {
  type RangeJson = { header: { revision: string }; kvs?: [KeyValueJson] };
  const { header, kvs } = await call<RangeJson>(
    "kv/range",
    { key: encodedKey(key), revision: atRevision },
    { signal },
  );
  return { keyVersion: kvs && toKeyVersion(kvs[0], false), revision: Number(header.revision) };
}

/** Returns the key at a past revision; "unknown" if the store doesn't have that revision. */
export async function readVersion(
  key: string,
  atRevision: number,
  signal: AbortSignal,
): Promise<KeyVersion | "absent" | "unknown"> {
  try {
    return (await readKey(key, atRevision, signal)).keyVersion ?? "absent";
  } catch (error) {
    if (error instanceof RefusedError && error.code === OUT_OF_RANGE) return "unknown";
    throw error;
  }
}

/**
 * Reads the store's current revision.
 *
 * @param prefix Any prefix that the user may read.
 */
export async function readRevision(prefix: string, signal: AbortSignal): Promise<number> {
  const request = { key: encodedKey(prefix || "%00"), count_only: true };
  return Number(
    (await call<{ header: { revision: string } }>("kv/range", request, { signal })).header.revision,
  );
}

/**
 * Yields the key's versions that precede `newest`, in reverse order, back to the key's creation or to the
 * last compaction.
 */
export async function* earlierVersions(
  newest: KeyVersion,
  signal: AbortSignal,
): AsyncGenerator<KeyVersion, void> {
  for (let current = newest; current.version > 1;) {
    const earlierVersion = await readVersion(current.key, current.revision - 1, signal);
    if (typeof earlierVersion === "string") return;
    current = earlierVersion;
    yield earlierVersion;
  }
}

/**
 * Puts or deletes a key, unless it has changed since the user saw it. The key keeps its lease. If it already
 * has the new value, that counts as success: an earlier attempt with an unknown outcome may have written it.
 *
 * @param value `undefined` deletes the key.
 */
export async function changeKey(
  keyName: string,
  expectedVersion: KeyVersion | undefined,
  value: Uint8Array | undefined,
): Promise<void> {
  const key = encodedKey(keyName);
  const exists = expectedVersion?.value !== undefined;
  const compare = {
    key,
    target: "MOD",
    result: "EQUAL",
    mod_revision: exists ? expectedVersion.revision : 0,
  };
  const change =
    value === undefined
      ? { request_delete_range: { key } }
      : { request_put: { key, value: toBase64(value), ignore_lease: exists } };
  const request = { compare: [compare], success: [change], failure: [{ request_range: { key } }] };
  type TxnJson = { succeeded?: true; responses: [{ response_range?: { kvs?: [KeyValueJson] } }] };
  const { succeeded, responses } = await call<TxnJson>("kv/txn", request, { needsLeader: true });
  if (succeeded === true) return;
  const currentKeyValue = responses[0].response_range?.kvs?.[0];
  const currentValue = currentKeyValue && (currentKeyValue.value ?? "");
  const newValue = value && toBase64(value);
  if (currentValue !== newValue) throw new Error("it has been changed since you saw it");
}

export function toKeyVersion(
  { key = "", value = "", mod_revision, version, lease }: KeyValueJson,
  isDeletion: boolean,
): KeyVersion {
  return {
    key: decodedKey(key),
    revision: Number(mod_revision),
    value: isDeletion ? undefined : latin1ToBytes(atob(value)),
    version: Number(version ?? 0),
    lease,
  };
}

export function toBase64(bytes: Uint8Array): string {
  return btoa(bytesToLatin1(bytes));
}
