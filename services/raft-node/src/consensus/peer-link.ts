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
  /** Numbers the starts of this member's process. It rises with each start. */
  readonly incarnation: number;
  /** A random 32-bit number, chosen at each start of the process. */
  readonly bootNonce: number;
  /**
   * The maximum bytes of entries in one NATS message. Larger batches of Raft messages are split. The limit
   * keeps a NATS message small enough that the transport never has to fragment it.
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
   * Called when this member's disk was rolled back to an earlier state, and so has lost votes and entries.
   * The member `by` reveals that: it has seen a later incarnation (process start) of this member, or another
   * start with the same incarnation number.
   */
  readonly rolledBack?: ((by: MemberId) => void) | undefined;
  /** Called for each accepted envelope. */
  readonly onMessages: (from: MemberId, messages: readonly Message[]) => void;
  /**
   * Exchanges integrity reports, such as the hash of a member's applied changes. The reports travel with
   * Raft's messages, but the Raft core does not see them.
   */
  readonly integrity: {
    /** Returns the report to send with a heartbeat response. */
    currentReport(): IntegrityMessage;
    receiveReport(from: MemberId, incarnation: number, report: IntegrityMessage): void;
  };
}

/** The newest known incarnation (process start) of a member that sends to this member. */
interface KnownSender {
  /**
   * The subject of the sender's messages to this member. Cached, because every message is checked against it.
   */
  readonly subject: string;
  readonly incarnation: number;
  /** The random number that the sender has chosen at its process start. */
  readonly bootNonce: number;
  /** The highest cluster version that the sender can apply. */
  readonly clusterVersionMax: number;
}

/**
 * The fields of an envelope that tell the receiver about itself. `receiverRemoved` says that the receiver was
 * removed from the cluster. `knownStart` is the receiver's newest process start that the sender knows.
 */
type ReceiverStatus = Pick<PeerEnvelope, "receiverRemoved" | "knownStart">;

/** The kinds of message that a member sends while it looks for a leader. */
const LEADER_SEARCH_KINDS: readonly Message["kind"][] = ["pre-vote", "vote", "read-index"];

/**
 * Sends Raft messages over the broker, with one publish per peer in each turn of the Raft loop. A received
 * envelope is accepted only if its cluster, receiver and version match. The sender must match the `<from>`
 * token of the subject, which the broker's permissions guarantee. The envelope must also come from the
 * sender's newest known incarnation.
 */
export class PeerLink {
  /** Counts the bytes and failures of the messages to and from each peer. */
  readonly traffic = new PeerTraffic();
  /** The subjects of the messages to other members. */
  readonly #subjectByReceiver = new Map<MemberId, string>();
  readonly #senders = new Map<MemberId, KnownSender>();
  #removedMembers: ReadonlySet<MemberId> = new Set();
  #clusterVersion = CLUSTER_VERSION_FIRST;
  #subscription: Subscription | undefined;
  #droppedMessageCount = 0;

  constructor(
    private readonly options: PeerLinkOptions,
    private readonly dependencies: PeerLinkDependencies,
  ) {}

  /** The members that this member currently reaches over a direct connection, bypassing the broker. */
  get directPeers(): readonly MemberId[] {
    return [...this.traffic.peers.keys()].filter((peer) => this.hasDirectConnection(peer));
  }

  hasDirectConnection(to: MemberId): boolean {
    return this.dependencies.transport.isDirect(this.#subjectTo(to));
  }

  start(): void {
    const { transport, subjects } = this.dependencies;
    const inbox = subjects.raftFromAny(this.options.memberId);
    this.#subscription = transport.subscribe(inbox, (message) => this.#receive(message));
  }

  stop(): void {
    this.#subscription?.unsubscribe();
  }

  /** Sets the ids of the members that were removed from the cluster. These ids are never used again. */
  setRemoved(members: readonly MemberId[]): void {
    this.#removedMembers = new Set(members);
  }

  /** Sets the cluster version that this member has applied. Each envelope carries it. */
  setClusterVersion(version: number): void {
    this.#clusterVersion = version;
  }

  /**
   * Returns the highest cluster version that the newest incarnation of `member` can apply. `undefined` if no
   * message from that member has arrived yet.
   */
  clusterVersionMaxOf(member: MemberId): number | undefined {
    return this.#senders.get(member)?.clusterVersionMax;
  }

  /**
   * Asks the member `to` whether it has applied the removal of this member. Only a member that has applied
   * the removal responds.
   */
  queryRemoval(to: MemberId): void {
    this.#publish(to, []);
  }

  /**
   * Asks the broker whether `to` has a subscription. The request is an empty envelope, which `to` ignores.
   *
   * @param settled Gets `true` if the broker reports "no responders", and `false` otherwise.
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
      for (const messageBatch of splitBySize(messages, this.options.publishBytesMax)) {
        // Each heartbeat response carries the follower's effect hash (a hash of its applied changes), for the
        // leader to compare.
        const hasHeartbeatResponse = messageBatch.some(({ kind }) => kind === "heartbeat-response");
        if (
          !this.#publish(
            to,
            messageBatch,
            hasHeartbeatResponse ? this.dependencies.integrity.currentReport() : undefined,
          )
        )
          this.dependencies.raft.tell({ kind: "unreachable", member: to });
      }
    }
  }

  #subjectTo(to: MemberId): string {
    let subject = this.#subjectByReceiver.get(to);
    if (subject === undefined) {
      subject = this.dependencies.subjects.raft(this.options.memberId, to);
      this.#subjectByReceiver.set(to, subject);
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
    const trafficCounts = this.traffic.countsFor(to);
    if (isSent) trafficCounts.sentBytes += envelope.length;
    else {
      trafficCounts.failures += 1;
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
    const dropReason = this.#findDropReason(envelope, inbound.subject);
    if (dropReason !== undefined) return this.#drop(inbound.subject, dropReason);
    this.traffic.countsFor(envelope.from).receivedBytes += inbound.payload.length;
    const { from, incarnation, messages, integrity, clusterVersion = CLUSTER_VERSION_FIRST } = envelope;
    if (clusterVersion > this.options.clusterVersionMax)
      return this.dependencies.outdated(from, clusterVersion);
    if (envelope.unreadable === true)
      return this.#drop(inbound.subject, "its format is unknown: the sender may run a newer build");
    if (envelope.knownStart !== undefined) return this.#checkForRollback(envelope, envelope.knownStart);
    if (envelope.receiverRemoved === true) return this.dependencies.onRemoved(from);
    // A removed member that missed its removal keeps looking for a leader. Such messages must not disturb the
    // cluster, so the sender is only told that it was removed. Its other messages may still be useful, such
    // as the last appends of a leader that removed itself.
    const seeksLeader =
      messages.length === 0 || messages.some(({ kind }) => LEADER_SEARCH_KINDS.includes(kind));
    if (seeksLeader && this.#removedMembers.has(from)) {
      this.#publish(from, [], undefined, { receiverRemoved: true });
      return;
    }
    if (integrity !== undefined) this.dependencies.integrity.receiveReport(from, incarnation, integrity);
    this.dependencies.traces?.received(inbound.headers);
    this.dependencies.onMessages(from, messages);
    this.dependencies.raft.tell({ kind: "peer", from, incarnation, messages });
  }

  /**
   * Returns why the envelope must be dropped, or `undefined` if it is accepted. Also records the sender's
   * incarnation if that is newer than the known incarnation.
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
    // The envelope is not from the sender's newest known incarnation. The envelope may just be late. But if
    // the sending process still runs, it must learn why its messages are dropped, so it is told which
    // incarnation this member knows.
    const knownStart = { incarnation: sender.incarnation, bootNonce: sender.bootNonce };
    if (envelope.knownStart === undefined) this.#publish(envelope.from, [], undefined, { knownStart });
    return incarnation < sender.incarnation
      ? "its sender has restarted since"
      : "two processes use the identity of its sender";
  }

  #checkForRollback({ from, mark }: PeerEnvelope, knownStart: NonNullable<PeerEnvelope["knownStart"]>): void {
    const { incarnation, bootNonce } = this.options;
    const isCurrentProcessStart =
      knownStart.incarnation === incarnation && knownStart.bootNonce === bootNonce;
    // Trust the sender only if it has this cluster's nonce (`mark`), which tells apart clusters with the same
    // id. A sender with another nonce may remember a member with the same id from before a restore.
    const isTrusted = mark === (this.options.mark ?? mark);
    if (knownStart.incarnation >= incarnation && !isCurrentProcessStart && isTrusted)
      this.dependencies.rolledBack?.(from);
  }

  #drop(subject: string, why: string): void {
    this.#droppedMessageCount += 1;
    // Log only when the count of dropped messages is a power of two, because a misconfigured peer sends many
    // messages a second.
    if ((this.#droppedMessageCount & (this.#droppedMessageCount - 1)) === 0) {
      this.dependencies.logger.warn("dropped a peer message", {
        subject,
        why,
        dropped: this.#droppedMessageCount,
      });
    }
  }
}

function groupByReceiver(envelopes: readonly Envelope[]): Map<MemberId, Message[]> {
  const groups = new Map<MemberId, Message[]>();
  for (const { to, message } of envelopes) groups.getOrInsert(to, []).push(message);
  return groups;
}

function splitBySize(messages: readonly Message[], bytesMax: number): (readonly Message[])[] {
  const batches: (readonly Message[])[] = [];
  let batchStart = 0;
  let batchBytes = 0;
  for (let index = 0; index < messages.length; index += 1) {
    const size = entryBytes(messages[index]!);
    if (index > batchStart && batchBytes + size > bytesMax) {
      batches.push(messages.slice(batchStart, index));
      batchStart = index;
      batchBytes = 0;
    }
    batchBytes += size;
  }
  batches.push(batchStart === 0 ? messages : messages.slice(batchStart));
  return batches;
}

function entryBytes(message: Message): number {
  if (message.kind === "pre-vote-response" && message.tail) return entryBytes(message.tail);
  if (message.kind !== "append") return 0;
  let bytes = 0;
  for (const entry of message.entries) bytes += entry.data.length;
  return bytes;
}
