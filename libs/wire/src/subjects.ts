import { hexId, parseHexId, type Brand } from "@quorate/base";
import { ClusterNameError } from "./errors";

/** A cluster's name, checked to be valid as one token of a subject. */
export type ClusterName = Brand<string, "ClusterName">;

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

/** The services of the public API. Each has its own group of subjects. */
export type ApiService =
  "kv" | "lease" | "watch" | "cluster" | "maintenance" | "auth" | "lock" | "election" | "backup";

/** The queue groups. All processes of a service share the requests to its group. */
export const SERVICE_QUEUE = {
  gateway: "kv-gateway",
  fanout: "watch-fanout",
  backup: "backup-agent",
} as const;

/** The names of those services in the NATS service API. */
export const SERVICE_NAME = {
  gateway: "quorate-kv-gateway",
  fanout: "quorate-watch",
  backup: "quorate-backup",
} as const;

/** A login sends this in place of a token if a token that only tells the members' health will do while there is no leader. */
export const HEALTH_IS_ENOUGH = "health";

/** The default inbox prefix of clients without credentials. */
export const ANONYMOUS_INBOX = "_INBOX";

/**
 * The broker's user for clients without credentials. Only a broker that keeps them apart lets them use the {@link Subjects.inbox} of this
 * user, so no other broker of the cluster hears what goes there.
 */
export const ANONYMOUS_USER = "anonymous";

/** The end of a broker's `server_name` that says: no client here hears what is meant for another, or all are trusted. */
export const PRIVATE_BROKER_SUFFIX = "-private";

/**
 * The longest event subject, in characters. By default the broker limits a whole protocol line to 4096 bytes, and
 * closes the connection after a longer one.
 */
export const EVENT_SUBJECT_CHARACTERS_MAX = 2048;

/** @throws {ClusterNameError} `name` is not 1 to 64 characters of A-Z, a-z, 0-9, `_`, `-`. */
export function parseClusterName(name: string): ClusterName {
  if (!/^[A-Za-z0-9_-]{1,64}$/.test(name)) throw new ClusterNameError(name);
  return name as ClusterName;
}

/** Builds all subjects of a cluster. Member ids are hexadecimal, without leading zeros. */
export class Subjects {
  /** Nodes announce the leader here. Other processes ask for it here. */
  readonly leader: string;
  /** Gateways ask for a watch stream here. The fan-outs share the requests as a queue group. */
  readonly watchOpen: string;
  /** Backup agents announce themselves to each other here. */
  readonly agents: string;
  /** Gateways and fan-outs tell each other here which tokens are in use, and what counts against quotas. */
  readonly tokenUses: string;
  /** Gateways publish the entries of their audit logs here. */
  readonly auditEntry: string;
  /** Every gateway with an audit log searches it for the requests that come here. */
  readonly auditSearch: string;
  readonly #internal: string;
  readonly #public: string;
  readonly #lastNode: Partial<Record<NodeOperation, { readonly member: bigint; readonly subject: string }>> =
    {};

  constructor(cluster: ClusterName) {
    this.#internal = `q.${cluster}`;
    this.#public = `quorate.${cluster}`;
    this.leader = `${this.#internal}.leader`;
    this.watchOpen = `${this.#internal}.watch.open`;
    this.agents = `${this.#internal}.agent.roll`;
    this.tokenUses = `${this.#internal}.tokens`;
    this.auditEntry = `${this.#public}.audit.entry`;
    this.auditSearch = `${this.#public}.audit.search`;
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

  /** A starting process asks here if another process already runs as `member`. */
  claim(member: bigint): string {
    return `${this.#internal}.claim.${hexId(member)}`;
  }

  /** Nodes ask `member` here if it has data, before they create the cluster. Requests about healing come here too. */
  founding(member: bigint): string {
    return `${this.#internal}.founding.${hexId(member)}`;
  }

  node(member: bigint, operation: NodeOperation): string {
    // Requests mostly go to the same subject again. A known text is found in a map without being hashed.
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
   * A gateway asks the fan-out `source` here for a watch stream. Permissions for {@link Subjects.watchControl} include
   * this subject.
   */
  watchOpenAt(source: bigint): string {
    return `${this.#internal}.watch.stream.open-${hexId(source)}`;
  }

  /** Deliveries to the streams of `gateway`. `stream` is one stream or `*` for all. */
  watchDelivery(gateway: bigint, stream: string): string {
    return `${this.#internal}.watch.to.${hexId(gateway)}.${stream}`;
  }

  /** Applications send the fan-out `source` messages about the streams that it serves. */
  watchStream(source: bigint): string {
    return this.api("watch", `stream.${hexId(source)}`);
  }

  /** A method of the public API, for example `kv` and `range`. */
  api(service: ApiService, method: string): string {
    return `${this.#public}.${service}.${method}`;
  }

  /**
   * The subject for changes of `key`, for plain subscribers. The parts of the key between slashes become tokens:
   * `/jobs/7` becomes `….put.%.jobs.7`, and `….put.%.jobs.>` matches all jobs. Letters, digits, `_` and `-` stay.
   * Other bytes become `%` and two hex digits, and an empty part becomes a lone `%`. So two keys never share a
   * subject.
   *
   * @returns `undefined` if the subject would be longer than {@link EVENT_SUBJECT_CHARACTERS_MAX}.
   */
  event(kind: "put" | "delete", key: Uint8Array): string | undefined {
    if (key.length > EVENT_SUBJECT_CHARACTERS_MAX) return undefined; // avoids work for a very long key
    const subject = `${this.#public}.event.${kind}.${keyTokens(key)}`;
    return subject.length > EVENT_SUBJECT_CHARACTERS_MAX ? undefined : subject;
  }

  /** Matches the changes of all keys. */
  get anyEvent(): string {
    return `${this.#public}.event.>`;
  }

  /** A backup agent publishes the results of backups here. */
  backupEvent(event: string): string {
    return `${this.#public}.backup.event.${event}`;
  }

  /** The prefix of the inboxes of a gateway, fan-out or application that logs in as `user`. */
  inbox(user: string): string {
    return `${this.#public}.inbox.${user}`;
  }

  /** The prefix of a raft-node's inboxes. Only members, and services that send them requests, may use it. */
  nodeInbox(user: string): string {
    return `${this.#internal}.inbox.${user}`;
  }
}

/**
 * True if an answer may be sent to `reply`. The requester chooses this subject. It could name an internal subject
 * where only the answering process may publish, and so forge a message between members. So answers go only to inboxes
 * and to subjects outside the cluster.
 */
export function isReplySubject(reply: string): boolean {
  return !/^(?:q|quorate)\.[^.]*\.(?!inbox\.)/.test(reply);
}

/** The beginning of the name of a service's inbox. */
export const SERVICE_INBOX_TAG = "service-";

/** True for the inbox of a service. An application that had its answer sent there would forge the answer of a member. */
export function isServiceInbox(subject: string): boolean {
  return subject.includes(`.${SERVICE_INBOX_TAG}`) && SERVICE_INBOX.test(subject);
}

const SERVICE_INBOX = new RegExp(`^(?:q|quorate)\\.[^.]+\\.inbox\\.[^.]+\\.${SERVICE_INBOX_TAG}`);

/**
 * Returns the sender of a message on a subject of {@link Subjects.raft} or {@link Subjects.snapshot}. Trustworthy,
 * because the broker lets only this member publish there. `undefined` for any other subject.
 */
export function senderOf(subject: string): bigint | undefined {
  const [prefix, , group, from, to, ...rest] = subject.split(".");
  if (prefix !== "q" || (group !== "raft" && group !== "snap") || to === undefined || rest.length > 0)
    return undefined;
  return from !== undefined && /^[0-9a-f]{1,16}$/.test(from) ? parseHexId(from) : undefined;
}

/** Returns the only member that answers on a subject of {@link Subjects.node}. `undefined` for any other subject. */
export function answererOf(subject: string): bigint | undefined {
  const [prefix, , group, member, operation, ...rest] = subject.split(".");
  if (prefix !== "q" || group !== "node" || operation === undefined || rest.length > 0) return undefined;
  return member !== undefined && /^[0-9a-f]{1,16}$/.test(member) ? parseHexId(member) : undefined;
}

/** True if only one member receives the messages to this subject. */
export function hasOneReceiver(subject: string): boolean {
  return /^q\.[^.]+\.(?:raft|snap|node)\./.test(subject);
}

/** True if the messages to this subject are about the watch streams of one gateway, or of one fan-out. Only it subscribes. */
export function isWatchStream(subject: string): boolean {
  const [prefix, , group, kind] = subject.split(".");
  return prefix === "q" && group === "watch" && (kind === "to" || kind === "stream");
}

const SLASH = 0x2f;

function keyTokens(key: Uint8Array): string {
  let tokens = "";
  let partStart = 0;
  for (let at = 0; at <= key.length; at += 1) {
    if (at < key.length && key[at] !== SLASH) {
      tokens += encodedByte(key[at]!);
      continue;
    }
    if (at === partStart) tokens += "%";
    if (at < key.length) tokens += ".";
    partStart = at + 1;
  }
  return tokens;
}

const ENCODED_BYTES = Array.from({ length: 256 }, (_, byte) => {
  const character = String.fromCharCode(byte);
  return /[A-Za-z0-9_-]/.test(character) ? character : `%${byte.toString(16).padStart(2, "0")}`;
});

function encodedByte(byte: number): string {
  return ENCODED_BYTES[byte]!;
}
