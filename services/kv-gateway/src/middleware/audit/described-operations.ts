import { hexId, hideCredentials } from "@quorate/base";
import { keyText } from "@quorate/inspection";
import {
  isReadOnlyTxn,
  NO_LEASE,
  type KeyRange,
  type PutRequest,
  type RequestOp,
  type TxnRequest,
} from "@quorate/mvcc";
import {
  decodeAlarmQuery,
  decodeBatchRequest,
  decodeMessage,
  etcdserverpb,
  quorate,
  saturatingNumber,
  signedId,
  unsignedId,
  v3electionpb,
  type WireInt64,
  batchOperation,
  beginsWithHeader,
  messageClassOf,
  operationNames,
  OPERATIONS,
  rpcSchemaOf,
  type AuditKind,
  type Operation,
  type OperationName,
} from "@quorate/protocol";
import {
  decodeCompactRequest,
  decodeDeleteRangeRequest,
  decodeLeaseGrantRequest,
  decodeLeaseKeepAliveRequest,
  decodeLeaseRevokeRequest,
  decodeLeaseTimeToLiveRequest,
  decodePutRequest,
  decodeRangeRequest,
  decodeTxnRequest,
  decodeWatchRequest,
  permissionFromWire,
  quotaDefinitionFromWire,
  keyRangeFromWire,
} from "@quorate/wire";
import {
  KEY_ACTIONS,
  SYSTEM_OPERATIONS,
  type AuditedKey,
  type AuditedRequest,
  type KeyAction,
} from "./audit-entry";
import { formatAuditedKey } from "./key-text";

/**
 * Defines how an operation is recorded in the audit log. An audit entry contains only the request fields that
 * `describe` extracts.
 */
export interface DescribedOperation {
  /** The kind of operation, such as "read" or "write", or a function that derives it from the request. */
  readonly kind: AuditKind | ((request: Uint8Array) => AuditKind);
  /**
   * Extracts the fields of an entry from a request and its response.
   *
   * @param response The encoded response; `undefined` without one, or if it comes in parts.
   * @throws {DecodeError}
   */
  readonly describe?: (request: Uint8Array, response: Uint8Array | undefined) => AuditedRequest;
  /** True if the response begins with etcd's header, which has the revision. */
  readonly hasHeader?: boolean;
  /**
   * True if each part of the request, such as each call of a batch, gets its own audit entry. The request as
   * a whole then gets an entry only if it fails before any part is recorded.
   */
  readonly hasPartEntries?: true;
  /**
   * How a stream is recorded. By default it gets one audit entry when it ends.
   *
   * - `requests`: each request of the stream gets its own entry, as with {@link hasPartEntries}
   * - `endlessly`: the stream runs until its caller disconnects, so it is recorded as successful at its first
   *   response
   */
  readonly streams?: "requests" | "endlessly";
}

/** The maximum length of a user, role or member name in an audit entry, in characters. */
const NAME_CHARACTERS_MAX = 256;

interface Decoder<T> {
  decode(bytes: Uint8Array): T;
}

/**
 * Builds the `describe` function of an operation whose audit entry has only details. `toDetails` extracts
 * them from the decoded request.
 */
function describeByDetails<T>(
  requestDecoder: Decoder<T>,
  toDetails: (request: T) => Readonly<Record<string, string>>,
): Pick<DescribedOperation, "describe"> {
  return {
    describe: (bytes) => ({
      details: truncateValues(toDetails(decodeMessage("request", requestDecoder, bytes))),
    }),
  };
}

function truncateValues(details: Readonly<Record<string, string>>): Record<string, string> {
  return Object.fromEntries(
    Object.entries(details).map(([name, text]) => [
      name,
      text.length > NAME_CHARACTERS_MAX ? `${text.slice(0, NAME_CHARACTERS_MAX)}…` : text,
    ]),
  );
}

const formatId = (id: WireInt64): string => hexId(unsignedId(id));
/**
 * Formats the name of a lock or an election in the same way as a key, because the name is the prefix of its
 * keys.
 */
const formatName = (name: Uint8Array): string => keyText(name.subarray(0, NAME_CHARACTERS_MAX));

/**
 * The audit rules that the `OPERATIONS` table can't express: extracting keys, reading details from the
 * response, and choosing the audit kind from the request.
 */
const AUDIT_OVERRIDES: Partial<Record<OperationName, Partial<DescribedOperation>>> = {
  "etcdserverpb.KV/Range": {
    describe: (bytes) => ({ keys: [auditedKey("read", decodeRangeRequest(bytes))] }),
  },
  "etcdserverpb.KV/RangeStream": {
    describe: (bytes) => ({ keys: [auditedKey("read", decodeRangeRequest(bytes))] }),
  },
  "etcdserverpb.KV/Put": {
    describe: (bytes) => ({ keys: [toAuditedPutKey(decodePutRequest(bytes))] }),
  },
  "etcdserverpb.KV/DeleteRange": {
    describe: (bytes, response) => {
      const key = auditedKey("delete", decodeDeleteRangeRequest(bytes));
      if (response === undefined) return { keys: [key] };
      const { deleted } = decodeMessage("answer", etcdserverpb.DeleteRangeResponse, response);
      return { keys: [{ ...key, deleted: saturatingNumber(deleted) }] };
    },
  },
  "etcdserverpb.KV/Txn": {
    kind: (bytes) => (isReadOnlyTxn(decodeTxnRequest(bytes)) ? "read" : "write"),
    describe: (bytes, response) => {
      const request = decodeTxnRequest(bytes);
      if (response !== undefined) {
        return { keys: txnKeys(request, decodeMessage("answer", etcdserverpb.TxnResponse, response)) };
      }
      const isBranchUnknown = request.success.length > 0 && request.failure.length > 0;
      return {
        keys: txnKeys(request, undefined),
        ...(isBranchUnknown && { details: { branch: "unknown" } }),
      };
    },
  },
  "etcdserverpb.KV/Compact": {
    describe: (bytes) => ({ details: { compactRevision: String(decodeCompactRequest(bytes).revision) } }),
  },

  "etcdserverpb.Watch/Watch": {
    streams: "requests",
    describe: (bytes) => {
      const request = decodeWatchRequest(bytes);
      return request.kind === "create" ? { keys: [auditedKey("watch", request.range)] } : {};
    },
  },

  "etcdserverpb.Lease/LeaseGrant": {
    describe: (bytes, response) => {
      const { id, ttlSeconds } = decodeLeaseGrantRequest(bytes);
      const grantedId =
        response === undefined
          ? id
          : signedId(decodeMessage("answer", etcdserverpb.LeaseGrantResponse, response).ID);
      return { lease: hexId(grantedId), details: { ttlSeconds: String(ttlSeconds) } };
    },
  },
  "etcdserverpb.Lease/LeaseRevoke": {
    describe: (bytes) => ({ lease: hexId(decodeLeaseRevokeRequest(bytes).id) }),
  },
  "etcdserverpb.Lease/LeaseKeepAlive": {
    streams: "requests",
    describe: (bytes) => ({ lease: hexId(decodeLeaseKeepAliveRequest(bytes)) }),
  },
  "etcdserverpb.Lease/LeaseTimeToLive": {
    describe: (bytes) => ({ lease: hexId(decodeLeaseTimeToLiveRequest(bytes).id) }),
  },

  "etcdserverpb.Maintenance/Alarm": {
    kind: (bytes) => (decodeAlarmQuery(bytes).action === "get" ? "read" : "admin"),
    describe: (bytes) => {
      const { action, memberID, alarm } = decodeMessage("request", etcdserverpb.AlarmRequest, bytes);
      const { AlarmAction } = etcdserverpb.AlarmRequest;
      return {
        details: {
          action: String(AlarmAction[action] ?? action),
          alarm: String(etcdserverpb.AlarmType[alarm] ?? alarm),
          member: formatId(memberID),
        },
      };
    },
  },
  "quorate.api.v1.Witness/Set": describeByDetails(quorate.api.v1.SetWitnessRequest, ({ address }) => ({
    address: hideCredentials(address),
  })),
  "quorate.api.v1.Quotas/QuotaSet": describeByDetails(quorate.api.v1.QuotaSetRequest, quotaDetails),
  "quorate.api.v1.Quotas/QuotaRemove": describeByDetails(quorate.api.v1.QuotaRemoveRequest, quotaDetails),
  "etcdserverpb.Maintenance/Downgrade": describeByDetails(
    etcdserverpb.DowngradeRequest,
    ({ action, version }) => ({
      action: String(etcdserverpb.DowngradeRequest.DowngradeAction[action] ?? action),
      version,
    }),
  ),

  "etcdserverpb.Auth/UserGet": {
    // A password hash allows offline guessing, so reading one is an administrative action.
    kind: (bytes) =>
      decodeMessage("request", etcdserverpb.AuthUserGetRequest, bytes).withHashedPassword ? "admin" : "read",
  },
  "etcdserverpb.Auth/RoleGrantPermission": {
    describe: (bytes) => {
      const requestDecoder = etcdserverpb.AuthRoleGrantPermissionRequest;
      const { name, perm } = decodeMessage("request", requestDecoder, bytes);
      if (perm == null) return { details: truncateValues({ role: name }) };
      const { access, key, rangeEnd } = permissionFromWire(perm);
      return {
        keys: [auditedKey("grant", { key, rangeEnd })],
        details: truncateValues({ role: name, access }),
      };
    },
  },
  "etcdserverpb.Auth/RoleRevokePermission": {
    describe: (bytes) => {
      const requestDecoder = etcdserverpb.AuthRoleRevokePermissionRequest;
      const { role, key, rangeEnd } = decodeMessage("request", requestDecoder, bytes);
      return {
        keys: [auditedKey("revoke", keyRangeFromWire(key, rangeEnd))],
        details: truncateValues({ role }),
      };
    },
  },

  // No keys are recorded for locks and elections here. Their keys appear in the audit entries of the
  // transactions that the gateway runs for them.
  "v3electionpb.Election/Proclaim": describeByDetails(v3electionpb.ProclaimRequest, leaderDetails),
  "v3electionpb.Election/Observe": { streams: "endlessly" },
  "v3electionpb.Election/Resign": describeByDetails(v3electionpb.ResignRequest, leaderDetails),
};

/** Every operation that the audit log records, by its gRPC name. */
export const DESCRIBED_OPERATIONS: Readonly<Record<string, DescribedOperation>> = {
  ...Object.fromEntries(
    operationNames().flatMap((name) => {
      const { audit: kind, logs } = OPERATIONS[name];
      if (kind === "none") return [];
      const detailsDescription =
        logs &&
        describeByDetails(messageClassOf(rpcSchemaOf(name).request), (request) =>
          extractLoggedFields(logs, request),
        );
      const hasHeader = beginsWithHeader(rpcSchemaOf(name).response);
      return [[name, { kind, hasHeader, ...detailsDescription, ...AUDIT_OVERRIDES[name] }]];
    }),
  ),
  /** The batch call exists only over NATS, so it is not in `OPERATIONS`. */
  "quorate.KV/Batch": {
    kind: "write",
    hasPartEntries: true,
    describe: (bytes) => ({
      keys: decodeBatchRequest(bytes).flatMap(({ kind, bytes: callBytes }) => {
        return DESCRIBED_OPERATIONS[batchOperation(kind)]!.describe!(callBytes, undefined).keys ?? [];
      }),
    }),
  },
};

/** The names under which the audit log records requests, such as `DeleteRange`. */
export const AUDITED_OPERATION_NAMES = Object.keys(DESCRIBED_OPERATIONS).map((name) => name.split("/")[1]!);

/** Returns true if a search of the audit log for this operation or action on a key can find entries. */
export function isSearchableOperation(name: string): boolean {
  return [...AUDITED_OPERATION_NAMES, ...SYSTEM_OPERATIONS, ...KEY_ACTIONS].some(
    (knownName) => knownName.toLowerCase() === name.toLowerCase(),
  );
}

function extractLoggedFields(
  fieldByDetailName: NonNullable<Operation["logs"]>,
  request: Readonly<Record<string, unknown>>,
): Record<string, string> {
  return Object.fromEntries(
    Object.entries(fieldByDetailName).map(([detail, field]) => [detail, fieldText(request[field])]),
  );
}

function fieldText(value: unknown): string {
  if (value instanceof Uint8Array) return formatName(value);
  if (Array.isArray(value)) return value.join();
  // The only fields that decode to an object are 64-bit integers, and all such logged fields are ids.
  return typeof value === "object"
    ? formatId(value as WireInt64)
    : String(value as string | number | boolean);
}

function leaderDetails({
  leader,
}: {
  readonly leader?: v3electionpb.LeaderKey.$Properties | null | undefined;
}): Readonly<Record<string, string>> {
  return leader?.name == null ? {} : { name: formatName(leader.name) };
}

/**
 * Converts a key or a key range to the form in which an audit entry records it.
 *
 * @param range The keys as in etcd's requests.
 */
export function auditedKey(action: KeyAction, { key, rangeEnd }: KeyRange): AuditedKey {
  const { text, truncated } = formatAuditedKey(key);
  const auditedStartKey: AuditedKey = {
    do: action,
    key: text,
    ...(truncated && { keyBytes: truncated.bytes, keySha256: truncated.sha256 }),
  };
  if (rangeEnd === undefined || rangeEnd.length === 0) return auditedStartKey;
  const end = formatAuditedKey(rangeEnd);
  return {
    ...auditedStartKey,
    end: end.text,
    ...(end.truncated && { endBytes: end.truncated.bytes, endSha256: end.truncated.sha256 }),
  };
}

function toAuditedPutKey({ key, lease, ignoreLease }: PutRequest): AuditedKey {
  const put = auditedKey("put", { key, rangeEnd: undefined });
  if (ignoreLease) return { ...put, keepsLease: true };
  return lease === NO_LEASE ? put : { ...put, lease: hexId(lease) };
}

type TxnResult = Pick<etcdserverpb.TxnResponse.$Properties, "succeeded" | "responses">;

function quotaDetails(request: quorate.api.v1.QuotaSetRequest.$Properties): Record<string, string> {
  const { prefix, user, limits } = quotaDefinitionFromWire(request);
  return {
    ...(user === "" ? { prefix: formatAuditedKey(prefix).text } : { name: user }),
    ...Object.fromEntries(Object.entries(limits).map(([name, limit]) => [name, String(limit)])),
  };
}

/**
 * Returns the keys that a transaction compares, and the keys of the branch that ran. If the result is
 * unknown, the keys of both branches are returned.
 */
function txnKeys({ compare, success, failure }: TxnRequest, result: TxnResult | undefined): AuditedKey[] {
  const keys = compare.map((comparison) => auditedKey("compare", comparison));
  const branch =
    result === undefined ? [...success, ...failure] : result.succeeded === true ? success : failure;
  for (const [index, operation] of branch.entries()) {
    for (const key of operationKeys(operation, result?.responses?.[index])) keys.push(key);
  }
  return keys;
}

function operationKeys(
  operation: RequestOp,
  response: etcdserverpb.ResponseOp.$Properties | undefined,
): AuditedKey[] {
  switch (operation.kind) {
    case "range":
      return [auditedKey("read", operation.request)];
    case "put":
      return [toAuditedPutKey(operation.request)];
    case "delete-range": {
      const key = auditedKey("delete", operation.request);
      const deleteResponse = response?.responseDeleteRange;
      return [
        deleteResponse == null ? key : { ...key, deleted: saturatingNumber(deleteResponse.deleted ?? 0) },
      ];
    }
    case "txn":
      return txnKeys(operation.request, response?.responseTxn ?? undefined);
    case "none":
      return [];
  }
}
