import type { etcdserverpb } from "@quorate/protocol";
import { CallError, EtcdClient } from "./etcd-client";

const UNAVAILABLE = 14;

/**
 * A client with several endpoints that tries the next one if one is unavailable, like etcd's own clients. It
 * also repeats puts, which etcd's clients leave to their callers. That is safe for keys that are written only
 * once.
 */
export class EndpointsClient {
  /** The reason of each retry with another endpoint. */
  readonly retries: string[] = [];
  readonly #clients: readonly EtcdClient[];
  #current: number;

  /**
   * @param addresses The endpoints, each as `host:port`.
   * @param first The index of the first endpoint to use.
   */
  constructor(addresses: readonly string[], first = 0) {
    this.#clients = addresses.map((address) => new EtcdClient({ address }));
    this.#current = first;
  }

  put(request: etcdserverpb.PutRequest.$Properties) {
    return this.#try((client) => client.put(request));
  }

  range(request: etcdserverpb.RangeRequest.$Properties) {
    return this.#try((client) => client.range(request));
  }

  status() {
    return this.#try((client) => client.status());
  }

  close(): void {
    for (const client of this.#clients) client.close();
  }

  /** Tries each endpoint twice, because an endpoint that answers may be the next one to end. */
  async #try<T>(call: (client: EtcdClient) => Promise<T>): Promise<T> {
    for (let attemptsLeft = 2 * this.#clients.length; ; attemptsLeft -= 1) {
      const index = this.#current;
      try {
        return await call(this.#clients[index % this.#clients.length]!);
      } catch (error) {
        if (!(error instanceof CallError) || error.code !== UNAVAILABLE || attemptsLeft === 1) throw error;
        this.retries.push(error.text);
        if (this.#current === index) this.#current += 1; // another call may have switched already
      }
    }
  }
}
