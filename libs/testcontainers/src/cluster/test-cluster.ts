import type { QuorateClient } from "@quorate/client";

/**
 * A cluster for tests, in containers or as processes of this machine. Its members are named n1, n2 and so on,
 * and each has a broker of its own.
 *
 * A call that causes a failure returns once the failure is in effect, and doesn't wait until the others have
 * a new leader. A call that ends failures returns once these members serve again, or at once if too few
 * members run to serve anybody.
 */
export interface TestCluster extends AsyncDisposable {
  /** Returns a client that is connected to all members. It ends with the cluster. */
  getClient(): QuorateClient;

  /** Returns the cluster's name, which NATS clients need. */
  getClusterName(): string;

  /** Returns the NATS address of each member, for `servers` of a client. */
  getNatsUrls(): string[];

  /** Returns the address of each member for etcd clients: `http://HOST:PORT`. */
  getClientEndpoints(): string[];

  /** Returns the names of all members. */
  getMembers(): string[];

  /** Waits until a member without a failure leads, and returns its name. */
  getLeader(): Promise<string>;

  /**
   * Kills the leader, like a crash of its machine. Its data stay.
   *
   * @returns Its name.
   */
  killLeader(): Promise<string>;

  /** Kills a member. {@link startMember} brings it back. */
  killMember(name: string): Promise<void>;

  /** Starts a killed member with its data. */
  startMember(name: string): Promise<void>;

  /**
   * Freezes a member, by default the leader. Its connections stay open, and nothing answers.
   *
   * @returns Its name.
   */
  pause(name?: string): Promise<string>;

  /** Lets a paused member go on; all of them without a name. */
  unpause(name?: string): Promise<void>;

  /**
   * Partitions a member from all others, by default the leader. etcd clients still reach it, and learn that
   * it can't serve them. NATS clients of its broker receive nothing until they connect to another one.
   *
   * @returns Its name.
   */
  partition(name?: string): Promise<string>;

  /** Connects a member with the others again; all of them without a name. */
  reconnect(name?: string): Promise<void>;

  /** Ends all failures. */
  heal(): Promise<void>;

  /**
   * Deletes all keys and revokes all leases, for the next test. The cluster must have a leader.
   *
   * Revisions go on from where they are, and the history stays. Open watches stay open and get the deletions.
   * Whoever held a lock or a lease has lost it.
   */
  reset(): Promise<void>;

  /** Stops the cluster and deletes its data. */
  stop(): Promise<unknown>;
}

export type ServiceKind = "broker" | "raft-node" | "kv-gateway" | "watch-fanout" | "backup-agent";

export interface SeparateServicesOptions {
  /**
   * Also runs one backup agent, at n1 (false). Its backups end with the cluster, unless `QUORATE_TARGET` is
   * set.
   */
  readonly backupAgent?: boolean | undefined;
}

/**
 * A cluster of separate services. Each member stands for a machine with a broker, a raft-node, a gateway and
 * a fan-out, and a failure of the member hits them all. Services connect only to the broker of their member.
 */
export interface TestServices extends TestCluster {
  /**
   * Stops a service with SIGTERM and waits for its end: that of one member, or else all of this kind. Its
   * data stay.
   */
  stopService(kind: ServiceKind, member?: string): Promise<void>;

  /** Starts a stopped service: that of one member, or else all of this kind. {@link heal} starts them too. */
  startService(kind: ServiceKind, member?: string): Promise<void>;
}
