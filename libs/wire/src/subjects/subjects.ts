import { hexId, parseHexId } from "@quorate/base";
import { PublicSubjects, type ClusterName } from "@quorate/protocol";

/** The requests that each raft-node answers on its own subjects. */
export type NodeOperation =
  | "propose"
  | "read"
  | "lease"
  | "status"
  | "maintenance"
  | "membership"
  | "feed"
  | "history"
  | "seat"
  | "backup";

/**
 * Builds all subjects of a cluster. Those that only its services use begin with `q.CLUSTER`. Member ids are
 * hexadecimal, without leading zeros.
 */
export class Subjects extends PublicSubjects {
  /** Nodes announce the leader here. Other processes ask for it here. */
  readonly leader: string;
  /** Gateways ask for a watch stream here. The fan-outs share the requests as a queue group. */
  readonly watchOpen: string;
  /** Backup agents announce themselves to each other here. */
  readonly agents: string;
  /** Gateways and fan-outs tell each other here which tokens are in use, and what counts against quotas. */
  readonly tokenUses: string;
  readonly #internal: string;
  readonly #lastNode: Partial<Record<NodeOperation, { readonly member: bigint; readonly subject: string }>> =
    {};

  constructor(cluster: ClusterName) {
    super(cluster);
    this.#internal = `q.${cluster}`;
    this.leader = `${this.#internal}.leader`;
    this.watchOpen = `${this.#internal}.watch.open`;
    this.agents = `${this.#internal}.agent.roll`;
    this.tokenUses = `${this.#internal}.tokens`;
  }

  /** Raft messages. Broker permissions allow only the member `from` to publish here. */
  raft(from: bigint, to: bigint): string {
    return `${this.#internal}.raft.${hexId(from)}.${hexId(to)}`;
  }

  /** The subscription of `to` for messages from all its peers. */
  raftFromAny(to: bigint): string {
    return `${this.#internal}.raft.*.${hexId(to)}`;
  }

  snapshot(from: bigint, to: bigint): string {
    return `${this.#internal}.snap.${hexId(from)}.${hexId(to)}`;
  }

  snapshotFromAny(to: bigint): string {
    return `${this.#internal}.snap.*.${hexId(to)}`;
  }

  /** The subject on which a starting process checks whether another process already runs as `member`. */
  claim(member: bigint): string {
    return `${this.#internal}.claim.${hexId(member)}`;
  }

  /**
   * The subject on which nodes ask `member` whether it has data, before they bootstrap the cluster. Requests
   * about replacing members come here too.
   */
  bootstrap(member: bigint): string {
    return `${this.#internal}.founding.${hexId(member)}`;
  }

  node(member: bigint, operation: NodeOperation): string {
    // Requests mostly go to the same subject again. The same string object is found in a map without being
    // hashed again.
    const last = this.#lastNode[operation];
    if (last?.member === member) return last.subject;
    const subject = `${this.#internal}.node.${hexId(member)}.${operation}`;
    this.#lastNode[operation] = { member, subject };
    return subject;
  }

  /** The events that `member` has applied. */
  feed(member: bigint): string {
    return `${this.#internal}.feed.${hexId(member)}`;
  }

  /** Gateways send the fan-out `source` messages about the streams that it serves. */
  watchControl(source: bigint): string {
    return `${this.#internal}.watch.stream.${hexId(source)}`;
  }

  /**
   * A gateway asks the fan-out `source` here for a watch stream. Permissions for
   * {@link Subjects.watchControl} include this subject.
   */
  watchOpenAt(source: bigint): string {
    return `${this.#internal}.watch.stream.open-${hexId(source)}`;
  }

  /** Deliveries to the streams of `gateway`. `stream` is one stream or `*` for all. */
  watchDelivery(gateway: bigint, stream: string): string {
    return `${this.#internal}.watch.to.${hexId(gateway)}.${stream}`;
  }

  /**
   * Reserved for new kinds of messages from one member to another, so that they need no new permission in the
   * brokers of users. As with Raft's messages, only `from` may publish here. `undefined` stands for any
   * member, in a subscription.
   */
  peerExtension(from: bigint | undefined, to: bigint, name: string): string {
    return `${this.#internal}.ext.peer.${from === undefined ? "*" : hexId(from)}.${hexId(to)}.${name}`;
  }

  /** Reserved in the same way, for new requests of any service to one member. */
  nodeExtension(member: bigint, name: string): string {
    return `${this.#internal}.ext.node.${hexId(member)}.${name}`;
  }

  /** Reserved in the same way, for new messages among the members, gateways and fan-outs. */
  serviceExtension(name: string): string {
    return `${this.#internal}.ext.all.${name}`;
  }

  /** The prefix of a raft-node's inboxes. Only members, and services that send them requests, may use it. */
  nodeInbox(user: string): string {
    return `${this.#internal}.inbox.${user}`;
  }
}

/**
 * True if a response may be sent to `reply`. The requester chooses this subject. It could name an internal
 * subject where only the responding process may publish, and so forge a message between members. So responses
 * go only to inboxes and to subjects outside the cluster.
 */
export function isAllowedReplySubject(reply: string): boolean {
  return !/^(?:q|quorate)\.[^.]*\.(?!inbox\.)/.test(reply);
}

/** The beginning of the name of a service's inbox. */
export const SERVICE_INBOX_TAG = "service-";

/**
 * True for the inbox of a service. An application that had its response sent there would forge the response
 * of a member.
 */
export function isServiceInbox(subject: string): boolean {
  return subject.includes(`.${SERVICE_INBOX_TAG}`) && SERVICE_INBOX.test(subject);
}

const SERVICE_INBOX = new RegExp(`^(?:q|quorate)\\.[^.]+\\.inbox\\.[^.]+\\.${SERVICE_INBOX_TAG}`);

/**
 * Returns the sender of a message on a subject of {@link Subjects.raft} or {@link Subjects.snapshot}.
 * Trustworthy, because the broker lets only this member publish there. `undefined` for any other subject.
 */
export function senderOf(subject: string): bigint | undefined {
  const [prefix, , group, from, to, ...extraTokens] = subject.split(".");
  if (prefix !== "q" || (group !== "raft" && group !== "snap") || to === undefined || extraTokens.length > 0)
    return undefined;
  return from !== undefined && /^[0-9a-f]{1,16}$/.test(from) ? parseHexId(from) : undefined;
}

/**
 * Returns the only member that answers on a subject of {@link Subjects.node}. `undefined` for any other
 * subject.
 */
export function respondingMember(subject: string): bigint | undefined {
  const [prefix, , group, member, operation, ...extraTokens] = subject.split(".");
  if (prefix !== "q" || group !== "node" || operation === undefined || extraTokens.length > 0)
    return undefined;
  return member !== undefined && /^[0-9a-f]{1,16}$/.test(member) ? parseHexId(member) : undefined;
}

/** True if only one member receives the messages to this subject. */
export function hasOneReceiver(subject: string): boolean {
  return /^q\.[^.]+\.(?:raft|snap|node)\./.test(subject);
}

/**
 * True if the messages to this subject are about the watch streams of one gateway or one fan-out, which is
 * its only subscriber.
 */
export function isWatchStream(subject: string): boolean {
  const [prefix, , group, kind] = subject.split(".");
  return prefix === "q" && group === "watch" && (kind === "to" || kind === "stream");
}
