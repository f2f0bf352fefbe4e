import * as protocol from "@quorate/protocol";
import * as wire from "@quorate/wire";
import { decodeLeaseCheckpoint, decodeLeaseExpire } from "../../../../libs/wire/src/log/lease-commands";
import { fuzzTarget, type FuzzTarget } from "../engine/fuzz-target";
import { samplesOf } from "./message-sample";

interface MessageTarget<Value> {
  readonly decode: (bytes: Uint8Array) => Value;
  readonly encode?: (value: Value) => Uint8Array | undefined;
  /** Default: yes. */
  readonly skipsUnknownFields?: boolean;
}

/** @param type Full name. The part behind the last dot is the target's name. */
function message<Value>(
  type: string,
  { decode, encode, skipsUnknownFields = true }: MessageTarget<Value>,
): FuzzTarget {
  return fuzzTarget({
    name: type.slice(type.lastIndexOf(".") + 1),
    decode,
    ...(encode === undefined ? {} : { encode }),
    declares: [protocol.DecodeError],
    skipsUnknownFields,
    seeds: () => samplesOf(type),
  });
}

const raft = (name: string): string => `quorate.raft.v1.${name}`;
const internal = (name: string): string => `quorate.internal.v1.${name}`;
const api = (name: string): string => `quorate.api.v1.${name}`;

/** Messages between members, gateways and fan-outs, and the contents of log entries and snapshots. */
export const messagesTargets: readonly FuzzTarget[] = [
  message(raft("PeerEnvelope"), {
    decode: wire.decodePeerEnvelope,
    // Messages of a newer version are left out.
    encode: (envelope) => (envelope.unreadable === true ? undefined : wire.encodePeerEnvelope(envelope)),
  }),
  message(raft("SnapshotChunkRequest"), {
    decode: wire.decodeSnapshotChunkRequest,
    encode: wire.encodeSnapshotChunkRequest,
  }),
  message(raft("SnapshotChunk"), {
    decode: wire.decodeSnapshotChunk,
    encode: (chunk) => (chunk === "gone" ? wire.encodeSnapshotGone(1, 1) : wire.encodeSnapshotChunk(chunk)),
  }),
  {
    ...message(raft("SnapshotChunk"), { decode: wire.decodeChunkPart }),
    name: "ChunkPart",
  },
  message(raft("SnapshotRows"), { decode: wire.decodeSnapshotRows, encode: wire.encodeSnapshotRows }),
  message(internal("BackupRequest"), {
    decode: wire.decodeBackupRequest,
    encode: wire.encodeBackupRequest,
  }),
  message(internal("FeedRequest"), { decode: wire.decodeFeedRequest, encode: wire.encodeFeedRequest }),
  message(internal("FeedPosition"), { decode: wire.decodeFeedPosition, encode: wire.encodeFeedPosition }),
  message(internal("FeedBatch"), { decode: wire.decodeFeedBatch }),
  message(internal("HistoryRequest"), {
    decode: wire.decodeHistoryRequest,
    encode: wire.encodeHistoryRequest,
  }),
  message(internal("HistoryResponse"), { decode: wire.decodeHistoryResponse }),
  message(internal("PublisherElectionRequest"), {
    decode: wire.decodePublisherElectionRequest,
    encode: wire.encodePublisherElectionRequest,
  }),
  message(internal("PublisherElectionAnswer"), {
    decode: wire.decodePublisherElectionResponse,
    encode: wire.encodePublisherElectionResponse,
  }),
  message(internal("MembershipEntry"), {
    decode: wire.decodeMembershipEntry,
    encode: wire.encodeMembershipEntry,
    skipsUnknownFields: false, // an empty one says "leave joint", which no field may follow
  }),
  message(internal("MembershipRequest"), {
    decode: wire.decodeMembershipChangeRequest,
    encode: wire.encodeMembershipChangeRequest,
  }),
  message(internal("MembershipResult"), {
    decode: wire.decodeMembershipResult,
    encode: wire.encodeMembershipResult,
  }),
  message(internal("RawCommandBatch"), {
    decode: wire.decodeRawCommandBatch,
    encode: wire.encodeCommandBatch,
  }),
  message(internal("CommandBatch"), { decode: wire.decodeCommandBatch }),
  message(internal("LeaseExpire"), { decode: decodeLeaseExpire, encode: wire.encodeLeaseExpire }),
  message(internal("LeaseCheckpoints"), {
    decode: decodeLeaseCheckpoint,
    encode: wire.encodeLeaseCheckpoint,
  }),
  message(internal("ProposeRequest"), {
    decode: wire.decodeProposeRequest,
    encode: wire.encodeProposeRequest,
  }),
  message(internal("ProposeResponse"), {
    decode: wire.decodeNodeResponse,
    encode: wire.encodeNodeResponse,
  }),
  message(internal("ReadRequest"), { decode: wire.decodeReadRequest, encode: wire.encodeReadRequest }),
  message(internal("ReadResponse"), { decode: wire.decodeNodeResponse, encode: wire.encodeNodeResponse }),
  message(internal("LeaseRequest"), { decode: wire.decodeLeaseRequest }),
  message(internal("LeaseResponse"), { decode: wire.decodeNodeResponse, encode: wire.encodeNodeResponse }),
  message(internal("MaintenanceRequest"), { decode: wire.decodeMaintenanceRequest }),
  message(internal("NodeStatus"), {
    decode: (bytes) => ({
      ...wire.decodeStatusWithMetrics(bytes),
      ...wire.decodeStatusWithTimeline(bytes),
      expired: wire.decodeExpiredLeases(bytes),
    }),
    encode: (response) => wire.encodeNodeQueryResponse(response, response),
  }),
  message(internal("LeaderNotice"), { decode: wire.decodeLeaderNotice, encode: wire.encodeLeaderNotice }),
  message(api("WatchOpen"), { decode: protocol.decodeWatchOpen, encode: protocol.encodeWatchOpen }),
  message(api("WatchOpened"), { decode: protocol.decodeWatchOpened, encode: protocol.encodeWatchOpened }),
  message(api("WatchControl"), { decode: protocol.decodeWatchControl, encode: protocol.encodeWatchControl }),
  message(api("WatchDelivery"), {
    decode: protocol.decodeWatchDelivery,
    encode: protocol.encodeWatchDelivery,
  }),
];
