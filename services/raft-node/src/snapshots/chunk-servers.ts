import type { ActorRef, Clock } from "@quorate/base";
import { tryDecode } from "@quorate/protocol";
import type { MemberId } from "@quorate/raft";
import type { Headers, Transport } from "@quorate/transport";
import {
  decodeBackupRequest,
  decodeSnapshotChunkRequest,
  readTimeHeaders,
  senderOf,
  type Subjects,
} from "@quorate/wire";
import { RelayServer } from "../messages/relay-server";
import type { SnapshotMessage } from "../messages/snapshot-messages";

interface ChunkServerDependencies {
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly applier: ActorRef<SnapshotMessage>;
  readonly clock: Clock;
}

/**
 * The maximum number of chunk requests in progress: enough for the flow-control windows of a few receivers.
 * Further requests get no response, and their senders retry.
 */
const SNAPSHOT_REQUESTS_MAX = 64;
/** The same limit for the chunk requests of backups. */
const BACKUP_REQUESTS_MAX = 32;

/**
 * Creates the server that sends snapshot chunks to other members. It passes each request on to the applier.
 * The requester's id is part of the request's subject, so the broker's permissions keep anyone from forging
 * that id.
 */
export function createSnapshotServer(
  { clusterId, memberId }: { readonly clusterId: bigint; readonly memberId: MemberId },
  { transport, subjects, applier, clock }: ChunkServerDependencies,
): RelayServer {
  const options = { subject: subjects.snapshotFromAny(memberId), requestsMax: SNAPSHOT_REQUESTS_MAX };
  const server = new RelayServer(options, transport, ({ subject, payload, reply }) => {
    const requesterId = senderOf(subject) as MemberId | undefined;
    const request = tryDecode(decodeSnapshotChunkRequest, payload);
    if (requesterId === undefined || request?.clusterId !== clusterId) return;
    const { clusterId: _, ...chunkRequest } = request;
    const requestId = server.registerRequest(reply, startReadTimer(clock));
    if (requestId !== undefined)
      applier.tell({ kind: "snapshot-read", id: requestId, to: requesterId, ...chunkRequest });
  });
  return server;
}

/** Sends chunks of this member's state to gateways and backup agents. */
export function createBackupServer(
  memberId: MemberId,
  { transport, subjects, applier, clock }: ChunkServerDependencies,
): RelayServer {
  const options = { subject: subjects.node(memberId, "backup"), requestsMax: BACKUP_REQUESTS_MAX };
  const server = new RelayServer(options, transport, ({ payload, reply }) => {
    const request = tryDecode(decodeBackupRequest, payload);
    if (request === undefined) return;
    if (request.kind === "close") return applier.tell({ ...request, kind: "backup-close" });
    const requestId = server.registerRequest(reply, startReadTimer(clock));
    if (requestId !== undefined) applier.tell({ ...request, kind: "backup-read", id: requestId });
  });
  return server;
}

/**
 * Starts timing the read of a chunk. Returns a function that creates response headers, which state how long
 * the read has taken.
 */
function startReadTimer(clock: Clock): () => Headers {
  const beganAt = clock.now();
  return () => readTimeHeaders(clock.now() - beganAt);
}
