import { binaryString } from "@quorate/base";

import type { EtcdClient } from "../harness/etcd-client";
import { KEYS } from "./application/keys";

export interface StoredValue {
  readonly value: string;
  readonly modRevision: number;
  readonly version: number;
}

export type Contents = ReadonlyMap<string, StoredValue>;

/**
 * Reads the application's keys.
 *
 * @param revision Default: the newest.
 */
export async function readContents(client: EtcdClient, revision = 0): Promise<Contents> {
  const { kvs } = await client.range({
    key: Buffer.from(KEYS.all),
    rangeEnd: Buffer.from(`${KEYS.all}~`),
    revision,
  });
  return new Map(
    kvs.map(({ key, value, modRevision, version }) => [
      binaryString(key!),
      {
        value: Buffer.from(value ?? []).toString(),
        modRevision: Number(modRevision),
        version: Number(version),
      },
    ]),
  );
}

export function entriesWithPrefix(contents: Contents, prefix: string): [string, StoredValue][] {
  return [...contents].filter(([key]) => key.startsWith(prefix));
}

/** @throws {Error} The copy differs from the store. */
export function checkEqual(name: string, copy: Contents, store: Contents): void {
  const fingerprint = (stored?: StoredValue): string =>
    `${stored?.modRevision} ${stored?.version} ${stored?.value}`;
  const keys = [...new Set([...copy.keys(), ...store.keys()])];
  const differing = keys.filter((key) => fingerprint(copy.get(key)) !== fingerprint(store.get(key)));
  checkNone(`keys differ between ${name} and the store`, differing);
}

/** @throws {Error} The list isn't empty. */
export function checkNone(what: string, problems: readonly string[]): void {
  if (problems.length > 0)
    throw new Error(`${problems.length} ${what}, such as ${problems.slice(0, 3).join(", ")}`);
}
