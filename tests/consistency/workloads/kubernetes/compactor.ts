import type { etcdserverpb } from "@quorate/protocol";
import { CallError, type EtcdClient } from "../../../harness/etcd-client";

const COMPACT_REVISION_KEY = Buffer.from("compact_rev_key");

/**
 * Compacts as a Kubernetes API server does every five minutes. The servers elect one by a transaction, which
 * compacts up to the revision of the previous round (kubernetes:
 * staging/src/k8s.io/apiserver/pkg/storage/etcd3/compact.go).
 */
export class Compactor {
  readonly #client: EtcdClient;
  #version = 0;
  #revision = 0;
  /** The number of rounds in which this server compacted. */
  compactions = 0;

  constructor(client: EtcdClient) {
    this.#client = client;
  }

  /** The last compacted revision that this server knows. */
  get compacted(): number {
    return this.#revision;
  }

  async round(): Promise<void> {
    const response = await this.#client.txn({
      compare: [
        { key: COMPACT_REVISION_KEY, target: 0, result: 0, version: this.#version },
      ] as etcdserverpb.Compare.$Properties[],
      success: [{ requestPut: { key: COMPACT_REVISION_KEY, value: Buffer.from(`${this.#revision}`) } }],
      failure: [{ requestRange: { key: COMPACT_REVISION_KEY } }],
    });
    const currentRevision = Number(response.header?.revision);
    if (!response.succeeded) {
      const [kv] = response.responses[0]?.responseRange?.kvs ?? [];
      this.#version = Number(kv?.version);
      this.#revision = currentRevision;
      return;
    }
    this.#version += 1;
    const revision = this.#revision;
    this.#revision = currentRevision;
    if (revision === 0) return;
    try {
      await this.#client.compact({ revision });
      this.compactions += 1;
    } catch (error) {
      const isAlreadyCompacted =
        error instanceof CallError && error.text.includes("required revision has been compacted");
      if (!isAlreadyCompacted) throw error;
    }
  }
}
