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
  /** The client that has the connection. */
  readonly root: object;
  /** Returns the error of a connection that has closed for good, if it has. */
  readonly failure: () => Error | undefined;
  readonly admission?: Admission | undefined;
  readonly client: RecipeClient & {
    transact<T>(run: (tx: Transaction) => T | Promise<T>, options?: InnerTransactOptions): Promise<T>;
  };
  /** The client that takes and finishes jobs. Its writes may use the headroom beyond the space quota. */
  readonly workerClient: QueueDependencies["client"];
  /**
   * Like `workerClient`, and still works while the client is being closed. It releases the jobs that are held
   * then.
   */
  readonly closingClient: RecipeClient;
  readonly clock: Clock;
  /** Default: the system's scheduler. */
  readonly scheduler?: Scheduler;
  /** Returns the milliseconds since 1970. Delays are stored by this clock. */
  readonly wallClock: () => number;
  readonly expiring: Pick<ExpiringLeases, "write">;
  readonly spans: ClientSpans;
  /** Registers a resource that must be disposed of when the client is closed. */
  readonly opened: (opened: AsyncDisposable) => void;
  readonly ended: (ended: AsyncDisposable) => void;
}

/** What all parts of one queue share. */
export interface QueueContext extends QueueDependencies {
  readonly keys: QueueKeys;
  readonly looseEnds: LooseEnds;
  /** Lets the commits of `client` share transactions. Default: each goes alone. */
  readonly commits?: SharedCommits;
  readonly ttlSeconds: number;
  readonly attemptsMax: number;
  /** Reports a job that this client has moved to `dead`. */
  readonly died: (id: string, attempts: number) => void;
}
