import { setTimeout as pause } from "node:timers/promises";
import type { etcdserverpb } from "@quorate/protocol";

import type { EtcdClient } from "../../harness/etcd-client";
import { eventually } from "../../harness/eventually";

/** An acknowledged put. */
export interface MixedPut {
  readonly key: string;
  readonly value: string;
  readonly revision: number;
}

const KEYS = 200;
/** Some values are longer than those that a row of `latest` holds. */
const LONG_VALUE = "v".repeat(5000);
const PAUSE_AFTER_FAILURE_MS = 20;
/** Revisions that a compaction keeps. */
const KEPT_REVISIONS = 300;

/**
 * Writers that put, delete, run transactions, use leases and compact, one call at a time each, until they are
 * stopped.
 */
export class MixedLoad {
  readonly puts: MixedPut[] = [];
  /** The TTL of each acknowledged lease that nobody has tried to revoke, by its id. */
  readonly leases = new Map<string, number>();
  /** The newest revision that a writer has been told. */
  revision = 0;
  #step = 0;
  #stopped = false;
  readonly #writers: readonly Promise<void>[];

  constructor(clients: readonly EtcdClient[], writersPerClient: number) {
    this.#writers = clients.flatMap((client) =>
      Array.from({ length: writersPerClient }, () => this.#write(client)),
    );
  }

  async untilAcknowledged(count: number, withinMs: number): Promise<void> {
    const target = this.puts.length + count;
    await eventually(`${count} more acknowledged puts`, { withinMs }, () => this.puts.length >= target);
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    await Promise.all(this.#writers);
  }

  async #write(client: EtcdClient): Promise<void> {
    let lease: etcdserverpb.LeaseGrantResponse["ID"] = 0;
    while (!this.#stopped) {
      const step = (this.#step += 1);
      const key = `load/${(step * 7919) % KEYS}`;
      const value = step % 10 === 0 ? `${step} ${LONG_VALUE}` : `${step}`;
      try {
        if (step % 97 === 0) {
          await client.compact({ revision: Math.max(1, this.revision - KEPT_REVISIONS) });
        } else if (step % 41 === 0) {
          if (step % 2 === 0 && this.leases.delete(`${lease}`))
            this.#heard(await client.leaseRevoke({ ID: lease }));
          const ttl = 3000 + (step % 100);
          lease = (await client.leaseGrant({ TTL: ttl })).ID ?? 0;
          this.leases.set(`${lease}`, ttl);
        } else if (step % 13 === 0) {
          this.#heard(await client.deleteRange({ key: Buffer.from(key), rangeEnd: Buffer.from(`${key}~`) }));
        } else if (step % 5 === 0) {
          this.#heard(await client.txn(swap(key, value)));
        } else {
          const response = await client.put({ key: Buffer.from(key), value: Buffer.from(value), lease });
          this.puts.push({ key, value, revision: this.#heard(response) });
        }
      } catch {
        // The member is gone, or the lease has ended.
        lease = 0;
        await pause(PAUSE_AFTER_FAILURE_MS);
      }
    }
  }

  #heard({ header }: { readonly header?: etcdserverpb.ResponseHeader.$Properties | null }): number {
    const revision = Number(header?.revision ?? 0);
    this.revision = Math.max(this.revision, revision);
    return revision;
  }
}

/** Puts the key if it is missing. Otherwise deletes it, and changes two others in the same revision. */
function swap(key: string, value: string): etcdserverpb.TxnRequest.$Properties {
  const put = (suffix: string) => ({
    requestPut: { key: Buffer.from(`${key}/${suffix}`), value: Buffer.from(value) },
  });
  return {
    compare: [{ key: Buffer.from(key), target: 0, result: 0, version: 0 }],
    success: [{ requestPut: { key: Buffer.from(key), value: Buffer.from(value) } }],
    failure: [
      { requestRange: { key: Buffer.from("load/"), rangeEnd: Buffer.from("load0") } },
      { requestDeleteRange: { key: Buffer.from(key), prevKv: true } },
      put("a"),
      put("b"),
    ],
  };
}
