import { assertNever, ByteArena, EMPTY_BYTES } from "@quorate/base";
import {
  toSafeCounter,
  DecodeError,
  decodeMessage,
  quorate,
  RecycledWriter,
  unsignedId,
  wireId,
  type WireInt64,
} from "@quorate/protocol";
import { pickWitnessKeys } from "@quorate/quorum";
import type {
  AppendMessage,
  AppendResponse,
  CommittedHint,
  Configuration,
  Entry,
  EntryId,
  InstallSnapshotMessage,
  LogIndex,
  MemberId,
  Message,
} from "@quorate/raft";
import {
  decodeIntegrityMessage,
  encodeIntegrityMessage,
  type IntegrityMessage,
} from "../log/integrity-message";
import { termFromWire } from "../raft-numbers";

type WirePeerMessage = quorate.raft.v1.PeerMessage.$Properties;

/**
 * The format version of the envelopes (batches of Raft messages between members) that this build sends and
 * reads.
 */
export const PEER_FORMAT = 2;

/**
 * A batch of Raft messages from one member to one peer: all messages that the sender produced for that peer
 * in one processing turn, in order.
 */
export interface PeerEnvelope {
  readonly clusterId: bigint;
  /**
   * A random number in the identity of the sender's cluster. It tells apart clusters that have the same
   * cluster id.
   */
  readonly mark?: number | undefined;
  readonly from: MemberId;
  readonly to: MemberId;
  /** The sender's start count, which rises with each restart. */
  readonly incarnation: number;
  /** A random 32-bit number that the sender chooses at each start. */
  readonly bootNonce: number;
  readonly messages: readonly Message[];
  /** True if the sender has applied an entry that removed the receiver from the cluster. */
  readonly receiverRemoved?: boolean | undefined;
  /**
   * The cluster version that the sender has applied. It is `undefined` if the sender's data are too corrupt
   * for it to start.
   */
  readonly clusterVersion?: number | undefined;
  /**
   * The highest cluster version that the sender supports. It is `undefined` if the sender's data are too
   * corrupt for it to start.
   */
  readonly clusterVersionMax?: number | undefined;
  /**
   * True if this build doesn't know the envelope's format version, so that the Raft messages can't be
   * decoded.
   */
  readonly unreadable?: boolean | undefined;
  /** A message about corrupt data, which travels along with the Raft messages. */
  readonly integrity?: IntegrityMessage | undefined;
  /**
   * Set if the sender has dropped an envelope from the receiver. That happens if the envelope's `incarnation`
   * and `bootNonce` don't fit those that the sender has on record for the receiver. This field holds the
   * values on record.
   */
  readonly knownStart?: Pick<PeerEnvelope, "incarnation" | "bootNonce"> | undefined;
}

/**
 * The memory arena for the data of log entries. Nothing else is allocated from this arena, so an entry in
 * Raft's cache doesn't keep unrelated data alive.
 */
const entryArena = new ByteArena();

/** Encodes an envelope into new memory. */
export function encodePeerEnvelope(envelope: PeerEnvelope): Uint8Array {
  return writePeerEnvelope(envelope).finish();
}

/** Encodes an envelope into a shared buffer. The bytes are valid until the next message is encoded. */
export function encodePeerEnvelopeBorrowed(envelope: PeerEnvelope): Uint8Array {
  return writePeerEnvelope(envelope).finishWithoutCopy();
}

function writePeerEnvelope(envelope: PeerEnvelope): RecycledWriter {
  const { PeerEnvelope: envelopeType } = quorate.raft.v1;
  const writer = new RecycledWriter();
  envelopeType.encode(
    {
      clusterId: wireId(envelope.clusterId),
      from: wireId(envelope.from),
      to: wireId(envelope.to),
      incarnation: envelope.incarnation,
      bootNonce: envelope.bootNonce,
      version: PEER_FORMAT,
      messages: envelope.messages.map(encodeMessage),
      receiverRemoved: envelope.receiverRemoved ?? false,
      clusterVersion: envelope.clusterVersion ?? 0,
      clusterVersionMax: envelope.clusterVersionMax ?? 0,
      mark: envelope.mark ?? null,
      knownStart: envelope.knownStart ?? null,
    },
    writer,
  );
  // The integrity fields are appended as a second message. Protobuf decodes concatenated messages as one
  // merged message.
  if (envelope.integrity !== undefined)
    envelopeType.encode(encodeIntegrityMessage(envelope.integrity), writer);
  return writer;
}

/**
 * Decodes an envelope. The entries' data are copied, because they live longer than the receive buffer. For an
 * envelope with an unknown format, returns everything but the messages.
 *
 * @throws {DecodeError} `bytes` is malformed or contains a message of an unknown kind.
 */
export function decodePeerEnvelope(bytes: Uint8Array): PeerEnvelope {
  const wireEnvelope = decodeMessage("PeerEnvelope", quorate.raft.v1.PeerEnvelope, bytes);
  const isReadable = wireEnvelope.version === PEER_FORMAT;
  return {
    clusterId: unsignedId(wireEnvelope.clusterId),
    from: unsignedId(wireEnvelope.from) as MemberId,
    to: unsignedId(wireEnvelope.to) as MemberId,
    incarnation: wireEnvelope.incarnation,
    bootNonce: wireEnvelope.bootNonce,
    messages: isReadable ? wireEnvelope.messages.map(decodePeerMessage) : [],
    receiverRemoved: wireEnvelope.receiverRemoved || undefined,
    clusterVersion: wireEnvelope.clusterVersion || undefined,
    clusterVersionMax: wireEnvelope.clusterVersionMax || undefined,
    unreadable: !isReadable || undefined,
    integrity: decodeIntegrityMessage(wireEnvelope),
    mark: wireEnvelope.mark || undefined,
    knownStart: wireEnvelope.knownStart
      ? {
          incarnation: wireEnvelope.knownStart.incarnation ?? 0,
          bootNonce: wireEnvelope.knownStart.bootNonce ?? 0,
        }
      : undefined,
  };
}

function encodeMessage(message: Message): WirePeerMessage {
  switch (message.kind) {
    case "pre-vote":
      return { preVote: { term: message.term, last: message.last, committed: message.committed ?? null } };
    case "pre-vote-response":
      return {
        preVoteResponse: {
          term: message.term,
          granted: message.granted,
          committed: message.committed ?? null,
          unsure: message.unsure ?? null,
          tail: message.tail ? encodeAppend(message.tail) : null,
        },
      };
    case "vote":
      return { vote: { term: message.term, last: message.last, transfer: message.transfer } };
    case "vote-response":
      return {
        voteResponse: { term: message.term, granted: message.granted, unsure: message.unsure ?? null },
      };
    case "append":
      return { append: encodeAppend(message) };
    case "append-response":
      return { appendResponse: encodeAppendResponse(message) };
    case "heartbeat":
      return { heartbeat: { term: message.term, round: message.round, commit: message.commit } };
    case "heartbeat-response":
      return {
        heartbeatResponse: {
          term: message.term,
          round: message.round,
          needsSnapshot: message.needsSnapshot,
        },
      };
    case "timeout-now":
      return { timeoutNow: { term: message.term } };
    case "install-snapshot":
      return { installSnapshot: encodeInstallSnapshot(message) };
    case "read-index":
      return { readIndex: { term: message.term, id: message.id } };
    case "read-index-response":
      return { readIndexResponse: { term: message.term, id: message.id, index: message.index ?? null } };
    default:
      return assertNever(message);
  }
}

/**
 * Converts an AppendEntries message to its protobuf form. The entries' indexes are not sent, because the
 * entries directly follow `previous`.
 */
function encodeAppend(message: AppendMessage): quorate.raft.v1.Append.$Properties {
  return {
    term: message.term,
    round: message.round,
    previous: message.previous,
    previousChain: message.previousChain,
    entries: message.entries.map((entry) => ({
      term: entry.term,
      type: WIRE_ENTRY_TYPES[entry.type],
      data: entry.data,
      chain: entry.chain,
    })),
    commit: message.commit,
  };
}

function encodeAppendResponse(message: AppendResponse): quorate.raft.v1.AppendResponse.$Properties {
  const { term, round, outcome } = message;
  return outcome.kind === "accepted"
    ? { term, round, accepted: { match: outcome.match } }
    : { term, round, rejected: { previous: outcome.previous, hint: outcome.hint } };
}

function decodePeerMessage(wire: WirePeerMessage): Message {
  if (wire.append) return decodeAppend(wire.append);
  if (wire.appendResponse) return decodeAppendResponse(wire.appendResponse);
  if (wire.heartbeat) {
    const { term, round, commit } = wire.heartbeat;
    return {
      kind: "heartbeat",
      term: termFromWire(term),
      round: toSafeCounter(round, "round"),
      commit: decodeLogIndex(commit),
    };
  }
  if (wire.heartbeatResponse) {
    const { term, round, needsSnapshot } = wire.heartbeatResponse;
    return {
      kind: "heartbeat-response",
      term: termFromWire(term),
      round: toSafeCounter(round, "round"),
      needsSnapshot: needsSnapshot ?? false,
    };
  }
  if (wire.installSnapshot) return decodeInstallSnapshot(wire.installSnapshot);
  if (wire.readIndex) {
    return {
      kind: "read-index",
      term: termFromWire(wire.readIndex.term),
      id: toSafeCounter(wire.readIndex.id, "id"),
    };
  }
  if (wire.readIndexResponse) {
    const { term, id, index } = wire.readIndexResponse;
    return {
      kind: "read-index-response",
      term: termFromWire(term),
      id: toSafeCounter(id, "id"),
      index: index == null ? undefined : decodeLogIndex(index),
    };
  }
  if (wire.preVote) {
    const { term, last, committed } = wire.preVote;
    return {
      kind: "pre-vote",
      term: termFromWire(term),
      last: decodeEntryId(last),
      committed: decodeCommittedHint(committed),
    };
  }
  if (wire.vote) {
    const { term, last, transfer } = wire.vote;
    return { kind: "vote", term: termFromWire(term), last: decodeEntryId(last), transfer: transfer ?? false };
  }
  if (wire.timeoutNow) return { kind: "timeout-now", term: termFromWire(wire.timeoutNow.term) };
  if (wire.preVoteResponse) {
    const { term, granted, committed, unsure, tail } = wire.preVoteResponse;
    return {
      kind: "pre-vote-response",
      term: termFromWire(term),
      granted: granted ?? false,
      committed: decodeCommittedHint(committed),
      ...(unsure && { unsure }),
      ...(tail && { tail: decodeAppend(tail) }),
    };
  }
  if (wire.voteResponse) {
    const { term, granted, unsure } = wire.voteResponse;
    return {
      kind: "vote-response",
      term: termFromWire(term),
      granted: granted ?? false,
      ...(unsure && { unsure }),
    };
  }
  throw new DecodeError("PeerMessage", "its kind is not known");
}

function decodeAppend(wire: quorate.raft.v1.Append.$Properties): AppendMessage {
  const previous = decodeEntryId(wire.previous);
  return {
    kind: "append",
    term: termFromWire(wire.term),
    round: toSafeCounter(wire.round, "round"),
    previous,
    previousChain: wire.previousChain ?? 0,
    entries: (wire.entries ?? []).map((entry, offset) =>
      decodeEntry(entry, (previous.index + 1 + offset) as LogIndex),
    ),
    commit: decodeLogIndex(wire.commit),
  };
}

function encodeInstallSnapshot(message: InstallSnapshotMessage): quorate.raft.v1.InstallSnapshot.$Properties {
  const { term, round, transfer, snapshot } = message;
  const { incoming, outgoing, learners } = snapshot.configuration;
  return {
    term,
    round,
    transfer,
    last: { term: snapshot.term, index: snapshot.index },
    chain: snapshot.chain,
    configuration: {
      incoming: incoming.map(wireId),
      outgoing: outgoing.map(wireId),
      learners: learners.map(wireId),
      ...pickWitnessKeys(snapshot.configuration),
    },
  };
}

function decodeInstallSnapshot(wire: quorate.raft.v1.InstallSnapshot.$Properties): InstallSnapshotMessage {
  return {
    kind: "install-snapshot",
    term: termFromWire(wire.term),
    round: toSafeCounter(wire.round, "round"),
    transfer: toSafeCounter(wire.transfer, "transfer"),
    snapshot: {
      ...decodeEntryId(wire.last),
      chain: wire.chain ?? 0,
      configuration: decodeConfiguration(wire.configuration ?? {}),
    },
  };
}

function decodeConfiguration(wire: quorate.raft.v1.Configuration.$Properties): Configuration {
  const toMemberIds = (ids: readonly WireInt64[] | null | undefined): MemberId[] =>
    (ids ?? []).map((id) => unsignedId(id) as MemberId);
  return {
    incoming: toMemberIds(wire.incoming),
    outgoing: toMemberIds(wire.outgoing),
    learners: toMemberIds(wire.learners),
    ...pickWitnessKeys(wire),
  };
}

function decodeEntry(wire: quorate.raft.v1.Entry.$Properties, index: LogIndex): Entry {
  const type = ENTRY_TYPES_BY_WIRE_TYPE[wire.type ?? 0];
  if (type === undefined) throw new DecodeError("Entry", `type ${wire.type} is not known`);
  return {
    term: termFromWire(wire.term),
    index,
    type,
    data: entryArena.copy(wire.data ?? EMPTY_BYTES),
    chain: wire.chain ?? 0,
  };
}

function decodeAppendResponse(wire: quorate.raft.v1.AppendResponse.$Properties): AppendResponse {
  const term = termFromWire(wire.term);
  return {
    kind: "append-response",
    term,
    round: toSafeCounter(wire.round, "round"),
    outcome: decodeAppendOutcome(wire),
  };
}

function decodeAppendOutcome({
  accepted,
  rejected,
}: quorate.raft.v1.AppendResponse.$Properties): AppendResponse["outcome"] {
  if (accepted) return { kind: "accepted", match: decodeLogIndex(accepted.match) };
  if (rejected)
    return {
      kind: "rejected",
      previous: decodeLogIndex(rejected.previous),
      hint: decodeEntryId(rejected.hint),
    };
  throw new DecodeError("AppendResponse", "it has no outcome");
}

const ENTRY_TYPES_BY_WIRE_TYPE: readonly Entry["type"][] = ["empty", "command", "configuration"];

const WIRE_ENTRY_TYPES: Readonly<Record<Entry["type"], quorate.raft.v1.EntryType>> = {
  empty: quorate.raft.v1.EntryType.EMPTY,
  command: quorate.raft.v1.EntryType.COMMAND,
  configuration: quorate.raft.v1.EntryType.CONFIGURATION,
};

function decodeEntryId(wire: quorate.raft.v1.EntryId.$Properties | null | undefined): EntryId {
  return { term: termFromWire(wire?.term), index: decodeLogIndex(wire?.index) };
}

function decodeCommittedHint(wire: quorate.raft.v1.EntryId.$Properties | null | undefined): CommittedHint {
  return wire == null ? undefined : decodeEntryId(wire);
}

function decodeLogIndex(value: WireInt64 | null | undefined): LogIndex {
  return toSafeCounter(value, "index") as LogIndex;
}
