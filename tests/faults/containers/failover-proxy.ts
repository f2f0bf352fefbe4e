import type { Outcome, StoreRequest } from "../../consistency/checkers/history";
import type { StoreClient } from "../../consistency/workloads/store-client";

/**
 * Sends calls to one endpoint until a call gets no response, then to the next one, like a client with several
 * endpoints.
 */
export class FailoverProxy implements StoreClient {
  #at = 0;

  constructor(private readonly stores: readonly StoreClient[]) {}

  async call(request: StoreRequest): Promise<Outcome> {
    const at = this.#at;
    const outcome = await this.stores[at]!.call(request);
    // When several calls fail at one endpoint, only the first failure moves on to the next.
    if (outcome.kind === "unknown" && this.#at === at) this.#at = (at + 1) % this.stores.length;
    return outcome;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const store of this.stores) await store[Symbol.asyncDispose]();
  }
}
