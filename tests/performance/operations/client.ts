import { rangeOf } from "./data-set";
import type { EventCounter } from "./event-counter";
import type { Run } from "./run";

/**
 * The same features through each interface. A caller's number chooses its member. Calls reject if they fail
 * or their response is wrong.
 */
export interface Client {
  /** Reads a key that exists. */
  get(key: string, caller: number): Promise<void>;
  put(key: string, value: string, caller: number): Promise<unknown>;
  /** @returns The number of keys. */
  list(prefix: string): Promise<number>;
  /** Counts the events of a prefix from a revision on, until the run ends. */
  watch(prefix: string, revision: number, events: EventCounter): void;
  /** Replaces the value of a key in a transaction, on the condition that the key exists. */
  update(key: string, value: string, caller: number): Promise<void>;
  /** Grants a lease, and revokes it. */
  lease(caller: number): Promise<void>;
  /** Returns a function that waits for the lock, and releases it. */
  contender(name: string, caller: number): Promise<() => Promise<void>>;
}

/** The client ends with the run. */
export type OpenClient = (run: Run) => Client | Promise<Client>;

export function grpcClient({ grpc }: Run): Client {
  return {
    get: (key, caller) => grpc.get(key, caller),
    put: (key, value, caller) => grpc.put(key, Buffer.from(value), caller),
    list: (prefix) => grpc.list(rangeOf(prefix)),
    watch: (prefix, startRevision, events) =>
      void grpc
        .watch([{ ...rangeOf(prefix), startRevision }], 0, events)
        .catch((error: Error) => events.fail(error)),
    update: (key, value, caller) => grpc.update(key, Buffer.from(value), caller),
    lease: async (caller) => grpc.revoke(await grpc.grant(caller), caller),
    contender: async (name, caller) => {
      const lease = await grpc.grant(caller);
      return () => grpc.takeTurn(name, lease, caller);
    },
  };
}
