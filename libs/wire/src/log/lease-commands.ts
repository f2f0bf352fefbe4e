import type { LeaseId } from "@quorate/lease";
import { toSafeCounter, decodeMessage, quorate, signedId, wireId } from "@quorate/protocol";
import type { LeaseCheckpointRequest, LeaseExpireRequest } from "@quorate/state-machine";

// Lease commands that the leader itself puts into the log.

const { LeaseCheckpoints, LeaseExpire } = quorate.internal.v1;

export function encodeLeaseExpire({ id, sequence, term }: LeaseExpireRequest): Uint8Array {
  return LeaseExpire.encode({ lease: wireId(id), sequence, term }).finish();
}

/** @throws {DecodeError} */
export function decodeLeaseExpire(bytes: Uint8Array): LeaseExpireRequest {
  const message = decodeMessage("LeaseExpire", LeaseExpire, bytes);
  return {
    id: signedId(message.lease) as LeaseId,
    sequence: toSafeCounter(message.sequence, "sequence"),
    term: toSafeCounter(message.term, "term"),
  };
}

export function encodeLeaseCheckpoint({ term, checkpoints }: LeaseCheckpointRequest): Uint8Array {
  return LeaseCheckpoints.encode({
    term,
    checkpoints: checkpoints.map(({ id, sequence, remainingSeconds }) => ({
      lease: wireId(id),
      sequence,
      remainingSeconds,
    })),
  }).finish();
}

/** @throws {DecodeError} */
export function decodeLeaseCheckpoint(bytes: Uint8Array): LeaseCheckpointRequest {
  const message = decodeMessage("LeaseCheckpoints", LeaseCheckpoints, bytes);
  return {
    term: toSafeCounter(message.term, "term"),
    checkpoints: message.checkpoints.map(({ lease, sequence, remainingSeconds }) => ({
      id: signedId(lease ?? 0) as LeaseId,
      sequence: toSafeCounter(sequence, "sequence"),
      remainingSeconds: toSafeCounter(remainingSeconds, "remaining_seconds"),
    })),
  };
}
