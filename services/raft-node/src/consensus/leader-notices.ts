import type { PeerGossip } from "@quorate/lifecycle";
import { isSameCluster, type Lineage } from "@quorate/lineage";
import { tryDecode } from "@quorate/protocol";
import type { MemberId, Term } from "@quorate/raft";
import type { Subscription, Transport } from "@quorate/transport";
import {
  decodeLeaderNotice,
  encodeLeaderNotice,
  type NodeMember,
  type StoreCapacity,
  type Subjects,
} from "@quorate/wire";

export interface LeaderNoticesOptions {
  readonly self: NodeMember;
  /** The initial members from this member's configuration. Empty if this member joins a running cluster. */
  readonly members: readonly NodeMember[];
  /** The term that this member knew when it was started. */
  readonly startTerm: Term;
  readonly lineage: Lineage;
}

export interface LeaderNoticesDependencies {
  readonly transport: Transport;
  readonly subjects: Subjects;
  /** Returns how long the cluster may be without a leader before clients are told. */
  readonly leaderLostAfterMs: () => number;
  /**
   * Returns what this member knows about other clusters of the same name. The result is included in the
   * leader notices, the messages that say which member leads.
   */
  readonly surroundings?: (() => PeerGossip & { readonly lineage?: Lineage }) | undefined;
}

/**
 * Publishes leader notices: NATS messages that say which member leads. A notice is published on every change
 * of the leadership, and whenever an empty message on the leader subject asks for one. A notice also holds
 * the sender's name and client URLs, so that every member can list all members.
 */
export class LeaderNotices {
  /** The names and URLs of the members, from their leader notices or from this member's configuration. */
  readonly #members = new Map<bigint, NodeMember>();
  /** The applied membership. `undefined` before the cluster has committed one. */
  #appliedMembers: readonly NodeMember[] | undefined;
  #leadership: { readonly term: Term; readonly leader: MemberId | undefined };
  #subscription: Subscription | undefined;
  #getFreeSpace: (() => StoreCapacity) | undefined;
  #isLeaseLimitReached = false;
  #reconnects = 0;

  constructor(
    private readonly options: LeaderNoticesOptions,
    private readonly dependencies: LeaderNoticesDependencies,
  ) {
    this.#leadership = { term: options.startTerm, leader: undefined };
    for (const member of options.members) this.#members.set(member.id, member);
    this.#members.set(options.self.id, options.self);
  }

  /** Returns the members, sorted by id as in etcd. */
  members(): NodeMember[] {
    return [...(this.#appliedMembers ?? this.#initialMembers())];
  }

  /** Sets the applied membership. From now on it alone decides who is a member. */
  setMembership(members: readonly NodeMember[]): void {
    this.#appliedMembers = members;
    const ids = new Set<bigint>(members.map(({ id }) => id));
    for (const id of this.#members.keys()) if (!ids.has(id)) this.#members.delete(id);
  }

  /**
   * Starts publishing leader notices. Must be called before this member answers any request, because the
   * first notice tells the clients that this restarted member no longer leads.
   */
  start(): void {
    const { transport, subjects } = this.dependencies;
    this.#subscription = transport.subscribe(subjects.leader, ({ payload, reply }) => {
      if (payload.length === 0) this.#publish(reply);
      else this.#receiveNotice(payload);
    });
    this.#publish();
    // An empty message asks the other members for their notices.
    transport.publish(subjects.leader, new Uint8Array(0));
  }

  stop(): void {
    this.#subscription?.unsubscribe();
  }

  leadershipChanged(leadership: { readonly term: Term; readonly leader: MemberId | undefined }): void {
    this.#leadership = leadership;
    this.#publish();
  }

  /**
   * Sets the function that returns the store's free space. The leader includes the free space in its notices.
   */
  freeSpaceChanged(freeSpace: () => StoreCapacity): void {
    this.#getFreeSpace = freeSpace;
    if (this.#leadership.leader === this.options.self.id) this.#publish();
  }

  /** Records whether the cluster has reached its limit of leases. The leader's notices include this flag. */
  setFullOfLeases(isFull: boolean): void {
    this.#isLeaseLimitReached = isFull;
    if (this.#leadership.leader === this.options.self.id) this.#publish();
  }

  /** Tells the gateways that messages may have been lost: this member's notices, and their proposals. */
  reconnected(): void {
    this.#reconnects += 1;
    this.#publish();
  }

  #publish(subject = this.dependencies.subjects.leader): void {
    const { term, leader } = this.#leadership;
    const notice = encodeLeaderNotice({
      lineage: this.options.lineage,
      ...this.dependencies.surroundings?.(),
      sender: this.options.self.id,
      term,
      leader,
      member: this.options.self,
      room: leader === this.options.self.id ? this.#getFreeSpace?.() : undefined,
      isFullOfLeases: this.#isLeaseLimitReached,
      reconnects: this.#reconnects,
      leaderLostAfterMs: this.dependencies.leaderLostAfterMs(),
    });
    this.dependencies.transport.publish(subject, notice);
  }

  /**
   * Returns the configured initial members. A member that joins a running cluster has none configured, and
   * must not list itself as the whole cluster.
   */
  #initialMembers(): NodeMember[] {
    if (this.options.members.length === 0) return [];
    return [...this.#members.values()].sort((a, b) => (a.id < b.id ? -1 : 1));
  }

  #isMember(id: bigint): boolean {
    return this.#appliedMembers === undefined
      ? this.#members.has(id)
      : this.#appliedMembers.some((member) => member.id === id);
  }

  #receiveNotice(payload: Uint8Array): void {
    // Any client may publish on the leader subject, so a notice may be malformed. Such a notice is ignored.
    // At worst, one member's name and URLs are then missing from the member list.
    const { member, lineage } = tryDecode(decodeLeaderNotice, payload) ?? {};
    if (lineage !== undefined && !isSameCluster(lineage, this.options.lineage)) return;
    if (member !== undefined && this.#isMember(member.id)) this.#members.set(member.id, member);
  }
}
