import {
  decodeLoggedCaller,
  decodeLoggedRequest,
  type EtcdEntryId,
  type LoggedRequest,
} from "@quorate/etcd-data";
import { decodeAlarmQuery, decodeMessage, etcdserverpb, saturatingNumber, signedId } from "@quorate/protocol";
import type { Command, CommittedEntry, LoadedState } from "@quorate/state-machine";
import {
  decodeCompactRequest,
  decodeDeleteRangeRequest,
  decodeLeaseGrantRequest,
  decodeLeaseRevokeRequest,
  decodePutRequest,
  decodeTxnRequest,
} from "@quorate/wire";
import { authCommandOf, callerOf } from "./logged-auth";

type Leases = ReturnType<LoadedState["leases"]>;
type TxnRequest = ReturnType<typeof decodeTxnRequest>;
type RequestOp = TxnRequest["success"][number];

export interface LoggedCommandsOptions {
  /**
   * The election timeout. When etcd applies a lease grant, it raises the TTL to at least 1.5 times this
   * timeout.
   */
  readonly electionTimeoutMs: number;
}

/**
 * An entry of etcd's log, with its encoded request in `data`. `data` is empty unless the request changes
 * keys, leases, alarms, users or roles.
 */
export interface EntryWithRequest extends EtcdEntryId {
  readonly data: Uint8Array;
}

/**
 * Converts an entry of etcd's log to a Quorate entry that changes the state in the same way.
 *
 * @param getLeases Returns the leases as they are before this entry.
 */
export function loggedCommand(
  { term, index, data }: EntryWithRequest,
  getLeases: () => Leases,
  options: LoggedCommandsOptions,
): CommittedEntry {
  const command = toCommand(decodeLoggedRequest(data), term, getLeases, options);
  const commands =
    command === undefined ? [] : [{ ...command, caller: callerOf(command.kind, decodeLoggedCaller(data)) }];
  return { term, index, commands };
}

function toCommand(
  request: LoggedRequest,
  term: number,
  getLeases: () => Leases,
  { electionTimeoutMs }: LoggedCommandsOptions,
): Command | undefined {
  switch (request.kind) {
    case "put":
      return { kind: "put", request: { ...decodePutRequest(request.data), prevKv: false } };
    case "delete-range":
      return { kind: "delete-range", request: { ...decodeDeleteRangeRequest(request.data), prevKv: false } };
    case "txn":
      return { kind: "txn", request: withoutTxnResults(decodeTxnRequest(request.data)) };
    case "compaction":
      return { kind: "compact", request: decodeCompactRequest(request.data) };
    case "lease-grant": {
      const { id, ttlSeconds } = decodeLeaseGrantRequest(request.data);
      const ttlSecondsMin = Math.ceil((1.5 * electionTimeoutMs) / 1000);
      return { kind: "lease-grant", request: { id, ttlSeconds: Math.max(ttlSeconds, ttlSecondsMin) } };
    }
    case "lease-revoke":
      return { kind: "lease-revoke", request: decodeLeaseRevokeRequest(request.data) };
    case "lease-checkpoint":
      return {
        kind: "lease-checkpoint",
        request: { term, checkpoints: decodeLeaseCheckpoints(request.data, getLeases()) },
      };
    case "alarm": {
      const query = decodeAlarmQuery(request.data);
      return query.action === "get" ? undefined : { kind: "alarm", request: query };
    }
    default: {
      const authChange = "data" in request && request.kind !== "member-attributes" ? request : undefined;
      const command = authChange && authCommandOf(authChange.kind, authChange.data);
      return command && { kind: "auth", request: command };
    }
  }
}

/**
 * Changes a transaction so that it returns as little as possible, because nobody waits for its response.
 * Otherwise Quorate's limit on response sizes could refuse a transaction that etcd has applied. The range
 * operations are kept, because an invalid range must still make the transaction fail.
 */
function withoutTxnResults({ compare, success, failure }: TxnRequest): TxnRequest {
  return { compare, success: success.map(withoutOpResult), failure: failure.map(withoutOpResult) };
}

function withoutOpResult(op: RequestOp): RequestOp {
  switch (op.kind) {
    case "range":
      return { ...op, request: { ...op.request, limit: 1, keysOnly: true } };
    case "put":
      return { ...op, request: { ...op.request, prevKv: false } };
    case "delete-range":
      return { ...op, request: { ...op.request, prevKv: false } };
    case "txn":
      return { ...op, request: withoutTxnResults(op.request) };
    default:
      return op;
  }
}

function decodeLeaseCheckpoints(data: Uint8Array, leases: Leases) {
  const { checkpoints } = decodeMessage("LeaseCheckpointRequest", etcdserverpb.LeaseCheckpointRequest, data);
  return checkpoints.flatMap((checkpoint) => {
    const lease = leases.find(({ id }) => id === signedId(checkpoint.ID ?? 0));
    const remainingSeconds = saturatingNumber(checkpoint.remaining_TTL ?? 0);
    return lease === undefined ? [] : [{ id: lease.id, sequence: lease.sequence, remainingSeconds }];
  });
}
