import type { QuorateClient } from "@quorate/client";

/**
 * A cluster for tests, in containers or as processes of this machine. Its members are named n1, n2 and so on,
 * and each has a broker of its own.
 *
 * A call that injects a failure returns once the failure is in effect, and doesn't wait until the other
 * members have a new leader. A call that ends failures returns once the affected members serve again, or at
 * once if too few members run for a quorum.
 */
export interface TestCluster extends AsyncDisposable {
  /** Returns a client that is connected to all members. The client is closed when the cluster stops. */
  getClient(): QuorateClient;

  /** Returns the cluster's name, which NATS clients need. */
  getClusterName(): string;

  /** Returns the NATS address of each member, for `servers` of a client. */
  getNatsUrls(): string[];

  /** Returns the address of each member for etcd clients: `http://HOST:PORT`. */
  getClientEndpoints(): string[];

  /** Returns the names of all members. */
  getMembers(): string[];

  /** Waits until a healthy member is the leader, and returns that member's name. */
  getLeader(): Promise<string>;

  /**
   * Kills the leader, like a crash of its machine. The member's data are kept.
   *
   * @returns The name of the killed member.
   */
  killLeader(): Promise<string>;

  /** Kills a member. {@link startMember} brings it back. */
  killMember(name: string): Promise<void>;

  /** Starts a killed member with its data. */
  startMember(name: string): Promise<void>;

  /**
   * Freezes a member, by default the leader. The member's connections stay open, but it doesn't respond.
   *
   * @returns The name of the paused member.
   */
  pause(name?: string): Promise<string>;

  /** Resumes a paused member. If `name` is omitted, resumes all paused members. */
  unpause(name?: string): Promise<void>;

  /**
   * Partitions a member from all others, by default the leader. etcd clients still reach the member, and
   * learn that it can't serve them. NATS clients of the member's broker receive nothing until they connect to
   * another broker.
   *
   * @returns The name of the partitioned member.
   */
  partition(name?: string): Promise<string>;

  /** Ends the partition of a member. If `name` is omitted, reconnects all partitioned members. */
  reconnect(name?: string): Promise<void>;

  /** Ends all injected failures. */
  heal(): Promise<void>;

  /**
   * Deletes all keys and revokes all leases, for the next test. The cluster must have a leader.
   *
   * The revision is not reset, and the history is kept. Open watches stay open and receive the deletions.
   * Clients lose their locks and leases.
   */
  reset(): Promise<void>;

  /** Stops the cluster and deletes its data. */
  stop(): Promise<unknown>;
}

export type ServiceKind = "broker" | "raft-node" | "kv-gateway" | "watch-fanout" | "backup-agent";

export interface SeparateServicesOptions {
  /**
   * Also runs one backup agent, at member n1. Default: false. The backups are deleted when the cluster stops,
   * unless `QUORATE_TARGET` is set.
   */
  readonly backupAgent?: boolean | undefined;
}

/**
 * A cluster of separate services. Each member represents a machine with a broker, a raft-node, a kv-gateway
 * and a watch-fanout, and a failure of the member affects all four. Services connect only to the broker of
 * their member.
 */
export interface TestServices extends TestCluster {
  /**
   * Stops a service with SIGTERM and waits until it exits. If `member` is omitted, stops all services of this
   * kind. The services' data are kept.
   */
  stopService(kind: ServiceKind, member?: string): Promise<void>;

  /**
   * Starts a stopped service. If `member` is omitted, starts all stopped services of this kind. {@link heal}
   * also starts stopped services.
   */
  startService(kind: ServiceKind, member?: string): Promise<void>;
}
