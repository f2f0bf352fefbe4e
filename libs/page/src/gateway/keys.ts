// Keys are texts here, as `keyText` spells them. In etcd's JSON, bytes are base64, numbers are strings, and zeros are left out.
import { afterPrefix } from "@quorate/base";
import { keyOfText, keyText } from "@quorate/inspection";
import { bytesOfLatin1, latin1Of } from "../values/latin1";
import { call, OUT_OF_RANGE, RefusedError, stream } from "./requests";

/** A version of a key, or its deletion. */
export interface Version {
  readonly key: string;
  readonly revision: number;
  /** `undefined`: the key was deleted. */
  readonly value: Uint8Array | undefined;
  /** 1 for the put that created the key. */
  readonly version: number;
  /** In decimal. */
  readonly lease: string | undefined;
}

export interface WatchRequest {
  readonly key: string;
  readonly isPrefix?: boolean;
  /** 0: from now on. If this revision was compacted, the watch begins with the oldest one that is kept. */
  readonly from: number;
  readonly onlyDeletes?: boolean;
}

export interface WatchNews {
  /** Oldest first. */
  readonly versions: readonly Version[];
  /** Set if earlier changes are missing. */
  readonly compactRevision?: number;
}

type KeyValueJson = Partial<Record<"key" | "value" | "mod_revision" | "version" | "lease", string>>;

interface WatchJson {
  readonly events?: readonly { readonly type?: string; readonly kv: KeyValueJson }[];
  readonly canceled?: boolean;
  readonly cancel_reason?: string;
  readonly compact_revision?: string;
}

const ZERO = Uint8Array.of(0);

export function encodedKey(key: string): string {
  return base64Of(keyOfText(key));
}

export function decodedKey(base64: string): string {
  return keyText(bytesOfLatin1(atob(base64)));
}

/** Returns the key at a revision, and the store's current revision. @param at 0: now. */
export async function readKey(
  key: string,
  at: number,
  signal: AbortSignal,
): Promise<{ readonly found: Version | undefined; readonly revision: number }> {
  type Answer = { header: { revision: string }; kvs?: [KeyValueJson] };
  const { header, kvs } = await call<Answer>("kv/range", { key: encodedKey(key), revision: at }, signal);
  return { found: kvs && versionOf(kvs[0], false), revision: Number(header.revision) };
}

/** Yields the versions before `newest`, back to the key's creation or to the last compaction. */
export async function* earlierVersions(newest: Version, signal: AbortSignal): AsyncGenerator<Version, void> {
  try {
    for (let last = newest; last.version > 1;) {
      const { found } = await readKey(last.key, last.revision - 1, signal);
      if (found === undefined) return;
      yield (last = found);
    }
  } catch (error) {
    if (!(error instanceof RefusedError && error.code === OUT_OF_RANGE)) throw error;
  }
}

/** Yields changes until it is aborted. @throws {Error} The watch has ended. */
export async function* watch(request: WatchRequest, signal: AbortSignal): AsyncGenerator<WatchNews, void> {
  const key = keyOfText(request.key);
  const create_request = {
    key: base64Of(key.length === 0 ? ZERO : key),
    range_end: request.isPrefix === true ? base64Of(afterPrefix(key) ?? ZERO) : "",
    start_revision: request.from,
    filters: request.onlyDeletes === true ? ["NOPUT"] : [],
    fragment: true,
  };
  let end: WatchJson = {};
  for await (const answer of stream<WatchJson>("watch", { create_request }, signal)) {
    end = answer;
    if (answer.canceled === true) break;
    yield { versions: (answer.events ?? []).map(({ type, kv }) => versionOf(kv, type === "DELETE")) };
  }
  if (end.compact_revision === undefined) throw new Error(end.cancel_reason ?? "the watch has ended");
  const compactRevision = Number(end.compact_revision);
  yield { versions: [], compactRevision };
  yield* watch({ ...request, from: compactRevision }, signal);
}

/**
 * Puts or deletes a key, unless it has changed since the user saw it. The key keeps its lease.
 *
 * @param value `undefined` deletes the key.
 */
export async function changeKey(
  name: string,
  seen: Version | undefined,
  value: Uint8Array | undefined,
): Promise<void> {
  const key = encodedKey(name);
  const exists = seen?.value !== undefined;
  const compare = { key, target: "MOD", result: "EQUAL", mod_revision: exists ? seen.revision : 0 };
  const change =
    value === undefined
      ? { request_delete_range: { key } }
      : { request_put: { key, value: base64Of(value), ignore_lease: exists } };
  const { succeeded } = await call<{ succeeded?: true }>("kv/txn", { compare: [compare], success: [change] });
  if (succeeded !== true)
    throw new Error("somebody else has changed this key meanwhile, so nothing was written");
}

function versionOf(
  { key = "", value = "", mod_revision, version, lease }: KeyValueJson,
  isDeletion: boolean,
): Version {
  return {
    key: decodedKey(key),
    revision: Number(mod_revision),
    value: isDeletion ? undefined : bytesOfLatin1(atob(value)),
    version: Number(version ?? 0),
    lease,
  };
}

function base64Of(bytes: Uint8Array): string {
  return btoa(latin1Of(bytes));
}
