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
  /** The election of the one fan-out that publishes change events. */
  | "seat"
  | "backup";

/**
 * Builds all subjects of a cluster. Those that only its services use begin with `q.CLUSTER`. Member ids are
 * hexadecimal, without leading zeros.
 */
export class Subjects extends PublicSubjects {
  /**
   * The subject on which raft nodes announce the leader, and on which other processes ask who the leader is.
   */
  readonly leader: string;
  /** The subject on which gateways open watch streams. The fan-outs subscribe to it as a queue group. */
  readonly watchOpen: string;
  /** The subject on which backup agents announce themselves to each other. */
  readonly agents: string;
  /**
   * The subject on which gateways and fan-outs tell each other which auth tokens are in use, and what usage
   * counts against quotas.
   */
  readonly tokenUses: string;
  readonly #internalPrefix: string;
  readonly #lastNodeSubjectByOperation: Partial<
    Record<NodeOperation, { readonly member: bigint; readonly subject: string }>
  > = {};

  constructor(cluster: ClusterName) {
    super(cluster);
    this.#internalPrefix = `q.${cluster}`;
    this.leader = `${this.#internalPrefix}.leader`;
    this.watchOpen = `${this.#internalPrefix}.watch.open`;
    this.agents = `${this.#internalPrefix}.agent.roll`;
    this.tokenUses = `${this.#internalPrefix}.tokens`;
  }

  /**
   * Returns the subject for Raft messages from one member to another. Broker permissions allow only the
   * member `from` to publish to it.
   */
  raft(from: bigint, to: bigint): string {
    return `${this.#internalPrefix}.raft.${hexId(from)}.${hexId(to)}`;
  }

  /** Returns the wildcard subject with which the member `to` receives Raft messages from all its peers. */
  raftFromAny(to: bigint): string {
    return `${this.#internalPrefix}.raft.*.${hexId(to)}`;
  }

  snapshot(from: bigint, to: bigint): string {
    return `${this.#internalPrefix}.snap.${hexId(from)}.${hexId(to)}`;
  }

  snapshotFromAny(to: bigint): string {
    return `${this.#internalPrefix}.snap.*.${hexId(to)}`;
  }

  /** The subject on which a starting process checks whether another process already runs as `member`. */
  claim(member: bigint): string {
    return `${this.#internalPrefix}.claim.${hexId(member)}`;
  }

  /**
   * Returns the subject on which other nodes ask `member` whether it already has data, before they bootstrap
   * the cluster. Requests about replacing members use this subject too.
   */
  bootstrap(member: bigint): string {
    return `${this.#internalPrefix}.founding.${hexId(member)}`;
  }

  node(member: bigint, operation: NodeOperation): string {
    // Most requests go to the same member as the previous request. Reusing the same string object lets later
    // map lookups skip hashing the subject again.
    const cached = this.#lastNodeSubjectByOperation[operation];
    if (cached?.member === member) return cached.subject;
    const subject = `${this.#internalPrefix}.node.${hexId(member)}.${operation}`;
    this.#lastNodeSubjectByOperation[operation] = { member, subject };
    return subject;
  }

  /**
   * Returns the subject on which `member` publishes the events that it has applied, for the watch fan-outs.
   */
  feed(member: bigint): string {
    return `${this.#internalPrefix}.feed.${hexId(member)}`;
  }

  /**
   * Returns the subject on which gateways send control messages to the fan-out `fanoutId`, about the watch
   * streams that it serves.
   */
  watchControl(fanoutId: bigint): string {
    return `${this.#internalPrefix}.watch.stream.${hexId(fanoutId)}`;
  }

  /**
   * Returns the subject on which a gateway opens a watch stream at one specific fan-out, `fanoutId`. The
   * permissions for {@link Subjects.watchControl} also cover this subject.
   */
  watchOpenAt(fanoutId: bigint): string {
    return `${this.#internalPrefix}.watch.stream.open-${hexId(fanoutId)}`;
  }

  /**
   * Returns the subject for watch deliveries to `gateway`. `stream` names one watch stream, or is `*` for all
   * streams.
   */
  watchDelivery(gateway: bigint, stream: string): string {
    return `${this.#internalPrefix}.watch.to.${hexId(gateway)}.${stream}`;
  }

  /**
   * Returns a subject that is reserved for future kinds of member-to-member messages, so that adding them
   * requires no new permissions on users' brokers. As with Raft messages, only the member `from` may publish
   * to it. In a subscription, `undefined` stands for any member.
   */
  peerExtension(from: bigint | undefined, to: bigint, name: string): string {
    return `${this.#internalPrefix}.ext.peer.${from === undefined ? "*" : hexId(from)}.${hexId(to)}.${name}`;
  }

  /**
   * Returns a subject that is reserved for future requests from any service to one member, so that adding
   * them requires no new broker permissions.
   */
  nodeExtension(member: bigint, name: string): string {
    return `${this.#internalPrefix}.ext.node.${hexId(member)}.${name}`;
  }

  /**
   * Returns a subject that is reserved for future messages among members, gateways and fan-outs, so that
   * adding them requires no new broker permissions.
   */
  serviceExtension(name: string): string {
    return `${this.#internalPrefix}.ext.all.${name}`;
  }

  /** The prefix of a raft-node's inboxes. Only members, and services that send them requests, may use it. */
  nodeInbox(user: string): string {
    return `${this.#internalPrefix}.inbox.${user}`;
  }
}

/**
 * True if a response may be sent to the subject `reply`. The requester chooses the reply subject. A malicious
 * requester could name an internal subject to which only the responder may publish, and so forge a message
 * between members. Therefore responses go only to inboxes, and to subjects outside the cluster's namespace.
 */
export function isAllowedReplySubject(reply: string): boolean {
  return !/^(?:q|quorate)\.[^.]*\.(?!inbox\.)/.test(reply);
}

/** The prefix that marks an inbox name as belonging to one of Quorate's own services. */
export const SERVICE_INBOX_TAG = "service-";

/**
 * True if `subject` is the inbox of one of Quorate's own services. An application must not name such an inbox
 * as its reply subject, because it could then forge a member's response.
 */
export function isServiceInbox(subject: string): boolean {
  return subject.includes(`.${SERVICE_INBOX_TAG}`) && SERVICE_INBOX_PATTERN.test(subject);
}

const SERVICE_INBOX_PATTERN = new RegExp(`^(?:q|quorate)\\.[^.]+\\.inbox\\.[^.]+\\.${SERVICE_INBOX_TAG}`);

/**
 * Returns the sender's member id from a subject of {@link Subjects.raft} or {@link Subjects.snapshot}, or
 * `undefined` for any other subject. The id can be trusted, because the broker lets only that member publish
 * to the subject.
 */
export function senderOf(subject: string): bigint | undefined {
  const [prefix, , category, from, to, ...extraTokens] = subject.split(".");
  if (
    prefix !== "q" ||
    (category !== "raft" && category !== "snap") ||
    to === undefined ||
    extraTokens.length > 0
  )
    return undefined;
  return from !== undefined && /^[0-9a-f]{1,16}$/.test(from) ? parseHexId(from) : undefined;
}

/**
 * Returns the only member that answers on a subject of {@link Subjects.node}. `undefined` for any other
 * subject.
 */
export function respondingMember(subject: string): bigint | undefined {
  const [prefix, , category, member, operation, ...extraTokens] = subject.split(".");
  if (prefix !== "q" || category !== "node" || operation === undefined || extraTokens.length > 0)
    return undefined;
  return member !== undefined && /^[0-9a-f]{1,16}$/.test(member) ? parseHexId(member) : undefined;
}

/** True if only one member receives the messages to this subject. */
export function hasOneReceiver(subject: string): boolean {
  return /^q\.[^.]+\.(?:raft|snap|node)\./.test(subject);
}

/**
 * True if this subject carries watch-stream messages for one gateway or one fan-out. That process is the
 * subject's only subscriber.
 */
export function isWatchStream(subject: string): boolean {
  const [prefix, , category, watchSubjectKind] = subject.split(".");
  return (
    prefix === "q" && category === "watch" && (watchSubjectKind === "to" || watchSubjectKind === "stream")
  );
}
