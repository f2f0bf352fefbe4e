import type { Clock, Scheduler } from "@quorate/base";
import type { ClientSpans } from "../calls/client-spans";
import type { Schema } from "../bucket/schema";
import type { KeySpace } from "../kv/key-space";
import type { ExpiringLeases } from "../kv/expiring-leases";
import type { Admission } from "../policy/admission";
import type { RecipeClient } from "../recipes/recipe-dependencies";
import type { CommitDependencies } from "../transact/commit-with-known-outcome";
import type { SharedCommits } from "../transact/shared-commits";
import type { InnerTransactOptions } from "../transact/transact";
import type { Transaction } from "../transact/transaction-scope";
import type { LooseEnds } from "./loose-ends";
import type { QueueKeys } from "./queue-keys";

export interface QueueDependencies extends CommitDependencies {
  readonly schema?: Schema | undefined;
  /** The namespace of `client`. */
  readonly keySpace: KeySpace;
  /** The root client, which owns the connection and from which all namespaces derive. */
  readonly root: object;
  /** Returns the error with which the connection has closed for good, or `undefined` if there is none. */
  readonly failure: () => Error | undefined;
  /** Limits how many transactions run at once. */
  readonly admission?: Admission | undefined;
  readonly client: RecipeClient & {
    transact<T>(run: (tx: Transaction) => T | Promise<T>, options?: InnerTransactOptions): Promise<T>;
  };
  /**
   * The client that takes and finishes jobs. Its writes may exceed the space quota a little, so that workers
   * can still empty a queue when the store is full.
   */
  readonly workerClient: QueueDependencies["client"];
  /**
   * Like `workerClient`, but this client still works while the connection is being closed. It is used to
   * release the jobs that are still held at that time.
   */
  readonly closingClient: RecipeClient;
  readonly clock: Clock;
  /** Default: the system's scheduler. */
  readonly scheduler?: Scheduler;
  /** Returns the milliseconds since 1970. Delays are stored by this clock. */
  readonly wallClock: () => number;
  /** Provides the shared leases for keys with a TTL. */
  readonly expiring: Pick<ExpiringLeases, "write">;
  readonly spans: ClientSpans;
  /** Registers a resource that must be disposed of when the client is closed. */
  readonly opened: (resource: AsyncDisposable) => void;
  /** Unregisters a resource that was passed to `opened`. */
  readonly ended: (resource: AsyncDisposable) => void;
}

/** What all parts of one queue share. */
export interface QueueContext extends QueueDependencies {
  readonly keys: QueueKeys;
  /** Tracks the operations in flight that take or give back jobs, so that closing can wait for them. */
  readonly looseEnds: LooseEnds;
  /** Batches several commits of `client` into one transaction. Default: each commit is sent alone. */
  readonly commits?: SharedCommits;
  /** The TTL of the lease with which a worker holds its jobs. */
  readonly ttlSeconds: number;
  /** The number of attempts after which a job is given up as dead. */
  readonly attemptsMax: number;
  /** Reports a job that this client has moved to `dead`. */
  readonly died: (id: string, attempts: number) => void;
}
