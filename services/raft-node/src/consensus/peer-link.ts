import { type ActorRef, hexId, messageOf } from "@quorate/base";
import { isSameCluster } from "@quorate/lineage";
import type { Envelope, MemberId, Message } from "@quorate/raft";
import { isOldVersion, CLUSTER_VERSION_FIRST } from "@quorate/state-machine";
import type { Logger } from "@quorate/telemetry";
import type { InboundMessage, Subscription, Transport } from "@quorate/transport";
import {
  decodePeerEnvelope,
  encodePeerEnvelopeBorrowed,
  type IntegrityMessage,
  type PeerEnvelope,
  type Subjects,
} from "@quorate/wire";
import type { EntryTraces } from "./entry-traces";
import { PeerTraffic } from "../meters/peer-traffic";
import type { RaftMessage } from "../messages/raft-messages";

export interface PeerLinkOptions {
  readonly clusterId: bigint;
  /** The cluster's nonce, which tells apart clusters with the same id. See `ClusterIdentity`. */
  readonly mark?: number | undefined;
  readonly memberId: MemberId;
  readonly incarnation: number;
  /** Random per start, 32 bits. */
  readonly bootNonce: number;
  /**
   * Bytes of entries after which a publish is split. Keeps it small enough that the transport never has to
   * fragment it.
   */
  readonly publishBytesMax: number;
  /** The highest cluster version that this member can apply. */
  readonly clusterVersionMax: number;
}

export interface PeerLinkDependencies {
  readonly subjects: Subjects;
  readonly transport: Transport;
  readonly raft: ActorRef<RaftMessage>;
  readonly logger: Logger;
  readonly traces?: EntryTraces | undefined;
  /** Called when the member `by` reports that it has applied the removal of this member. */
  readonly onRemoved: (by: MemberId) => void;
  /** Called when the member `by` reports a cluster version that this member can't apply. */
  readonly outdated: (by: MemberId, clusterVersion: number) => void;
  /**
   * Called when the member `by` knows a later start of this member, or a different start with the same
   * number. So this member's disk was rolled back, and has lost the votes and entries of that start.
   */
  readonly rolledBack?: ((by: MemberId) => void) | undefined;
  /** Called for each accepted envelope. */
  readonly onMessages: (from: MemberId, messages: readonly Message[]) => void;
  /**
   * Exchanges integrity reports, such as effect hashes. They travel with Raft's messages, but Raft does not
   * see them.
   */
  readonly integrity: {
    /** Returns the report to send with a heartbeat response. */
    currentReport(): IntegrityMessage;
    receiveReport(from: MemberId, incarnation: number, report: IntegrityMessage): void;
  };
}

/** The newest known start of a sender. */
interface KnownSender {
  /** The subject of its messages to this member. Cached, because every message is checked against it. */
  readonly subject: string;
  readonly incarnation: number;
  readonly bootNonce: number;
  readonly clusterVersionMax: number;
}

/**
 * What an envelope tells its receiver about the receiver itself: that it was removed, or which of its starts
 * the sender knows.
 */
type ReceiverStatus = Pick<PeerEnvelope, "receiverRemoved" | "knownStart">;

/** The kinds of message that a member sends while it looks for a leader. */
const LEADER_SEARCH_KINDS: readonly Message["kind"][] = ["pre-vote", "vote", "read-index"];

/**
 * Sends Raft messages over the broker, one publish per peer and turn. A received envelope is accepted only if
 * cluster, receiver and version fit. Its sender must match the `<from>` token of the subject, which the
 * broker's permissions guarantee. It must also come from the newest start of the sender that this member
 * knows.
 */
export class PeerLink {
  readonly traffic = new PeerTraffic();
  /** The subjects of the messages to other members. */
  readonly #subjects = new Map<MemberId, string>();
  readonly #senders = new Map<MemberId, KnownSender>();
  #removed: ReadonlySet<MemberId> = new Set();
  #clusterVersion = CLUSTER_VERSION_FIRST;
  #subscription: Subscription | undefined;
  #dropped = 0;

  constructor(
    private readonly options: PeerLinkOptions,
    private readonly dependencies: PeerLinkDependencies,
  ) {}

  /** The members to which messages go without a broker at the moment. */
  get directPeers(): readonly MemberId[] {
    const { transport, subjects } = this.dependencies;
    const isDirect = (to: MemberId): boolean => transport.isDirect(subjects.raft(this.options.memberId, to));
    return [...this.traffic.peers.keys()].filter(isDirect);
  }

  start(): void {
    const { transport, subjects } = this.dependencies;
    const inbox = subjects.raftFromAny(this.options.memberId);
    this.#subscription = transport.subscribe(inbox, (message) => this.#receive(message));
  }

  stop(): void {
    this.#subscription?.unsubscribe();
  }

  /** @param members Removed members. They never come back under these ids. */
  setRemoved(members: readonly MemberId[]): void {
    this.#removed = new Set(members);
  }

  /** @param version The applied cluster version. */
  setClusterVersion(version: number): void {
    this.#clusterVersion = version;
  }

  /**
   * Returns the highest cluster version that `member` can apply, from its newest start. `undefined` if no
   * message of it has come yet.
   */
  clusterVersionMaxOf(member: MemberId): number | undefined {
    return this.#senders.get(member)?.clusterVersionMax;
  }

  /** Asks `to` whether it has applied the removal of this member. If it has not, it ignores the message. */
  queryRemoval(to: MemberId): void {
    this.#publish(to, []);
  }

  /**
   * Asks the broker whether `to` has a subscription. The request is an empty envelope, which `to` ignores.
   *
   * @param settled `true`: it has none. `false`: it has one, or the broker did not answer within `withinMs`.
   */
  probe(to: MemberId, withinMs: number, settled: (hasNoResponders: boolean) => void): void {
    this.dependencies.transport.request(
      this.#subjectTo(to),
      this.#encodeEnvelope(to, []),
      { timeoutMs: withinMs },
      ({ kind }) => settled(kind === "no-responders"),
    );
  }

  sendIntegrityReport(to: MemberId, integrity: IntegrityMessage): void {
    this.#publish(to, [], integrity);
  }

  send(envelopes: readonly Envelope[]): void {
    for (const [to, messages] of groupByReceiver(envelopes)) {
      for (const part of split(messages, this.options.publishBytesMax)) {
        // With each heartbeat response the leader learns the effect hash of a follower's state.
        const hasHeartbeatResponse = part.some(({ kind }) => kind === "heartbeat-response");
        if (
          !this.#publish(
            to,
            part,
            hasHeartbeatResponse ? this.dependencies.integrity.currentReport() : undefined,
          )
        )
          this.dependencies.raft.tell({ kind: "unreachable", member: to });
      }
    }
  }

  #subjectTo(to: MemberId): string {
    let subject = this.#subjects.get(to);
    if (subject === undefined) {
      subject = this.dependencies.subjects.raft(this.options.memberId, to);
      this.#subjects.set(to, subject);
    }
    return subject;
  }

  #publish(
    to: MemberId,
    messages: readonly Message[],
    integrity?: IntegrityMessage,
    receiverStatus?: ReceiverStatus,
  ): boolean {
    const headers = this.dependencies.traces?.headersFor(messages);
    const envelope = this.#encodeEnvelope(to, messages, integrity, receiverStatus);
    const isSent = this.dependencies.transport.publish(this.#subjectTo(to), envelope, headers && { headers });
    const counts = this.traffic.of(to);
    if (isSent) counts.sentBytes += envelope.length;
    else {
      counts.failures += 1;
      if (messages.some(({ kind }) => kind === "heartbeat")) this.traffic.heartbeatFailures += 1;
    }
    return isSent;
  }

  /**
   * Encodes an envelope into a reused buffer. That is safe because the transport copies the bytes at once.
   */
  #encodeEnvelope(
    to: MemberId,
    messages: readonly Message[],
    integrity?: IntegrityMessage,
    receiverStatus?: ReceiverStatus,
  ): Uint8Array {
    const { clusterId, mark, memberId, incarnation, bootNonce, clusterVersionMax } = this.options;
    return encodePeerEnvelopeBorrowed({
      clusterId,
      mark,
      from: memberId,
      to,
      incarnation,
      bootNonce,
      messages,
      clusterVersion: this.#clusterVersion,
      clusterVersionMax,
      receiverRemoved: receiverStatus?.receiverRemoved,
      knownStart: receiverStatus?.knownStart,
      integrity,
    });
  }

  #receive(inbound: InboundMessage): void {
    let envelope: PeerEnvelope;
    try {
      envelope = decodePeerEnvelope(inbound.payload);
    } catch (error) {
      return this.#drop(inbound.subject, `undecodable: ${messageOf(error)}`);
    }
    const why = this.#findDropReason(envelope, inbound.subject);
    if (why !== undefined) return this.#drop(inbound.subject, why);
    this.traffic.of(envelope.from).receivedBytes += inbound.payload.length;
    const { from, incarnation, messages, integrity, clusterVersion = CLUSTER_VERSION_FIRST } = envelope;
    if (clusterVersion > this.options.clusterVersionMax)
      return this.dependencies.outdated(from, clusterVersion);
    if (envelope.unreadable === true)
      return this.#drop(inbound.subject, "its format is unknown: the sender may run a newer build");
    if (envelope.knownStart !== undefined) return this.#checkForRollback(envelope, envelope.knownStart);
    if (envelope.receiverRemoved === true) return this.dependencies.onRemoved(from);
    // A removed member that missed its removal looks for a leader. It must not disturb the cluster, and gets
    // the reason why it finds none. Its other messages may still be useful, such as the last appends of a
    // leader that removed itself.
    const seeksLeader =
      messages.length === 0 || messages.some(({ kind }) => LEADER_SEARCH_KINDS.includes(kind));
    if (seeksLeader && this.#removed.has(from)) {
      this.#publish(from, [], undefined, { receiverRemoved: true });
      return;
    }
    if (integrity !== undefined) this.dependencies.integrity.receiveReport(from, incarnation, integrity);
    this.dependencies.traces?.received(inbound.headers);
    this.dependencies.onMessages(from, messages);
    this.dependencies.raft.tell({ kind: "peer", from, incarnation, messages });
  }

  /**
   * Returns why the envelope must be dropped, or `undefined` if it is accepted. Also records a newer start of
   * its sender.
   */
  #findDropReason(envelope: PeerEnvelope, subject: string): string | undefined {
    const { clusterId, memberId } = this.options;
    if (envelope.clusterId !== clusterId) return `it belongs to cluster ${hexId(envelope.clusterId)}`;
    if (!isSameCluster(envelope, this.options)) return "it belongs to another cluster with the same id";
    if (envelope.to !== memberId) return `it is for member ${hexId(envelope.to)}`;
    const sender = this.#senders.get(envelope.from);
    if (subject !== (sender?.subject ?? this.dependencies.subjects.raft(envelope.from, memberId)))
      return "its sender does not match its subject";
    const { clusterVersion = 0, clusterVersionMax = clusterVersion } = envelope;
    // A member that is too corrupt to start reports no version.
    if (isOldVersion(clusterVersionMax) && envelope.integrity?.senderCorrupt === undefined)
      return "the build of its sender is too old to work beside this one: stop that member, and start it with this build";
    const { incarnation, bootNonce } = envelope;
    if (sender === undefined || incarnation > sender.incarnation) {
      this.#senders.set(envelope.from, { subject, incarnation, bootNonce, clusterVersionMax });
      return undefined;
    }
    if (incarnation === sender.incarnation && bootNonce === sender.bootNonce) return undefined;
    // The envelope is not from the newest known start of its sender. It may just be late. But if that process
    // still runs, it must learn why its messages are dropped, so it is told which start this member knows.
    const knownStart = { incarnation: sender.incarnation, bootNonce: sender.bootNonce };
    if (envelope.knownStart === undefined) this.#publish(envelope.from, [], undefined, { knownStart });
    return incarnation < sender.incarnation
      ? "its sender has restarted since"
      : "two processes use the identity of its sender";
  }

  #checkForRollback({ from, mark }: PeerEnvelope, known: NonNullable<PeerEnvelope["knownStart"]>): void {
    const { incarnation, bootNonce } = this.options;
    const isThisStart = known.incarnation === incarnation && known.bootNonce === bootNonce;
    // Only a sender with this cluster's nonce is trusted. Another one may remember a member with the same id
    // from before a restore.
    const isTrusted = mark === (this.options.mark ?? mark);
    if (known.incarnation >= incarnation && !isThisStart && isTrusted) this.dependencies.rolledBack?.(from);
  }

  #drop(subject: string, why: string): void {
    this.#dropped += 1;
    // Logs only at powers of two, because a misconfigured peer sends many messages a second.
    if ((this.#dropped & (this.#dropped - 1)) === 0) {
      this.dependencies.logger.warn("dropped a peer message", { subject, why, dropped: this.#dropped });
    }
  }
}

function groupByReceiver(envelopes: readonly Envelope[]): Map<MemberId, Message[]> {
  const groups = new Map<MemberId, Message[]>();
  for (const { to, message } of envelopes) groups.getOrInsert(to, []).push(message);
  return groups;
}

function split(messages: readonly Message[], bytesMax: number): (readonly Message[])[] {
  const parts: (readonly Message[])[] = [];
  let start = 0;
  let bytes = 0;
  for (let index = 0; index < messages.length; index += 1) {
    const size = entryBytes(messages[index]!);
    if (index > start && bytes + size > bytesMax) {
      parts.push(messages.slice(start, index));
      start = index;
      bytes = 0;
    }
    bytes += size;
  }
  parts.push(start === 0 ? messages : messages.slice(start));
  return parts;
}

function entryBytes(message: Message): number {
  if (message.kind === "pre-vote-response" && message.tail) return entryBytes(message.tail);
  if (message.kind !== "append") return 0;
  let bytes = 0;
  for (const entry of message.entries) bytes += entry.data.length;
  return bytes;
}
